//! Discovery (K5, F52, F53) against name servers in this process.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod name_server;

use detcd_srv::{Resolver, Target};

const CLIENT: &str = "_etcd-client._tcp.a.test";

fn resolver(records: &[(&'static str, u16)]) -> Resolver {
    Resolver::at(vec![name_server::serve(records)])
}

async fn urls(resolver: &Resolver, service_name: &str) -> Vec<String> {
    resolver.clients("a.test", service_name).await.unwrap().iter().map(Target::url).collect()
}

#[tokio::test]
async fn clients_get_secure_endpoints_first_and_then_by_priority() {
    let resolver = resolver(&[
        (CLIENT, 1),
        (CLIENT, 2),
        ("_etcd-client-ssl._tcp.a.test", 3),
        ("_etcd-client-ssl-blue._tcp.a.test", 4),
    ]);
    assert_eq!(
        urls(&resolver, "").await,
        ["https://127.0.0.1:3", "http://127.0.0.1:1", "http://127.0.0.1:2"]
    );
    assert_eq!(urls(&resolver, "blue").await, ["https://127.0.0.1:4"]);
    let problem = resolver.clients("a.test", "red").await.unwrap_err();
    assert!(problem.ends_with("_etcd-client-red._tcp.a.test: no SRV records"), "{problem}");
    let problem = resolver.clients(&"a".repeat(64), "").await.unwrap_err();
    assert!(problem.ends_with("not a valid domain name"), "{problem}");
}

#[tokio::test]
async fn a_long_answer_comes_over_tcp() {
    let records: Vec<_> = (1..=50).map(|port| (CLIENT, port)).collect();
    assert_eq!(urls(&resolver(&records), "").await.len(), 50);
}

#[tokio::test]
async fn the_next_name_server_replaces_a_broken_one() {
    // Each case corrupts one byte of the response: RCODE, ANCOUNT, or a letter of the queried name.
    for (at, byte, reason) in
        [(3, 2, "ServerFailure"), (7, 9, "malformed"), (14, b'x', "another question")]
    {
        let broken = name_server::serve_with(move |query| {
            [&query[..at], &[byte], &query[at + 1..]].concat()
        });
        let problem = Resolver::at(vec![broken]).clients("a.test", "").await.unwrap_err();
        assert!(problem.contains(reason), "{problem}");
        let both = Resolver::at(vec![broken, name_server::serve(&[(CLIENT, 1)])]);
        assert_eq!(urls(&both, "").await, ["http://127.0.0.1:1"]);
    }
}

#[tokio::test]
async fn a_member_finds_itself_by_its_address() {
    let plain = "_etcd-server._tcp.a.test";
    let resolver = resolver(&[("_etcd-server-ssl._tcp.a.test", 1), (plain, 2), (plain, 3)]);
    let cluster =
        async |url: &str| resolver.initial_cluster("a.test", "", "1", &[url.to_owned()]).await;
    assert_eq!(
        cluster("http://127.0.0.1:3").await.unwrap(),
        "0=https://127.0.0.1:1,2=http://127.0.0.1:2,1=http://127.0.0.1:3"
    );
    let absent = cluster("http://127.0.0.1:4").await.unwrap_err();
    assert!(absent.starts_with("cannot find local etcd member \"1\" in SRV records"), "{absent}");
    assert!(cluster("http://127.0.0.1:1").await.unwrap_err().contains("another scheme"));
}

#[tokio::test]
async fn a_reverse_lookup_returns_every_name() {
    let server = name_server::serve_with(|query| {
        let mut answer = query.to_vec();
        if query[12..].starts_with(b"\x011\x010\x010\x0210\x07in-addr\x04arpa\0\0\x0c") {
            for name in [b"\x01a\x04test\0", b"\x01b\x04test\0"] {
                answer.extend([0xc00c_u16, 12, 1, 0, 60, 8].into_iter().flat_map(u16::to_be_bytes));
                answer.extend(name);
                answer[7] += 1;
            }
        }
        answer[2] |= 0x80;
        answer
    });
    let names = Resolver::at(vec![server]).names_of([10, 0, 0, 1].into()).await;
    assert_eq!(names.unwrap(), ["a.test", "b.test"]);
}
