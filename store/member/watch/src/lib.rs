//! Watches: every client gets each change that it requested exactly once and in order.
//!
//! This package is independent of Raft and of the storage. The applier passes each applied revision to this package.
//! Older revisions are read through [`History`].
//!
//! # Design
//!
//! The applier [publishes](Hub::publish) each applied revision to the [`Hub`] of the member. An index finds the
//! watchers of the changed keys, and the hub adds the events to the queues of their streams. Publishing never waits. If
//! a queue is full, the watcher leaves the index and *lags* from that revision on. The task of its stream then reads
//! the missed revisions from the history, as fast as the client receives them. When the watcher has caught up with the
//! published revision, it returns to the index. This happens under the lock that orders publishing, so no revision is
//! skipped or sent twice. A watcher that starts at a past revision lags from the beginning. A watcher that starts at a
//! future revision is in the index, but gets no events of earlier revisions (etcd #20221).
//!
//! All messages for a client pass through the queue of its stream: responses, events and progress notifications. So a
//! progress notification cannot overtake the events that it covers.
//!
//! The events of one revision for a watcher are added to a queue together or not at all. They are sent in one response,
//! unless the client requested fragments.
//!
//! After a change of permissions, the applier [suspends](Hub::revoke) the watchers that are no longer allowed. They get
//! nothing more. If the permission returns within a grace period, they get the events that their stream has held back
//! for them, so a compaction does not end them. If those were too many, they catch up like lagging watchers.
//!
//! # Limits
//!
//! When a queue has reached [`Limits::queue_bytes_max`], it accepts no more events, and its stream does not read the
//! history. While 16 messages without events wait in a queue, its stream reads no further request. So a client that
//! does not read its responses costs only its queue, one read of the history, and a few groups of responses.
//! All of these count towards the memory budget of the connection. Without room in it, watchers lag and wait.
//! A large response is produced in parts.
//!
//! [`Subscription`] makes the decisions for a stream and never waits. One task per stream reads the requests and sends
//! the responses.

mod catch_up;
mod history;
mod history_read;
mod hub;
mod index;
mod interval_tree;
mod meter;
mod parts;
mod postponed;
mod queue;
mod range;
mod response;
mod response_stream;
mod roster;
mod sender;
mod service;
mod stream;
mod subscription;
mod suspension;
mod sync;
mod watcher;

pub use self::catch_up::Reading;
pub use self::history::{Batch, FrozenValues, History, HistoryError, Previous, Step};
pub use self::hub::{Counts, Hub, Limits, WatcherStatus};
pub use self::postponed::Postponed;
pub use self::queue::{Delivery, Output};
pub use self::range::{End, KeyRange, Span};
pub use self::response::fragments;
pub use self::response_stream::ResponseStream;
pub use self::service::{Member, Options, WatchService};
pub use self::subscription::{NO_WATCHER, Subscription};
pub use self::watcher::{Interest, Watcher, WatcherId};

#[deprecated(note = "use `WatcherStatus`")]
pub type Watching = WatcherStatus;
