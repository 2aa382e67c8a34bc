//! A network that only resolves a few names.

use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use detcd_runtime::{Connection, Listener, Network};
use futures_util::future::{BoxFuture, ready};

/// Knows `a` and `a.example` at 10.0.0.1, and `b` at 10.0.0.2. The first lookup of `late` fails.
#[derive(Default)]
pub struct Hosts(AtomicBool);

impl Network for Hosts {
    fn listen<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(ready(Err(io::ErrorKind::Unsupported.into())))
    }

    fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Connection>> {
        Box::pin(ready(Err(io::ErrorKind::Unsupported.into())))
    }

    fn addresses_of<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
        Box::pin(ready(match name {
            "late" if !self.0.swap(true, Ordering::Relaxed) => Err(io::ErrorKind::NotFound.into()),
            "a" | "a.example" | "late" => Ok(vec![[10, 0, 0, 1].into()]),
            "b" => Ok(vec![[10, 0, 0, 2].into()]),
            _ => Err(io::ErrorKind::Unsupported.into()),
        }))
    }
}
