//! Locks and elections: failed calls leave no lease, no key and no waiter (G91, G92).

#![expect(clippy::disallowed_methods, reason = "the member under test uses real files and sockets")]

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use detcd_api::v3electionpb::{CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest};
use detcd_api::v3lockpb::{LockRequest, UnlockRequest};
use tonic::{Code, Request, Status};

use crate::member::{self, Channel};

struct World {
    _member: member::Member,
    client: Client<Channel>,
    /// The token of the user `root`, which the test needs to read the state while authentication is enabled.
    root: Option<String>,
}

fn with_token<T>(message: T, token: Option<&str>) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(token) = token {
        request.metadata_mut().insert("token", token.parse().unwrap());
    }
    request
}

fn lock(name: &str, lease: i64) -> LockRequest {
    LockRequest { name: name.to_owned().into(), lease }
}

fn campaign(name: &str, lease: i64) -> CampaignRequest {
    CampaignRequest { name: name.to_owned().into(), lease, value: "v".into() }
}

/// A proclamation by a client that is not the leader of the election.
fn proclaim(name: &str) -> ProclaimRequest {
    let key = format!("{name}/1").into();
    let leader = LeaderKey { name: name.to_owned().into(), key, rev: 1, lease: 0 };
    ProclaimRequest { leader: Some(leader), value: "v".into() }
}

impl World {
    async fn new() -> Self {
        let (_member, client) = member::with_client().await;
        Self { _member, client, root: None }
    }

    /// Enables authentication and adds the user `guest` without rights. Returns its token.
    async fn enable_auth(&mut self) -> String {
        let mut auth = self.client.auth();
        for name in ["root", "guest"] {
            auth.user_add(AuthUserAddRequest::new(name, "secret")).await.unwrap();
        }
        let (user, role) = ("root".to_owned(), "root".to_owned());
        auth.user_grant_role(AuthUserGrantRoleRequest { user, role }).await.unwrap();
        auth.auth_enable(AuthEnableRequest {}).await.unwrap();
        self.root = Some(self.token("root").await);
        self.token("guest").await
    }

    async fn token(&self, name: &str) -> String {
        let (name, password) = (name.to_owned(), "secret".to_owned());
        let request = AuthenticateRequest { name, password };
        self.client.auth().authenticate(request).await.unwrap().into_inner().token
    }

    async fn grant(&self) -> i64 {
        let grant = LeaseGrantRequest { ttl: 600, id: 0 };
        self.client.lease().lease_grant(grant).await.unwrap().into_inner().id
    }

    /// The number of leases and keys.
    async fn counts(&self) -> (usize, usize) {
        let root = self.root.as_deref();
        let leases = with_token(LeaseLeasesRequest {}, root);
        let leases = self.client.lease().lease_leases(leases).await.unwrap().into_inner().leases;
        let all = RangeRequest::all();
        let keys = self.client.kv().range(with_token(all, root)).await.unwrap().into_inner().kvs;
        (leases.len(), keys.len())
    }

    async fn eventually(&self, expected: (usize, usize)) {
        let looking = async {
            while self.counts().await != expected {
                tokio::task::yield_now().await;
            }
        };
        let seen = tokio::time::timeout(Duration::from_secs(60), looking).await;
        assert!(seen.is_ok(), "leases and keys: {:?}, not {expected:?}", self.counts().await);
    }

    /// Makes each call that may create a lease, and returns the errors.
    async fn refusals(&self, token: Option<&str>) -> [Status; 3] {
        let (mut locks, mut elections) = (self.client.lock(), self.client.election());
        [
            locks.lock(with_token(lock("l", 0), token)).await.unwrap_err(),
            elections.campaign(with_token(campaign("e", 0), token)).await.unwrap_err(),
            elections.proclaim(with_token(proclaim("e"), token)).await.unwrap_err(),
        ]
    }
}

#[tokio::test]
async fn g91_refused_calls_leave_no_lease_or_key() {
    let mut world = World::new().await;
    let guest = world.enable_auth().await;
    for (token, expected) in [
        (None, "etcdserver: user name is empty"),
        (Some("unknown.7"), "etcdserver: invalid auth token"),
        (Some(&*guest), "etcdserver: permission denied"),
    ] {
        for refusal in world.refusals(token).await {
            assert_eq!((refusal.code(), refusal.message()), (Code::Unknown, expected));
        }
        assert_eq!(world.counts().await, (0, 0), "{expected}");
    }
}

#[tokio::test]
async fn g92_a_proclamation_without_leadership_leaves_no_lease_or_key() {
    let world = World::new().await;
    let refusal = world.client.election().proclaim(proclaim("e")).await.unwrap_err();
    assert_eq!(refusal.message(), "election: not leader");
    assert_eq!(world.counts().await, (0, 0));
}

