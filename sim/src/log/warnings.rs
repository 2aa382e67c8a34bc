//! Counts the lines that the store's code logs in a run.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::LazyLock;

use tracing::field::Field;
use tracing::subscriber::{DefaultGuard, NoSubscriber};
use tracing::{Dispatch, Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, SubscriberExt as _};
use tracing_subscriber::registry::LookupSpan;

thread_local! {
    static COUNTS: RefCell<BTreeMap<String, u64>> = RefCell::default();
    static LINES: Cell<u64> = const { Cell::new(0) };
}

/// With only one subscriber, `tracing` lets a thread without a subscriber disable a log statement for all threads.
static SECOND: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(NoSubscriber::new()));

/// Counts until the guard is dropped. A run that prints its log counts too.
pub fn count_warnings() -> DefaultGuard {
    tracing::subscriber::set_default(subscriber())
}

/// How often this run has logged each warning or error, by its message without the fields.
pub fn warnings() -> BTreeMap<String, u64> {
    COUNTS.with_borrow(Clone::clone)
}

/// The number of lines that this run has logged at the daemon's default level.
pub fn lines() -> u64 {
    LINES.get()
}

pub(super) fn subscriber() -> impl Subscriber + for<'a> LookupSpan<'a> {
    LazyLock::force(&SECOND);
    tracing_subscriber::registry()
        .with(Counter.with_filter(Targets::new().with_target("detcd", Level::INFO)))
}

struct Counter;

impl<S: Subscriber> Layer<S> for Counter {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        LINES.set(LINES.get() + 1);
        super::transcript::record(event);
        if *event.metadata().level() == Level::INFO {
            return;
        }
        event.record(&mut |field: &Field, value: &dyn Debug| {
            if field.name() == "message" {
                crate::memory::uncharged(|| {
                    COUNTS.with_borrow_mut(|counts| {
                        *counts.entry(format!("{value:?}")).or_default() += 1
                    });
                });
            }
        });
    }
}
