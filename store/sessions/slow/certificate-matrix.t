The real programs judge a matrix of certificates in both directions, with TLS 1.2 and 1.3 (contract K30).

  $ unset ETCDCTL_DIAL_TIMEOUT ETCDCTL_COMMAND_TIMEOUT
  $ matrix=$CLIENTS/../../store/common/tls/src/tests/matrix
  $ verdicts() { (cd "$(mktemp -d)" && "$CLIENTS/target/go/certificates" try "$matrix/certificates.json" "$1"); }

etcd still gives the verdicts that the quick tests compare with.

  $ verdicts "$RELEASES/etcd-3.7.4" | diff "$matrix/etcd-3.7.4.txt" -

detcd differs only in the known cases.

  $ verdicts "$(dirname "$(command -v etcd)")" >found
  $ { diff "$matrix/etcd-3.7.4.txt" found || true; } | grep '^[<>]' | sort | diff <(sort "$matrix/differences.txt") -
