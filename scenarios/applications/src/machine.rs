//! The API through which a program under test uses the simulation.

use std::fmt::{Debug, Display};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use detcd_client::{Channel, Client, Stream};
use detcd_node::runtime::Runtime;
use jepsen_like::history::ClientId;
use sim::SimRuntime;

use crate::checks::CheckedState;
use crate::client_layer::Tap;
use crate::history::Calls;
use crate::journal::Journal;
use crate::network::{Interface, Listener};

/// The machine on which a program runs. Clones refer to the same machine.
pub struct Machine<S> {
    pub(crate) name: String,
    pub(crate) calls: Calls,
    /// The program's id in the history.
    pub(crate) client: ClientId,
    pub(crate) interface: Interface,
    pub(crate) state: Arc<CheckedState<S>>,
    pub(crate) journal: Journal,
    pub(crate) tap: Option<Tap>,
}

impl<S: Debug> Machine<S> {
    /// The program's name, which is also its host name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The client addresses of the members, as `host:port`.
    pub fn endpoints(&self) -> &[String] {
        &self.calls.endpoints
    }

    /// A new client that reconnects to any member.
    pub fn client(&self) -> Client {
        self.channel().client()
    }

    /// A new channel to the cluster, for any tonic client. The seed decides which member the channel tries first.
    pub fn channel(&self) -> Channel {
        let mut endpoints = self.endpoints().to_vec();
        endpoints.rotate_left(self.random(0..self.endpoints().len() as u64) as usize);
        let (interface, calls, client) = (self.interface.clone(), self.calls.clone(), self.client);
        let channel =
            Channel::with_connector(endpoints, move |address| interface.clone().connect(address))
                .expect("simulated members have valid addresses")
                .with_interceptor(move |request| calls.intercept(client, request));
        self.tap.as_ref().map(|tap| tap.wrap(&channel)).unwrap_or(channel)
    }

    /// The simulated equivalent of `TcpStream::connect`. `address` is a member's endpoint or `program:port`.
    pub async fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        if address.ends_with(":2379") {
            self.calls.note_gap();
        }
        self.interface.clone().connect(address.to_owned()).await
    }

    /// The simulated equivalent of `TcpListener::bind`.
    pub async fn listen(&self, port: u16) -> io::Result<Listener> {
        self.interface.listen(port).await
    }

    /// Reads or changes the test's state, then evaluates the checks. All programs share the state, and no fault
    /// affects it.
    pub fn update<T>(&self, change: impl FnOnce(&mut S) -> T) -> T {
        self.state.update(change)
    }

    /// Adds an event to the timeline of the run.
    pub fn event(&self, text: impl Display) {
        self.journal.event(&self.name, &text.to_string());
    }

    /// Whether the simulator has ended all faults and waits for the `eventually` checks.
    pub fn faults_are_over(&self) -> bool {
        self.journal.entries().faults_are_over
    }

    /// Returns a random number in `range`, derived from the run's seed.
    ///
    /// # Panics
    ///
    /// If the range is empty.
    #[track_caller]
    pub fn random(&self, range: Range<u64>) -> u64 {
        assert!(!range.is_empty(), "the range {range:?} is empty");
        range.start + SimRuntime::random_u64() % (range.end - range.start)
    }
}

impl<S> Clone for Machine<S> {
    fn clone(&self) -> Self {
        Self {
            name: self.name.clone(),
            calls: self.calls.clone(),
            client: self.client,
            interface: self.interface.clone(),
            state: Arc::clone(&self.state),
            journal: self.journal.clone(),
            tap: self.tap.clone(),
        }
    }
}
