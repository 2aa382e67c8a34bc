//! Finds all members of a cluster and reads their state, for `top` and `doctor`. This works without a quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::{
    Member, MemberListRequest, RangeRequest, StatusRequest, StatusResponse,
};
use futures_util::future::join_all;
use openraft_rt::Instant as _;
use tonic::{Response, Status};

use crate::cli::Global;
use crate::duration::Moment;
use crate::failure::{Failure, Result};
use crate::http_page::HttpClient;
use crate::login::Login;
use crate::metrics::Metrics;
use crate::print::readable;
use crate::session::{Session, repeated};
use crate::transport::Transport;

pub(crate) struct Survey {
    global: Global,
    pub(crate) transport: Transport,
    /// Whether members may be contacted only over TLS. True if the user has credentials and all `--endpoints` use TLS.
    needs_tls: bool,
    cluster_id: u64,
    members: Vec<Member>,
    /// The endpoints from the flags, by member id. They replace the advertised URLs, which may be unreachable.
    given: BTreeMap<u64, String>,
    /// The connections to the members that answered last time, by member id.
    pub(crate) links: BTreeMap<u64, Link>,
    /// One error message for each endpoint in `--endpoints` that could not be reached.
    pub(crate) unreachable: Vec<String>,
    /// The endpoints from the flags that belong to another cluster.
    pub(crate) foreign: Vec<String>,
    /// Whether all endpoints are gRPC proxies that hide the members. Each then stands for the member behind it.
    pub(crate) is_proxied: bool,
}

#[derive(Clone)]
pub(crate) struct Link {
    pub(crate) endpoint: String,
    pub(crate) session: Session,
    cluster_id: u64,
    member_id: u64,
    /// The member's applied index when the connection was opened.
    applied: u64,
}

/// A member, and its state or the reason why it did not answer.
pub(crate) struct MemberView {
    pub(crate) member: Member,
    pub(crate) reading: Result<MemberState, String>,
}

pub(crate) struct MemberState {
    pub(crate) status: StatusResponse,
    /// The number of committed entries that the member has not applied.
    pub(crate) lag: u64,
    /// The duration of a read, which is linearizable except on a learner.
    pub(crate) read: Result<Duration, String>,
    pub(crate) metrics: Result<Metrics, String>,
    /// When the metrics arrived.
    pub(crate) at: Moment,
}

impl MemberState {
    pub(crate) fn is_leader(&self) -> bool {
        self.status.header.is_some_and(|header| header.member_id == self.status.leader)
    }
}

impl MemberView {
    pub(crate) fn name(&self) -> String {
        match self.member.name.as_str() {
            "" => format!("{:x}", self.member.id),
            name => readable::text(name.as_bytes()),
        }
    }
}

pub(crate) const HIDDEN_MEMBERS: &str =
    "a gRPC proxy hides the members; give a member's client URL in --endpoints to see them all";

impl Survey {
    /// Fails for unusable flags, and asks for a missing password.
    pub(crate) fn new(global: &Global) -> Result<Self> {
        let transport = Transport::new(global)?;
        let needs_tls = Login::of(global)? != Login::Nobody
            && global.endpoints.iter().all(|endpoint| transport.uses_tls(endpoint));
        Ok(Self {
            global: global.clone(),
            transport,
            needs_tls,
            cluster_id: 0,
            members: Vec::new(),
            given: BTreeMap::new(),
            links: BTreeMap::new(),
            unreachable: Vec::new(),
            foreign: Vec::new(),
            is_proxied: false,
        })
    }

