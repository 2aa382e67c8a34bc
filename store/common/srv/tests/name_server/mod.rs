//! A DNS server on loopback. The tests of other packages include this file too.
//!
//! Every target is `127.0.0.1`, so that no test needs the resolver of the machine.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "it uses real sockets")]

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::thread;

const UDP_BYTES_MAX: usize = 512;

/// Serves one SRV record per `(name, port)`, with its index as the priority. Responses list the records in reverse, so
/// that the resolver must sort them.
pub(crate) fn serve(records: &[(&'static str, u16)]) -> SocketAddr {
    let records = records.to_vec();
    serve_with(move |query| answer(query, &records))
}

pub(crate) fn serve_with(answer: impl Fn(&[u8]) -> Vec<u8> + Clone + Send + 'static) -> SocketAddr {
    let (udp, tcp) = loop {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        if let Ok(udp) = UdpSocket::bind(tcp.local_addr().unwrap()) {
            break (udp, tcp);
        }
    };
    let (address, whole) = (udp.local_addr().unwrap(), answer.clone());
    thread::spawn(move || {
        let mut query = [0; UDP_BYTES_MAX];
        while let Ok((length, client)) = udp.recv_from(&mut query) {
            let mut answer = answer(&query[..length]);
            if answer.len() > UDP_BYTES_MAX {
                answer.truncate(UDP_BYTES_MAX);
                answer[2] |= 2;
            }
            udp.send_to(&answer, client).unwrap();
        }
    });
    thread::spawn(move || {
        for mut stream in tcp.incoming().flatten() {
            let mut length = [0; 2];
            stream.read_exact(&mut length).unwrap();
            let mut query = vec![0; u16::from_be_bytes(length).into()];
            stream.read_exact(&mut query).unwrap();
            let answer = whole(&query);
            stream.write_all(&(answer.len() as u16).to_be_bytes()).unwrap();
            stream.write_all(&answer).unwrap();
        }
    });
    address
}

/// Builds the DNS response to `query` (RFC 1035 section 4.1; SRV data as in RFC 2782).
fn answer(query: &[u8], records: &[(&str, u16)]) -> Vec<u8> {
    let (mut answer, target) = (query.to_vec(), encoded("127.0.0.1"));
    for (priority, (name, port)) in records.iter().enumerate().rev() {
        if query[12..].starts_with(&encoded(name)) {
            let fields = [0xc00c, 33, 1, 0, 60, 6 + target.len() as u16, priority as u16, 0, *port];
            answer.extend(fields.into_iter().flat_map(u16::to_be_bytes));
            answer.extend(&target);
            answer[7] += 1;
        }
    }
    answer[2] |= 0x80;
    answer[3] = if answer[7] == 0 { 0x83 } else { 0x80 };
    answer
}

fn encoded(name: &str) -> Vec<u8> {
    let labels = name.split('.').chain([""]);
    labels.flat_map(|label| [&[label.len() as u8], label.as_bytes()].concat()).collect()
}
