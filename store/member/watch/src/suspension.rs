//! Decides when a stream stops waiting for the permissions of its suspended watchers.

use detcd_api::Error;

use super::queue::Suspended;
use super::subscription::Subscription;

impl Subscription {
    /// Gives up the watchers that have been suspended since the change `overdue` or longer; 0 for none.
    ///
    /// An error means that the whole stream must end, because it may read nothing. Only then do clients log in again,
    /// and Go's client shows a reason only when it resumes a watcher. The stream ends without delay if a login is all
    /// that it lacks.
    pub(super) fn review_suspended(&mut self, overdue: u64) -> Result<(), Error> {
        if overdue == 0 && self.queue.suspended_count() < self.watcher_count() {
            return Ok(());
        }
        let suspended = self.queue.suspended();
        let is_final = |it: &Suspended| {
            it.since <= overdue || matches!(it.reason, Error::UserEmpty | Error::InvalidAuthToken)
        };
        if let Some(first) = suspended.first()
            && suspended.len() == self.watcher_count()
            && suspended.iter().all(is_final)
        {
            // A client resumes after the last revision that it has seen. For a quiet watcher, that may be compacted.
            if self.earliest_start < self.hub.history().compact_revision() {
                self.hub.promise_to_suspended(&self.queue);
            }
            return Err(first.reason);
        }
        for it in suspended.iter().filter(|it| it.since <= overdue) {
            self.cancel_for(it.position.watcher.id.watch, Some(it.reason));
        }
        Ok(())
    }
}
