//! Generates programs (lists of requests) from a seed.

pub(crate) mod auth;
mod draw;
mod key;
mod kv;
mod lease;
mod maintenance;
mod txn;
mod watch;

use rand::SeedableRng;
use rand::rngs::StdRng;

use self::draw::Draw;
use crate::request::Request;

pub const PROGRAM_LENGTH: usize = 40;

/// Number of key-value requests that are sent before a watch stream is opened. It is less than `PROGRAM_LENGTH`,
/// because the stream itself takes long to run.
const WRITES_BEFORE_WATCH: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Area {
    Kv,
    Watch,
    Lease,
    /// Key-value, maintenance and membership requests.
    Maintenance,
    /// User and role management, and key-value and watch requests sent as those users.
    Auth,
}

/// Generates a program, which is a list of requests. The same arguments always give the same requests.
pub fn program(seed: u64, number: u64, area: Area) -> Vec<Request> {
    // Spread the seeds apart before adding `number`, so that consecutive seeds do not generate the same programs.
    let mixed = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(number);
    let mut draw = Draw::new(StdRng::seed_from_u64(mixed));
    if area == Area::Watch {
        let mut requests: Vec<Request> =
            (0..WRITES_BEFORE_WATCH).map(|_| about_keys(&mut draw)).collect();
        requests.push(Request::Watch(watch::session(&mut draw)));
        return requests;
    }
    if area == Area::Auth {
        return auth::program(&mut draw, PROGRAM_LENGTH);
    }
    (0..PROGRAM_LENGTH).map(|_| request(&mut draw, area)).collect()
}

fn request(draw: &mut Draw, area: Area) -> Request {
    match area {
        Area::Lease if draw.chance(35) => lease::lease(draw),
        Area::Maintenance if draw.chance(35) => maintenance::maintenance(draw),
        _ => about_keys(draw),
    }
}

fn about_keys(draw: &mut Draw) -> Request {
    match draw.below(100) {
        0..30 => Request::Range(kv::range(draw)),
        30..58 => Request::Put(kv::put(draw)),
        58..66 => Request::DeleteRange(kv::delete_range(draw)),
        66..96 => Request::Txn(txn::txn(draw)),
        _ => Request::Compact(kv::compact(draw)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_follows_from_its_seed_and_number() {
        let program = |seed, number| program(seed, number, Area::Kv);
        assert_eq!(program(1, 2), program(1, 2));
        assert_ne!(program(1, 2), program(1, 3));
        assert_ne!(program(1, 2), program(2, 2));
    }
}