    /// Fetches the member list. If the endpoints belong to several clusters, uses that of the first reachable endpoint.
    pub(crate) async fn discover(&mut self) -> Result<(), String> {
        let opening =
            self.global.endpoints.iter().map(|endpoint| Link::open(endpoint, &self.global));
        let mut links: Vec<Link> = Vec::new();
        for link in join_all(opening).await {
            match link {
                Ok(link) if links.is_empty() || link.cluster_id == self.cluster_id => {
                    self.cluster_id = link.cluster_id;
                    links.push(link);
                }
                Ok(link) => self.foreign.push(link.endpoint),
                Err(reason) => self.unreachable.push(reason),
            }
        }
        // The last list counts, because a member that lags may still list removed members.
        links.sort_by_key(|link| link.applied);
        let lists = join_all(links.iter().map(Link::members)).await;
        let (mut reasons, mut proxies) = (self.unreachable.clone(), Vec::new());
        for (link, list) in links.into_iter().zip(lists) {
            match list {
                // A proxy lists proxies, which have no id.
                Ok(members) if members.iter().any(|member| member.id == 0) => proxies.push(link),
                Ok(members) => {
                    self.members = members;
                    self.adopt(link);
                }
                Err(reason) => {
                    reasons.push(format!("{}: {reason}", link.endpoint));
                    self.adopt(link);
                }
            }
        }
        self.is_proxied = self.members.is_empty() && !proxies.is_empty();
        if self.is_proxied {
            proxies.into_iter().for_each(|link| self.adopt(link));
            let member = |(id, name): (&u64, &String)| Member {
                id: *id,
                name: name.clone(),
                ..Member::default()
            };
            self.members = self.given.iter().map(member).collect();
        }
        if self.members.is_empty() { Err(reasons.join("; ")) } else { Ok(()) }
    }

    fn adopt(&mut self, link: Link) {
        self.given.insert(link.member_id, link.endpoint.clone());
        self.links.insert(link.member_id, link);
    }

    /// Reads the state of all members.
    pub(crate) async fn look(&mut self) -> Vec<MemberView> {
        // All connections are opened first, so that the members report their indexes at about the same time.
        let links = join_all(self.members.iter().map(|member| self.link(member))).await;
        let readings = join_all(links.into_iter().map(|link| async {
            let link = link?;
            Ok::<_, String>((link.reading().await?, link))
        }));
        let readings = readings.await;
        let committed = readings.iter().flatten().map(|(it, _)| it.status.raft_index).max();
        self.links.clear();
        let all = self.members.iter().cloned().zip(readings).map(|(member, reading)| {
            let reading = reading.map(|(reading, link)| {
                self.links.insert(member.id, link);
                let lag = committed.unwrap_or(0).saturating_sub(reading.status.raft_applied_index);
                MemberState { lag, ..reading }
            });
            MemberView { member, reading }
        });
        all.collect()
    }

    /// Gets the member list again from the voter with the least lag. Keeps the old list if that fails.
    pub(crate) async fn refresh(&mut self, all: &[MemberView]) {
        if self.is_proxied {
            return;
        }
        let voters = all.iter().filter(|seen| !seen.member.is_learner);
        let best =
            voters.filter_map(|seen| Some((seen.reading.as_ref().ok()?.lag, seen.member.id))).min();
        if let Some(link) = best.and_then(|(_, id)| self.links.get(&id))
            && let Ok(members) = link.members().await
        {
            self.members = members;
        }
    }

    /// The connections to voters. Learners refuse most calls.
    pub(crate) fn voters(&self) -> impl Iterator<Item = &Link> {
        let voters = self.members.iter().filter(|member| !member.is_learner);
        voters.filter_map(|member| self.links.get(&member.id))
    }

    /// The URLs at which to try to reach a member. With `needs_tls`, advertised URLs without TLS are rejected, so that
    /// the user's credentials are never sent in plain text.
    fn urls<'a>(&'a self, member: &'a Member) -> Result<Vec<&'a String>, String> {
        if let Some(given) = self.given.get(&member.id) {
            return Ok(vec![given]);
        }
        let (secure, plain): (Vec<_>, Vec<_>) =
            member.client_ur_ls.iter().partition(|url| self.transport.uses_tls(url));
        match plain.first() {
            _ if !secure.is_empty() => Ok(secure),
            Some(url) if self.needs_tls => {
                Err(format!("{url} has no TLS; list it in --endpoints to log in there"))
            }
            _ => Ok(plain),
        }
    }

    async fn link(&self, member: &Member) -> Result<Link, String> {
        if let Some(link) = self.links.get(&member.id) {
            return Ok(link.clone());
        }
        let mut global = self.global.clone();
        // A learner refuses logins, but accepts the token from another member.
        if member.is_learner
            && let Some(token) = self.voters().find_map(Link::shared_token)
        {
            global.auth_jwt_token = token;
        }
        let mut reason = "it was added, but has never started".to_owned();
        for url in self.urls(member)? {
            match Link::open(url, &global).await {
                // A proxy may have moved on to another member.
                Ok(link) if self.is_proxied => return Ok(link),
                Ok(link) if (link.cluster_id, link.member_id) == (self.cluster_id, member.id) => {
                    return Ok(link);
                }
                Ok(_) => reason = format!("{url} leads to another member"),
                Err(problem) => reason = problem,
            }
        }
        Err(reason)
    }
}

