//! Generates programs (lists of requests) from a seed, with the simulator's generator and model.

mod edit;
mod typed;

use std::collections::BTreeSet;

use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use jepsen_like::calls::{Offline, sequential};
use jepsen_like::model::{Command, Requester};

use crate::auth::{Call, Credentials, ROOT, ROOT_PASSWORDS};
use crate::request::Request;
use crate::watch::Step;

pub const PROGRAM_LENGTH: usize = 40;

/// Fewer than `PROGRAM_LENGTH`, because the stream that follows takes long to run.
const WRITES_BEFORE_WATCH: usize = 10;
/// A lease with a shorter TTL is revoked at once, because the servers would expire it at different moments.
const TTL_MIN: i64 = 100;
/// The number in a token is a log index. It must be low, because etcd waits until it has applied that entry.
const BAD_TOKENS: [&str; 6] = ["", "x", "abc.1", ".", "a.b.c", "1.1"];

const WRITES: &[&str] = &["Put", "Put", "Txn", "Txn", "DeleteRange"];
const KV: &[&str] =
    &["Put", "Put", "Put", "Txn", "Txn", "Txn", "Range", "Range", "DeleteRange", "Compact"];
const LEASES: &[&str] = &[
    "LeaseGrant",
    "LeaseGrant",
    "LeaseRevoke",
    "LeaseTimeToLive",
    "LeaseKeepAlive",
    "LeaseLeases",
];
const MAINTENANCE: &[&str] = &["HashKV", "HashKV", "MemberList", "Status", "Alarm", "Alarm"];
const GRANTS: &[&str] = &["RoleAdd", "UserAdd", "RoleGrantPermission", "UserGrantRole"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Area {
    Kv,
    Watch,
    Lease,
    /// Key-value, maintenance and membership requests.
    Maintenance,
    /// User and role management, and key-value and watch requests sent as those users.
    Auth,
}

/// Generates a program, which is a list of requests. The same arguments always give the same requests.
pub fn program(seed: u64, number: u64, area: Area) -> Vec<Request> {
    let generator = Offline::new(seed, &format!("program {number}"));
    let mut program = Program { generator, requests: Vec::new(), logged_in: BTreeSet::new() };
    match area {
        Area::Kv => program.extend(PROGRAM_LENGTH, &[KV]),
        Area::Lease => program.extend(PROGRAM_LENGTH, &[KV, KV, LEASES]),
        Area::Maintenance => program.extend(PROGRAM_LENGTH, &[KV, KV, MAINTENANCE]),
        Area::Watch => {
            program.extend(WRITES_BEFORE_WATCH, &[KV]);
            program.extend(1, &[&["Watch"]]);
        }
        Area::Auth => program.extend_with_users(),
    }
    program.requests
}

struct Program {
    generator: Offline,
    requests: Vec<Request>,
    logged_in: BTreeSet<String>,
}

impl Program {
    fn extend_with_users(&mut self) {
        let root = || ROOT.to_owned();
        let user = AuthUserAddRequest::new(ROOT, ROOT_PASSWORDS[0]);
        let role = AuthUserGrantRoleRequest { user: root(), role: root() };
        self.push(Command::of_cluster("UserAdd", &user));
        self.push(Command::of_cluster("UserGrantRole", &role));
        GRANTS.iter().for_each(|method| self.extend(6, &[&[method]]));
        self.push(Command::of_cluster("AuthEnable", &AuthEnableRequest {}));
        // A program should seldom go on without authentication.
        let accounts = [typed::account_methods(), vec!["AuthEnable"; 3]].concat();
        let groups = [KV, KV, KV, KV, LEASES, GRANTS, &accounts, &accounts];
        self.extend(PROGRAM_LENGTH / 2, &groups);
        match self.generator.dice.below(8) {
            0 => self.requests.push(Request::Restart),
            1..=3 => self.extend(1, &[&["Watch"]]),
            _ => {}
        }
        self.extend(PROGRAM_LENGTH / 2, &groups);
    }

    /// Adds `count` requests, each for a method of a random group.
    fn extend(&mut self, count: usize, groups: &[&[&'static str]]) {
        for _ in 0..count {
            let methods = *self.generator.dice.pick(groups);
            let command = self.draw(methods);
            self.push(command);
        }
    }

    fn draw(&mut self, methods: &[&'static str]) -> Command {
        loop {
            let command = self.generator.draw_with_user(methods);
            let command = edit::prepare(command, &mut self.generator.dice);
            if !edit::puts_after_open_deletion(&command)
                && !sequential::has_other_rules_for_accounts(&command, &self.generator.model())
            {
                return command;
            }
        }
    }

    fn push(&mut self, command: Command) {
        let credentials = self.credentials(&command.by);
        let revocation = revocation_of_short_lease(&command);
        for command in [command].into_iter().chain(revocation) {
            let request = match command.method {
                "Watch" => Request::Watch(self.watch_steps(&command.by)),
                _ => typed::request(&self.apply(command)),
            };
            self.requests.push(match credentials.clone() {
                Some(credentials) => Request::As(credentials, Box::new(request)),
                None => request,
            });
        }
    }

    /// Lets the model execute the command. Returns it with placeholders for the revisions.
    fn apply(&mut self, command: Command) -> Command {
        let mut model = self.generator.model();
        let revision = model.keys.revision();
        model.apply(&command);
        edit::relative_to(revision, command)
    }

    /// A user often keeps an earlier token, which may have become invalid.
    fn credentials(&mut self, by: &Requester) -> Option<Credentials> {
        let accounts = self.generator.model().tables.accounts.clone();
        let (name, dice) = (by.name().filter(|_| accounts.is_enabled)?, &mut self.generator.dice);
        if dice.percent(3) {
            return Some(Credentials::Token(dice.pick(&BAD_TOKENS).to_string()));
        }
        if self.logged_in.insert(name.to_owned()) || dice.percent(15) {
            let password = accounts.password(name).unwrap_or_default().to_owned();
            let login = AuthenticateRequest { name: name.to_owned(), password };
            self.requests.push(Request::Auth(Call::Authenticate(login)));
        }
        Some(Credentials::User(name.to_owned()))
    }

    /// Creates and cancels watches on one stream, with writes in between.
    fn watch_steps(&mut self, by: &Requester) -> Vec<Step> {
        let steps = (0..self.generator.dice.between(2..=20)).filter_map(|_| {
            let methods = *self.generator.dice.pick(&[WRITES, &["Watch"], &["Watch"]]);
            let command = Command { by: by.clone(), ..self.draw(methods) };
            let command = self.apply(command);
            if command.method != "Watch" {
                return Some(Step::Write(Box::new(typed::request(&command))));
            }
            match command.request::<WatchRequest>().request_union? {
                RequestUnion::CreateRequest(create) => Some(Step::Create(create)),
                RequestUnion::CancelRequest(cancel) => Some(Step::Cancel(cancel.watch_id)),
                // Each stream ends with a request for progress.
                RequestUnion::ProgressRequest(_) => None,
            }
        });
        steps.collect()
    }
}

fn revocation_of_short_lease(command: &Command) -> Option<Command> {
    let LeaseGrantRequest { id, ttl } =
        (command.method == "LeaseGrant").then(|| command.request())?;
    let revocation = Command::of_cluster("LeaseRevoke", &LeaseRevokeRequest { id });
    (ttl < TTL_MIN).then(|| Command { by: command.by.clone(), ..revocation })
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum;

    use super::*;

    #[test]
    fn a_program_follows_from_its_seed_and_number() {
        for &area in Area::value_variants() {
            assert_eq!(program(1, 2, area), program(1, 2, area));
            assert_ne!(program(1, 2, area), program(1, 3, area));
            assert_ne!(program(1, 2, area), program(2, 2, area));
        }
    }
}
