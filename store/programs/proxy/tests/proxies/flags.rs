//! Tests the validation of the proxies' flags.

use std::net::TcpListener;

use detcd_proxy::flags::Command;

use crate::world::start;

#[tokio::test]
async fn bad_flags_are_refused_in_one_line() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = &taken.local_addr().unwrap().to_string();
    for (kind, flags, problem) in [
        ("gateway", "--retry-delay=soon", "--retry-delay"),
        ("gateway", "--namespace=a", "unexpected argument '--namespace'"),
        ("gateway", "--listen-addr=nowhere", "expected host:port"),
        ("gateway", "--endpoints=", "--endpoints: "),
        ("gateway", "--trusted-ca-file=missing", "missing: the file does not exist"),
        ("gateway", &format!("--listen-addr={taken}"), "is this proxy"),
        ("grpc-proxy", &format!("--metrics-addr=http://{taken}"), "in use"),
        ("grpc-proxy", "--metrics-addr=9", "--metrics-addr: "),
        ("grpc-proxy", "--resolver-ttl=5", "--resolver-prefix and --resolver-ttl"),
        ("grpc-proxy", "--memory-budget-bytes=5", "0 or at least"),
        ("grpc-proxy", "--cert=a", "--cert and --key"),
        ("grpc-proxy", "--trusted-ca-file=a", "needs --cert-file"),
        ("grpc-proxy", "--tls-min-version=TLS1.3 --tls-max-version=TLS1.2", "greater than max"),
        ("grpc-proxy", "--listen-cipher-suites=x", "unexpected TLS cipher suite"),
        ("grpc-proxy", "--debug=perhaps", "--debug"),
    ] {
        let refused = start(kind, taken, flags).await.err().expect(flags);
        assert!(refused.contains(problem) && !refused.contains('\n'), "{refused}");
    }
    let accepted = "--experimental-serializable-ordering --experimental-leasing-prefix=a --enable-pprof --tls-max-version=";
    start("grpc-proxy", taken, accepted).await.unwrap().stop().await;
}

#[test]
fn flags_may_stand_before_start() {
    for line in [
        "--endpoints=start start",
        "--endpoints start start",
        "--insecure-discovery start --endpoints start",
    ] {
        let words = ["gateway"].into_iter().chain(line.split(' ')).map(Into::into);
        let Some(Ok(Command::Gateway(flags))) = Command::parse(words) else { panic!("{line}") };
        assert_eq!(flags.addresses.endpoints, ["start"]);
    }
}
