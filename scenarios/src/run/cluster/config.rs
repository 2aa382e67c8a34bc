//! Derives the members' settings from the plan and the seed.

use std::time::Duration;

use detcd_node::config::{AuthToken, JwtOptions, Retention};
use jepsen_like::calls::{ClientLimit, LimitSubject, Resource};
use sim::World;
use sim::cluster::ClusterConfig;
use sim::random::{Key, Stream};

use super::extreme_settings;
use crate::dice::Dice;
use crate::plan::{Actor, ClusterPlan, Proxy};

/// bcrypt's minimum cost, because password hashing slows down a run.
const BCRYPT_COST: u32 = 4;

const RSA_KEY: &[u8] = include_bytes!("../../../../sim/certificates/token.key");
const ED25519_KEY: &[u8] = include_bytes!("../../../../sim/certificates/member.key");
const ED25519_CERTIFICATE: &[u8] = include_bytes!("../../../../sim/certificates/member.crt");

/// The smallest `--memory-budget-bytes` that a member accepts.
const SMALL_BUDGET_BYTES: usize = 4 << 20;

/// Possible intervals between database commits.
const FLUSH_INTERVALS_MS: [u64; 4] = [20, 100, 100, 1_000];

/// One out of this many runs uses signed tokens (JWT). Every change of users or roles invalidates such tokens.
const SIGNED_TOKENS_ONE_IN: u64 = 3;
/// The lifetime of a token. It is short enough that some tokens expire during use.
const SIGNED_TOKENS_TTL: Duration = Duration::from_secs(30);

/// The lifetime of a token for the actor `callers`, whose runs are short.
const SHORT_TOKEN_TTL: Duration = Duration::from_secs(1);

/// `--watch-progress-notify-interval`.
pub(crate) const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The settings for signed tokens. These algorithms use no randomness, so runs stay deterministic.
fn signed_tokens(dice: &mut Dice, ttl: Duration) -> AuthToken {
    let secret = &b"every member has this secret"[..];
    let (method, public_key, private_key) = *dice.pick(&[
        ("HS256", &b""[..], secret),
        ("HS512", b"", secret),
        ("RS256", b"", RSA_KEY),
        ("EdDSA", ED25519_CERTIFICATE, ED25519_KEY),
    ]);
    AuthToken::Jwt(JwtOptions {
        method: method.to_owned(),
        public_key: public_key.to_vec(),
        private_key: private_key.to_vec(),
        ttl,
    })
}

/// The lifetime of simple tokens, if it is short. Signed tokens live twice as long.
pub(crate) fn token_ttl(world: &World, plan: &ClusterPlan) -> Option<Duration> {
    // An expired token would hide that a member still accepts a revoked one.
    let is_short = is_drawn(world, "short tokens");
    (is_short && plan.has(Actor::Callers) && plan.speeds.is_default()).then_some(SHORT_TOKEN_TTL)
}

pub(crate) fn has_small_budget(world: &World, plan: &ClusterPlan) -> bool {
    is_drawn(world, "memory budget")
        && (plan.sizes.cache_bytes.is_some() || plan.has(Actor::Callers))
}

/// Whether the proxy gets `--experimental-serializable-ordering`, which turns its cache off.
pub(crate) fn orders_reads(world: &World, plan: &ClusterPlan) -> bool {
    plan.proxy == Some(Proxy::Grpc) && plan.members > 1 && is_drawn(world, "ordered reads")
}

/// A limit refuses many writes of the callers, so few runs have one. Other actors must avoid its prefix and its user,
/// or expect refusals.
pub(crate) fn client_limit(world: &World, plan: &ClusterPlan) -> Option<ClientLimit> {
    let mut dice = Dice::new(world.streams().source(Stream::Fault, "client limit"));
    let subject = *dice.pick(&[LimitSubject::Prefix("a"), LimitSubject::User("user-1")]);
    let (resource, max) = match dice.percent(50) {
        true => (Resource::Keys, *dice.pick(&[0, 1, 3, 20])),
        false => (Resource::Bytes, *dice.pick(&[4, 10, 100, 5_000])),
    };
    // Under a quota, it would also limit the history.
    let is_set = plan.has(Actor::Callers) && plan.quota == 0 && dice.percent(20);
    is_set.then_some(ClientLimit { subject, resource, max })
}

