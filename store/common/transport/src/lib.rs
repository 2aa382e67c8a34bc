//! gRPC clients and servers for any [`Network`](detcd_runtime::Network). Clients use h2, and servers use hyper.
//!
//! `tonic::transport` requires tokio's runtime and sockets, which do not exist in simulations. This package is a
//! generic transport for any service.

mod authority;
mod call;
mod client;
mod connection;
mod connection_limit;
mod deadline;
mod executor;
mod first_byte;
mod flood_guard;
mod floods;
mod frames;
mod gzip;
mod handler;
mod header_filter;
mod methods;
mod paced;
mod pings;
mod preface_timeout;
mod read_ahead;
mod reply;
mod reply_stream;
mod server;
mod streams;
mod unary;
mod write_buffer;
mod write_timeout;

pub use detcd_api::Verbatim;

pub use self::call::{is_call, refuse};
pub use self::client::{
    Channel, ChannelError, KeepAlive, RequestError, ResponseBody, connect, connect_over,
    connect_over_with_window, connect_with_window,
};
pub use self::connection::AfterUpgrade;
pub use self::connection::{CertificateUser, Secured};
pub use self::deadline::{TIMEOUT, timeout, within_deadline};
pub use self::executor::{Executor, Timer};
pub use self::handler::Handler;
pub use self::methods::{MessageLimits, Methods};
pub use self::read_ahead::read_ahead;
pub use self::reply::{Reply, SeveralParts, exceeds_budget, lacks_memory};
pub use self::server::{Server, ServerOptions};
