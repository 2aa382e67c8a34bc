`go tool pprof` reads the CPU profile of a busy member (contracts S75, H10). The profile does not show the unwinder
itself.

  $ export PPROF_TMPDIR=$PWD HOME=$PWD
  $ pprof() { "$CLIENTS/target/go/pprof" "$@" 2>&1; }
  $ pages=http://127.0.0.1:2379/debug/pprof
  $ shows_the_store() { pprof -top -nodefraction=0 "$pages/profile?seconds=2" >top && grep -qE 'detcd_(replica|raft|wal|server)::' top; }
  $ profile() {
  >   SERVER=$1 cluster --enable-pprof && ready m1 && start_writer
  >   eventually shows_the_store && grep -E '^(File|Type):|pprof::backtrace|backtrace::backtrace' top
  >   load_continues && stop writer && crash m1 m2 m3
  > }
  $ profile etcd
  File: detcd
  Type: cpu

The static program of a release contains its own unwinder.

  $ profile "$CLIENTS/../../target/dist/bin/etcd"
  File: detcd
  Type: cpu

The index links to the pages, and the tool shows why a profile is missing.

  $ start etcd env TMPDIR=/missing etcd --enable-pprof && ready etcd
  $ curl -sL $pages | grep -o 'href="[^"]*"'
  href="profile?seconds=30"
  href="cmdline"
  $ { pprof -top $pages/heap; pprof -top $pages/profile; } | grep -o 'server response.*'
  server response: 501 Not Implemented - heap needs Go's runtime, and detcd is written in Rust; use /debug/pprof/profile for CPU time and /metrics for memory
  server response: 500 Internal Server Error - cannot record a CPU profile: cannot create a file in /missing; restart the member with a writable directory in TMPDIR
  [2]
