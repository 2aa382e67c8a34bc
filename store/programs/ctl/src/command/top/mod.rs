//! The `top` command: live load by member and by prefix.

mod frame;
mod layout;
mod sample;
mod screen;
mod usage;

use std::time::Duration;

use detcd_api::Grouping;
use detcd_runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime as _;
use tokio::sync::mpsc;

use self::frame::{Frame, Order};
use self::screen::Screen;
use self::usage::Tracker;
use super::arguments;
use super::lease_session::Interrupts;
use crate::cli::{Global, Top};
use crate::duration;
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::{Style, readable};
use crate::survey::{HIDDEN_MEMBERS, Survey};

const INTERVAL_MIN: Duration = Duration::from_millis(100);
const INTERVAL_MAX: Duration = Duration::from_secs(3600);
/// The live screen shows its first frame after this time, even with a long interval.
const FIRST_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// How often the keyboard and the size of the terminal are polled.
const POLL_PAUSE: Duration = Duration::from_millis(100);
const CTRL_C: u8 = 3;

pub(super) async fn run(
    top: &Top,
    global: &Global,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let is_json = arguments::is_json("top", style)?;
    let (order, interval, grouping) = (Order::named(&top.sort_by)?, interval(top)?, grouping(top)?);
    let is_live = top.count == 0 && !is_json && Screen::is_available();
    let mut survey = Survey::new(global)?;
    survey.discover().await.map_err(|reason| {
        Failure::error(format!(
            "cannot list the members: {reason}; check --endpoints and the credentials"
        ))
    })?;
    let (sender, frames) = mpsc::channel(1);
    let tracker = (!top.members_only).then(|| Tracker::new(grouping));
    let source = Sampler { survey, interval, is_live, sender };
    let showing = async {
        match is_live {
            true => show(frames, order).await,
            false => print(frames, order, (top.count, is_json), say).await,
        }
    };
    tokio::select! {
        biased;
        done = showing => done,
        () = source.run(tracker.as_ref(), global) => Ok(()),
    }
}

fn interval(top: &Top) -> Result<Duration> {
    let interval =
        duration::parse(&top.interval).ok().filter(|it| (INTERVAL_MIN..=INTERVAL_MAX).contains(it));
    interval.ok_or_else(|| Failure::arguments("--interval must be from 100ms to 1h, such as 5s"))
}

fn grouping(top: &Top) -> Result<Grouping> {
    let prefix = arguments::prefix("top", &top.arguments)?.to_vec();
    let (bytes_max, depth_max) = (Grouping::PREFIX_BYTES_MAX, Grouping::DEPTH_MAX);
    if prefix.len() > bytes_max {
        return Err(Failure::arguments(format!("the prefix must have at most {bytes_max} bytes")));
    }
    if !(1..=depth_max).contains(&top.depth) {
        return Err(Failure::arguments(format!("--depth must be from 1 to {depth_max}")));
    }
    Ok(Grouping { prefix, depth: top.depth })
}

/// Measures the cluster and produces frames.
struct Sampler {
    survey: Survey,
    interval: Duration,
    is_live: bool,
    sender: mpsc::Sender<Frame>,
}

impl Sampler {
    async fn run(mut self, tracker: Option<&Tracker>, global: &Global) {
        let Some(tracker) = tracker else { return self.produce(None).await };
        // Connect to all members first, so that the tracker's watch can fail over to any voter's endpoint.
        self.survey.look().await;
        let known = self.survey.voters().map(|link| &link.endpoint).chain(&global.endpoints);
        let known = known.filter(|endpoint| !self.survey.foreign.contains(endpoint));
        let global = Global { endpoints: known.cloned().collect(), ..global.clone() };
        tokio::select! {
            biased;
            () = self.produce(Some(tracker)) => {}
            () = tracker.follow(&global) => {}
        }
    }

    async fn produce(mut self, tracker: Option<&Tracker>) {
        // In non-interactive mode, wait for the initial key count, so that scripts get a complete first frame.
        if let Some(tracker) = tracker.filter(|_| !self.is_live) {
            tracker.first_attempt().await;
        }
        let mut earlier = self.survey.look().await;
        let mut interval =
            if self.is_live { self.interval.min(FIRST_INTERVAL_MAX) } else { self.interval };
        loop {
            self.survey.refresh(&earlier).await;
            let sampling =
                async { Some(sample::all(&self.survey, &tracker?.grouping, interval).await) };
            let (samples, ()) = tokio::join!(sampling, TokioRuntime::sleep(interval));
            let all = self.survey.look().await;
            let mut frame = Frame::of_members(&all, &earlier);
            let foreign = self.survey.foreign.iter();
            frame
                .notes
                .extend(foreign.map(|endpoint| format!("{endpoint} belongs to another cluster")));
            frame.notes.extend(self.survey.is_proxied.then(|| HIDDEN_MEMBERS.to_owned()));
            if let Some((tracker, samples)) = tracker.zip(samples) {
                frame.add_prefixes(tracker.take(), samples);
            }
            if self.sender.send(frame).await.is_err() {
                return;
            }
            (earlier, interval) = (all, self.interval);
        }
    }
}

async fn print(
    mut frames: mpsc::Receiver<Frame>,
    order: Order,
    (count, is_json): (u64, bool),
    say: &mut impl Say,
) -> Result<()> {
    let mut printed = 0;
    while let Some(mut frame) = frames.recv().await {
        frame.sort(order);
        let text = match is_json {
            true => readable::json_line(&serde_json::json!(frame)),
            false => layout::plain(&frame),
        };
        say(text.as_bytes());
        printed += 1;
        if printed == count {
            break;
        }
    }
    Ok(())
}

async fn show(mut frames: mpsc::Receiver<Frame>, mut order: Order) -> Result<()> {
    let mut interrupts = Interrupts::noticed()?;
    let screen = Screen::open()?;
    screen.draw(&["Measuring…".to_owned()])?;
    let (mut frame, mut drawn) = (None, None);
    loop {
        tokio::select! {
            biased;
            () = interrupts.next() => return Ok(()),
            Some(next) = frames.recv() => (frame, drawn) = (Some(next), None),
            () = TokioRuntime::sleep(POLL_PAUSE) => {}
        }
        for key in screen.keys()? {
            match key {
                b'q' | CTRL_C => return Ok(()),
                b's' => order = order.next(),
                _ => {}
            }
        }
        let size = screen.size();
        if let Some(frame) = &mut frame
            && drawn.replace((size, order)) != Some((size, order))
        {
            frame.sort(order);
            screen.draw(&layout::fitted(frame, order, size))?;
        }
    }
}
