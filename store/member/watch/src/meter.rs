//! Metrics for watches.

use detcd_telemetry::meter::Meter;
use prometheus::PullingGauge;
use prometheus::core::Collector;

use super::hub::Hub;

impl Meter for Hub {
    fn collectors(&self) -> Vec<Box<dyn Collector>> {
        let count = |name: &str, help: &str, read: fn(&Hub) -> usize| -> Box<dyn Collector> {
            let hub = self.clone();
            // The count is far below 2^32, so the conversion loses nothing.
            let read = move || f64::from(u32::try_from(read(&hub)).unwrap_or(u32::MAX));
            let gauge = PullingGauge::new(name, help, Box::new(read));
            Box::new(gauge.expect("the name is valid"))
        };
        vec![
            count("etcd_debugging_mvcc_watch_stream_total", "Watch streams.", |hub| {
                hub.counts().streams
            }),
            count("etcd_debugging_mvcc_watcher_total", "Watchers.", |hub| {
                let all = hub.counts();
                all.synced + all.unsynced
            }),
            count("etcd_debugging_mvcc_slow_watcher_total", "Watchers that lag behind.", |hub| {
                hub.counts().unsynced
            }),
            count(
                "etcd_debugging_mvcc_pending_events_total",
                "Events that wait to be sent.",
                Hub::pending_events,
            ),
            Box::new(self.sent_events().clone()),
        ]
    }
}
