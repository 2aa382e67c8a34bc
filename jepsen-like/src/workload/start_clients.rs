//! Starts the clients of a workload, each on its own machine.

use std::collections::BTreeSet;

use futures_util::future::BoxFuture;

use super::{
    Administrator, Client, Endpoints, Holder, Locker, Login, Observer, Progress, Recorder, Session,
    StopSign, User, Version, Wanted, Watcher, WatcherMode, Workload, World,
};

/// The settings and the recorder with which all clients are started.
#[derive(Debug, Clone)]
pub struct ClientSetup<M> {
    /// Returns the machine for the client with this name.
    pub machine: M,
    pub recorder: Recorder,
    pub members: Endpoints,
    pub workload: Workload,
    pub version: Version,
}

/// Tasks that work until they are stopped.
#[derive(Default)]
pub struct Tasks {
    ends: Vec<BoxFuture<'static, ()>>,
    /// Raised to stop the tasks.
    pub stop: StopSign,
}

impl Tasks {
    pub fn start(&mut self, machine: &impl World, task: impl Future<Output = ()> + Send + 'static) {
        self.ends.push(machine.spawn(task));
    }

    /// Stops the tasks and waits for their end.
    pub async fn stop(self) {
        self.stop.raise();
        for end in self.ends {
            end.await;
        }
    }
}

impl<W: World, M: Fn(&str) -> W> ClientSetup<M> {
    /// The root login, or `None` if authentication is off. All clients use it except [`User`]s, which have their own.
    pub fn login(&self) -> Option<Login> {
        (self.workload.users > 0).then(Login::root)
    }

    pub fn session(&self, machine: &W) -> Session<W> {
        Session::new(machine.clone(), &self.recorder)
            .with_login(self.login())
            .of_version(self.version)
    }

    pub fn clients(&self) -> Tasks {
        self.clients_sending(&BTreeSet::new())
    }

    /// Unless `only` is empty, the clients omit all other requests. Each item is the number of a client and that of its
    /// request, counted from 1.
    pub fn clients_sending(&self, only: &BTreeSet<(usize, u64)>) -> Tasks {
        let mut tasks = Tasks::default();
        for number in 1..=self.workload.clients {
            let machine = (self.machine)(&format!("client-{number}"));
            let (session, members) = (self.session(&machine), self.members.clone());
            let client = Client { session, number, members, workload: self.workload.clone() };
            let only = only.clone();
            let is_sent = move |count| only.is_empty() || only.contains(&(number, count));
            let working = client.run_sending(tasks.stop.clone(), is_sent);
            tasks.start(&machine, working);
        }
        tasks
    }

    /// Starts the users, and the administrator who changes their permissions.
    pub fn users(&self) -> Tasks {
        let mut tasks = Tasks::default();
        let Workload { users, pace, .. } = self.workload;
        if users == 0 {
            return tasks;
        }
        let machine = (self.machine)("administrator");
        let (session, members) = (self.session(&machine), self.members.clone());
        let working = Administrator { session, members, users }.run(tasks.stop.clone());
        tasks.start(&machine, working);
        for number in 1..=users {
            let machine = (self.machine)(&format!("user-{number}"));
            let session = self.session(&machine).with_login(Some(Login::user(number)));
            let user = User { session, number, members: self.members.clone(), pace };
            let working = user.run(tasks.stop.clone());
            tasks.start(&machine, working);
        }
        tasks
    }

    pub fn watchers(&self, progress: &Progress, hurry: &StopSign) -> Tasks {
        let mut tasks = Tasks::default();
        let Workload { watchers, slow_watchers, complete_watchers, keys, .. } = self.workload;
        let habits = std::iter::repeat_n(WatcherMode::Ordinary, watchers)
            .chain(std::iter::repeat_n(WatcherMode::Slow, slow_watchers))
            .chain(std::iter::repeat_n(WatcherMode::Complete, complete_watchers));
        for (number, habit) in (1..).zip(habits) {
            let machine = (self.machine)(&format!("watcher-{number}"));
            let watcher = Watcher {
                machine: machine.clone(),
                recorder: self.recorder.clone(),
                number,
                members: self.members.clone(),
                keys,
                progress: progress.clone(),
                hurry: hurry.clone(),
                stop: tasks.stop.clone(),
                login: self.login(),
                habit,
            };
            tasks.start(&machine, watcher.run());
        }
        tasks
    }

    /// Starts the clients that hold leases, compete for locks or take part in elections.
    pub fn holders(&self) -> Tasks {
        let mut tasks = Tasks::default();
        let Workload { holders, lockers, electors, keys, pace, .. } = self.workload;
        for number in 1..=holders {
            let machine = (self.machine)(&format!("holder-{number}"));
            let (session, members) = (self.session(&machine), self.members.clone());
            let holder = Holder { session, number, members, keys, pace };
            let working = holder.run(tasks.stop.clone());
            tasks.start(&machine, working);
        }
        for number in 1..=lockers {
            let machine = (self.machine)(&format!("locker-{number}"));
            let (session, members) = (self.session(&machine), self.members.clone());
            let locker = Locker { session, number, members, pace, wanted: Wanted::Lock };
            let working = locker.run(tasks.stop.clone());
            tasks.start(&machine, working);
        }
        for number in 1..=electors {
            let machine = (self.machine)(&format!("elector-{number}"));
            let (session, members) = (self.session(&machine).electing(), self.members.clone());
            let elector = Locker { session, number, members, pace, wanted: Wanted::Election };
            let working = elector.run(tasks.stop.clone());
            tasks.start(&machine, working);
        }
        for number in 1..=electors.div_ceil(2) {
            let machine = (self.machine)(&format!("observer-{number}"));
            let (session, members) = (self.session(&machine), self.members.clone());
            let working = Observer { session, number, members }.run(tasks.stop.clone());
            tasks.start(&machine, working);
        }
        tasks
    }
}
