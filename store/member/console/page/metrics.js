// Reads the metrics that a member reports. Any of them may be missing, because members may run different releases.

/** @import { Member, Sample } from "./wire.js" */

/** @type {(member: Member, name: string) => Sample[]} */
export const samples = (member, name) => member.metrics?.[name] ?? [];

/** @type {(member: Member, name: string) => number | undefined} */
export const value = (member, name) => samples(member, name)[0]?.value;

/**
 * The labels of the first series that is not 0.
 * @type {(member: Member, name: string) => Partial<Record<string, string>>}
 */
export const active = (member, name) => samples(member, name).find((sample) => sample.value > 0)?.labels ?? {};
