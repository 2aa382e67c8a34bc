//! Draws requests without a cluster, for tests that deliver them on their own.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_api::etcdserverpb::RangeRequest;
use prost::Message;
use prost_reflect::{DynamicMessage, ReflectMessage};
use sim_random::{Stream, Streams};

use super::choose::Chooser;
use super::generate::inner_messages;
use super::{Calls, Log, Position, Prediction, methods};
use crate::dice::Dice;
use crate::model::{Command, Requester, Store};

/// Draws the same kinds of requests as a [`Caller`](super::Caller), but from the state of a local model.
#[derive(Debug)]
pub struct Offline {
    pub dice: Dice,
    model: Model,
    calls: Calls,
}

impl Offline {
    /// Each `name` has its own random stream.
    pub fn new(seed: u64, name: &str) -> Self {
        let dice = Dice::new(Streams::new(seed).source(Stream::Workload, name));
        Self { dice, model: Model::default(), calls: Calls::default() }
    }

    /// The state that the next request suits. Drawing does not change it.
    pub fn model(&self) -> MutexGuard<'_, Store> {
        self.model.lock()
    }

    /// Draws a request for one of the methods. A repeated method is drawn more often.
    pub fn draw(&mut self, methods: &[&'static str]) -> Command {
        Command { by: Requester::Cluster, ..self.draw_with_user(methods) }
    }

    /// Like [`Self::draw`], but also draws who sends the request.
    pub fn draw_with_user(&mut self, methods: &[&'static str]) -> Command {
        let chooser = Chooser { log: &self.model, calls: &self.calls, limits: None };
        loop {
            let method = *self.dice.pick(methods);
            let draft = chooser.draw_for(methods::named(method), None, &mut self.dice);
            if let Some((kind, request, user)) = draft {
                let mut message =
                    DynamicMessage::decode(kind.input(), request).expect("it was drawn");
                edit_messages(&mut message, &mut |it| widen_read(it, &mut self.dice));
                let by = user.as_deref().map_or(Requester::Anonymous, Requester::user);
                return Command { by, ..Command::of_cluster(method, &message) };
            }
        }
    }
}

/// Calls `edit` for a message, and then for the messages inside it at any depth.
pub fn edit_messages(message: &mut DynamicMessage, edit: &mut impl FnMut(&mut DynamicMessage)) {
    edit(message);
    inner_messages(message).into_iter().for_each(|inner| edit_messages(inner, edit));
}

/// Turns some reads into sorted pages of all keys. Most drawn reads find too few keys for an order or a limit to show.
fn widen_read(message: &mut DynamicMessage, dice: &mut Dice) {
    if message.descriptor().name() == "RangeRequest" && dice.percent(40) {
        let drawn = message.transcode_to().expect("the types match");
        let RangeRequest { key, range_end, .. } = RangeRequest::all();
        let wide = RangeRequest {
            key,
            range_end,
            limit: *dice.pick(&[0, 1, 2, 3]),
            sort_order: *dice.pick(&[0, 1, 2]),
            sort_target: *dice.pick(&[0, 0, 1, 2, 3, 4]),
            ..if dice.percent(60) { drawn } else { RangeRequest::default() }
        };
        message.clear();
        message.transcode_from(&wide).expect("the types match");
    }
}

#[derive(Debug, Clone, Default)]
struct Model(Arc<Mutex<Store>>);

impl Model {
    fn lock(&self) -> MutexGuard<'_, Store> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Log for Model {
    fn position(&self, _member: usize) -> Position {
        Position::default()
    }

    fn look<T>(&self, look: impl FnOnce(&Store) -> T) -> T {
        look(&self.lock())
    }

    fn predict(&self, commands: &[Command]) -> Prediction {
        self.lock().predict_last(commands)
    }
}