impl Link {
    async fn open(endpoint: &str, global: &Global) -> Result<Self, String> {
        let located = |failure: Failure| match failure.into_text() {
            text if text.contains(endpoint) => text,
            text => format!("{endpoint}: {text}"),
        };
        let session = Session::open_once(endpoint, global).await.map_err(located)?;
        let status = status(&session).await.map_err(located)?;
        let (header, applied) = (status.header.unwrap_or_default(), status.raft_applied_index);
        let (cluster_id, member_id) = (header.cluster_id, header.member_id);
        Ok(Self { endpoint: endpoint.to_owned(), session, cluster_id, member_id, applied })
    }

    fn shared_token(&self) -> Option<String> {
        self.session.token().filter(|_| !self.session.has_local_token())
    }

    pub(crate) fn http_client(&self) -> HttpClient<'_> {
        let Self { endpoint, session, .. } = self;
        HttpClient {
            endpoint,
            transport: &session.transport,
            token: session.token(),
            limit: session.limit,
        }
    }

    async fn members(&self) -> Result<Vec<Member>, String> {
        let request = MemberListRequest { linearizable: false };
        let list = repeated!(self.session, cluster.member_list(request)).await;
        let mut members = list.map_err(Failure::into_text)?.members;
        members.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(members)
    }

    async fn reading(&self) -> Result<MemberState, String> {
        let status = status(&self.session).await.map_err(Failure::into_text)?;
        let read = match status.leader {
            0 => Err("it knows no leader".to_owned()),
            _ => self.time_read(status.is_learner).await,
        };
        let metrics = Metrics::fetch(&self.http_client()).await;
        Ok(MemberState { status, lag: 0, read, metrics, at: Moment::now() })
    }

    async fn time_read(&self, serializable: bool) -> Result<Duration, String> {
        let request = RangeRequest { serializable, ..RangeRequest::key("health") };
        let (mut kv, begin) = (self.session.client.kv(), Moment::now());
        let read = async move {
            match kv.range(request).await {
                Err(status) if !is_refused_user(&status) => Err(status),
                _ => Ok(Response::new(begin.elapsed())),
            }
        };
        self.session.answer(read).await.map_err(Failure::into_text)
    }
}

/// A member checks the user only after a quorum has confirmed the read, so these errors count as success.
fn is_refused_user(status: &Status) -> bool {
    use Error::{AuthOldRevision, InvalidAuthToken, PermissionDenied, UserEmpty};
    let error = Error::from_status(status);
    matches!(error, Some(PermissionDenied | UserEmpty | InvalidAuthToken | AuthOldRevision))
}

async fn status(session: &Session) -> Result<StatusResponse> {
    repeated!(session, maintenance.status(StatusRequest {})).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;

    #[test]
    fn credentials_for_tls_endpoints_never_travel_in_plain_text() {
        let urls = |flags: &str, advertised: &str| {
            let cli = Cli::from_arguments(flags.split(' ').chain(["doctor"])).unwrap();
            let client_ur_ls = advertised.split(' ').map(str::to_owned).collect();
            let member = Member { client_ur_ls, ..Member::default() };
            let survey = Survey::new(&cli.global).unwrap();
            survey.urls(&member).map(|urls| urls.into_iter().cloned().collect::<Vec<_>>())
        };
        for login in ["--user=u:p", "--auth-jwt-token=t"] {
            let flags = format!("--endpoints=https://a {login}");
            assert!(urls(&flags, "http://b").unwrap_err().contains("has no TLS"));
            assert_eq!(urls(&flags, "http://b https://b").unwrap(), ["https://b"]);
        }
        for flags in ["--endpoints=https://a", "--endpoints=a --user=u:p"] {
            assert_eq!(urls(flags, "http://b").unwrap(), ["http://b"]);
        }
    }
}
