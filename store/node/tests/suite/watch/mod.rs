//! Tests watches from the client's requests to the responses, with an in-memory history.

mod delivery;
mod golden;
mod history;
mod lag;
mod lifecycle;
mod model;
mod progress;
mod world;
