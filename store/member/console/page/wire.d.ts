// The JSON that the member sends. The gateway omits default values, writes bytes in base64, and quotes 64-bit integers.

export interface KeyValue {
  key: string;
  value?: string;
  create_revision?: string;
  mod_revision: string;
  version?: string;
  lease?: string;
}

export interface Permission {
  permType?: "WRITE" | "READWRITE";
  key?: string;
  range_end?: string;
}

export interface Change {
  type?: "DELETE";
  kv: KeyValue;
}

export interface WatchResponse {
  created?: boolean;
  canceled?: boolean;
  cancel_reason?: string;
  compact_revision?: string;
  watch_id?: string;
  events?: Change[];
}

export interface Responses {
  "auth/role/get": { perm?: Permission[] };
  "auth/role/list": { roles?: string[] };
  "auth/status": { enabled?: boolean };
  "auth/user/get": { roles?: string[] };
  "auth/user/list": { users?: string[] };
  "kv/range": { header: { revision: string }; kvs?: KeyValue[]; more?: boolean; count?: string };
  "kv/txn": { succeeded?: boolean };
  "lease/leases": { leases?: { ID: string }[] };
  "lease/revoke": object;
  "lease/timetolive": { TTL?: string; grantedTTL?: string; keys?: string[] };
}

export interface Sample {
  labels?: Partial<Record<string, string>>;
  value: number;
}

export interface History {
  names: string[];
  /** The oldest comes first. A member that has answered has one value for each name. */
  rounds: { age_seconds: number; members: Partial<Record<string, (number | null)[]>> }[];
}

export interface Member {
  id: string;
  name: string;
  client_urls: string[];
  is_learner: boolean;
  /** Null if the member did not answer, or takes no part in Raft. */
  round_trip_ms: number | null;
  /** Null if the member did not answer, or its version does not report progress. */
  progress: { applied_index: number; lag: number; db_size: number; db_quota: number } | null;
  /** Gauges and counters by name. Null if the member did not answer, or its release does not share them. */
  metrics: Partial<Record<string, Sample[]>> | null;
  /** Whether the member waits for the leader's state. Null if it did not answer, or its release lacks self-repair. */
  rejoins: boolean | null;
}

export interface Cluster {
  cluster_id: string;
  member_id: string;
  leader: string | null;
  term: number;
  revision: string;
  alarms: { member: string; kind: string }[];
  members: Member[];
  unix_time: number;
  history: History;
}