#[tokio::test]
async fn g91_cancelled_waiters_leave_no_lease_or_key() {
    let world = World::new().await;
    let (mut locks, mut elections) = (world.client.lock(), world.client.election());
    locks.lock(lock("l", 0)).await.unwrap();
    elections.campaign(campaign("e", 0)).await.unwrap();
    let lease = world.grant().await;
    assert_eq!(world.counts().await, (3, 2));
    for (own, waiting) in [(lease, (3, 4)), (0, (5, 4))] {
        let waiters = async {
            tokio::join!(locks.lock(lock("l", own)), elections.campaign(campaign("e", own)))
        };
        // The calls are dropped while both wait, as if their client had cancelled them.
        tokio::select! {
            answers = waiters => panic!("the calls returned instead of waiting: {answers:?}"),
            () = world.eventually(waiting) => {}
        }
        world.eventually((3, 2)).await;
    }
}

#[tokio::test]
async fn g91_a_waiter_gets_the_lock_when_those_before_it_have_given_up() {
    let world = World::new().await;
    let client = &world.client;
    let held = client.lock().lock(lock("l", 0)).await.unwrap().into_inner();
    let (mut first, mut second) = (client.lock(), client.lock());
    let mut patient = Box::pin(second.lock(lock("l", 0)));
    {
        let mut hasty = Box::pin(first.lock(lock("l", 0)));
        tokio::select! {
            answer = &mut hasty => panic!("lock returned instead of waiting: {answer:?}"),
            () = world.eventually((2, 2)) => {}
        }
        tokio::select! {
            answer = &mut patient => panic!("lock returned instead of waiting: {answer:?}"),
            () = world.eventually((3, 3)) => {}
        }
    }
    client.lock().unlock(UnlockRequest { key: held.key }).await.unwrap();
    patient.await.unwrap();
}

#[tokio::test]
async fn g91_a_waiter_whose_key_is_created_again_goes_to_the_end_of_the_queue() {
    let world = World::new().await;
    let (client, lease) = (&world.client, world.grant().await);
    let acquire = async |lease| client.lock().lock(lock("l", lease)).await.unwrap().into_inner();
    let unlock =
        async |key| client.lock().unlock(UnlockRequest { key }).await.unwrap().into_inner();
    let held = acquire(0).await;
    let second = async {
        world.eventually((2, 2)).await;
        let held = acquire(0).await;
        client.kv().put(PutRequest::new("guarded", "")).await.unwrap();
        unlock(held.key).await
    };
    // The client gives up on its first call without cancelling it, and tries again.
    let retry = async {
        world.eventually((3, 3)).await;
        unlock(format!("l/{lease:x}").into()).await;
        let release = async {
            world.eventually((3, 3)).await;
            unlock(held.key).await
        };
        tokio::join!(acquire(lease), release)
    };
    let (first, released, _) = tokio::join!(acquire(lease), second, retry);
    assert!(first.header.unwrap().revision >= released.header.unwrap().revision);
}

#[tokio::test]
async fn g92_a_candidate_whose_key_is_created_again_goes_to_the_end_of_the_queue() {
    let world = World::new().await;
    let (client, lease) = (&world.client, world.grant().await);
    let win = async |lease| {
        let elected = client.election().campaign(campaign("e", lease)).await.unwrap();
        elected.into_inner().leader.unwrap()
    };
    let delete = async |key: bytes::Bytes| {
        client.kv().delete_range(DeleteRangeRequest::key(key)).await.unwrap()
    };
    let leading = win(0).await;
    let second = async {
        world.eventually((2, 2)).await;
        delete(win(0).await.key).await
    };
    let retry = async {
        world.eventually((3, 3)).await;
        delete(format!("e/{lease:x}").into()).await;
        let release = async {
            world.eventually((3, 3)).await;
            delete(leading.key).await
        };
        tokio::join!(win(lease), release).0
    };
    let first = async {
        let elected = win(lease).await;
        assert_eq!(world.counts().await.1, 1, "another candidate is still ahead");
        elected
    };
    let (first, _, again) = tokio::join!(first, second, retry);
    assert_eq!(first, again);
}

#[tokio::test]
async fn g92_an_observer_skips_a_key_that_one_transaction_creates_and_deletes() {
    let world = World::new().await;
    let client = &world.client;
    // As in etcd, the check for duplicate keys misses a range without an end.
    let delete = DeleteRangeRequest::between("e/0", "\0");
    let success = vec![PutRequest::new("e/0", "").into(), delete.into()];
    let txn = TxnRequest { success, ..Default::default() };
    let flicker = async || client.kv().txn(txn.clone()).await.unwrap();
    flicker().await;
    let observing = client.election().observe(LeaderRequest { name: "e".into() }).await;
    let mut leaders = observing.unwrap().into_inner();
    // No response shows when the observer begins to wait, so the key comes and goes several times.
    for _ in 0..10 {
        flicker().await;
    }
    let elected = client.election().campaign(campaign("e", 0)).await.unwrap().into_inner();
    let told = tokio::time::timeout(Duration::from_secs(60), leaders.message()).await;
    let told = told.unwrap().unwrap().unwrap();
    assert_eq!(told.kv.unwrap().key, elected.leader.unwrap().key);
}
