//! Asks one name server for records: over UDP, and over TCP if the answer is truncated.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE, header_buffer};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};

/// Returns no records if the name does not exist. The caller sets the time limit.
pub(crate) async fn ask(
    server: SocketAddr,
    name: &Name<'_>,
    kind: TYPE,
) -> io::Result<Vec<RData<'static>>> {
    let mut query = Packet::new_query(rand::random());
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    query.questions.push(Question::new(name.clone(), kind.into(), CLASS::IN.into(), false));
    let query = query.build_bytes_vec().map_err(io::Error::other)?;
    let mut answer = over_udp(server, &query).await?;
    if header_buffer::has_flags(&answer, PacketFlag::TRUNCATION).unwrap_or(false) {
        answer = over_tcp(server, &query).await?;
    }
    records(&answer, name)
}

async fn over_udp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    const HEADER_BYTES: usize = 12;
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(query).await?;
    let mut answer = vec![0; u16::MAX.into()];
    loop {
        let length = socket.recv(&mut answer).await?;
        // Ignore datagrams whose id (the first two bytes) differs from the query's.
        if length >= HEADER_BYTES && answer[..2] == query[..2] {
            answer.truncate(length);
            return Ok(answer);
        }
    }
}

async fn over_tcp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let length = u16::try_from(query.len()).map_err(io::Error::other)?;
    let mut stream = TcpStream::connect(server).await?;
    stream.write_all(&[&length.to_be_bytes(), query].concat()).await?;
    let mut answer = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut answer).await?;
    Ok(answer)
}

fn records(answer: &[u8], name: &Name<'_>) -> io::Result<Vec<RData<'static>>> {
    let answer = Packet::parse(answer)
        .map_err(|error| io::Error::other(format!("malformed answer: {error}")))?;
    if !matches!(answer.rcode(), RCODE::NoError | RCODE::NameError) {
        return Err(io::Error::other(format!("the answer is {:?}", answer.rcode())));
    }
    let asked = answer.questions.first().map(|question| question.qname.to_string());
    if !asked.is_some_and(|asked| asked.eq_ignore_ascii_case(&name.to_string())) {
        return Err(io::Error::other("the answer belongs to another question"));
    }
    Ok(answer.answers.into_iter().map(|record| record.rdata.into_owned()).collect())
}