/// True for half of the seeds.
fn is_drawn(world: &World, name: &str) -> bool {
    world.streams().draw(Stream::Fault, Key::of(name)).below(2) == 0
}

pub(crate) fn draw(world: &World, plan: &ClusterPlan) -> ClusterConfig {
    let mut config = ClusterConfig {
        members: plan.members,
        uses_tls: plan.tls,
        certifies_clients: plan.certifies_clients(),
        uses_discovery: plan.discovery,
        ..ClusterConfig::default()
    };
    let millis = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
    config.member.snapshot_count = plan.snapshot_count;
    // The log keeps few entries after a snapshot, so that a lagging follower often needs the leader's snapshot.
    config.member.snapshot_catchup_entries = (plan.snapshot_count / 4).max(1);
    config.member.election_timeout_ms = millis(plan.election_timeout);
    config.member.heartbeat_interval_ms = millis(plan.heartbeat);
    config.member.quota_backend_bytes = i64::try_from(plan.quota).unwrap_or(i64::MAX);
    config.member.auto_disarm_no_space = plan.auto_disarm;
    config.member.self_repair = plan.self_repair;
    if plan.max_request_bytes > 0 {
        config.member.max_request_bytes = plan.max_request_bytes;
    }
    if !plan.auto_compaction.is_zero() {
        config.member.auto_compaction = Retention::Period(plan.auto_compaction);
    }
    if !plan.corruption_checks.is_zero() {
        let member = &mut config.member;
        (member.initial_corrupt_check, member.compact_hash_check) = (true, true);
        member.corrupt_check_time = plan.corruption_checks;
        member.compact_hash_check_time = plan.corruption_checks;
    }
    plan.speeds.apply(&mut config);
    config.member.bcrypt_cost = BCRYPT_COST;
    config.member.auth_token_ttl = token_ttl(world, plan).unwrap_or(config.member.auth_token_ttl);
    plan.sizes.apply(&mut config.member);
    if has_small_budget(world, plan) {
        config.member.memory_budget_bytes = SMALL_BUDGET_BYTES;
    }
    // Frequent commits keep the database close to the log's end; rare commits make a restart replay entries.
    let flush = world.streams().draw(Stream::Fault, Key::of("flush interval"));
    let intervals = FLUSH_INTERVALS_MS.len() as u64;
    let choice = usize::try_from(flush.below(intervals)).unwrap_or(0);
    config.member.flush_interval = Duration::from_millis(FLUSH_INTERVALS_MS[choice]);
    config.member.watch_progress_notify_interval = PROGRESS_INTERVAL;
    config.member.enable_console = true;
    let tokens = world.streams().draw(Stream::Fault, Key::of("signed tokens"));
    // Members with different clocks must refuse each other's signed tokens.
    if tokens.below(SIGNED_TOKENS_ONE_IN) == 0 && plan.clock_offsets.is_zero() {
        let mut dice = Dice::new(world.streams().source(Stream::Fault, "token key"));
        // The expiry of a signed token is rounded down to seconds.
        let ttl = token_ttl(world, plan).map_or(SIGNED_TOKENS_TTL, |ttl| 2 * ttl);
        config.member.auth_token = signed_tokens(&mut dice, ttl);
    }
    if plan.has(Actor::Settings) {
        let mut dice = Dice::new(world.streams().source(Stream::Fault, "extreme settings"));
        extreme_settings::draw(&mut dice, &mut config.member, plan.speeds.is_default());
    }
    let limit = client_limit(world, plan).map(|it| it.to_string().parse());
    config.member.client_limits.extend(limit.transpose().expect("the limit is valid"));
    config
}
