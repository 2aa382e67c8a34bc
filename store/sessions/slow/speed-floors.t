One member with fsyncs reaches the rates that etcd's introductions promise (contracts S6, S7).
The test demands minimum request rates, so it needs an idle machine.

  $ target=$CLIENTS/../../target
  $ start etcd "$target/dist/bin/etcd" && ready etcd
  $ reaches() {
  >   "$target/debug/benches" load "$1" >rate && grep -q ' 0 failed' rate &&
  >     (($(grep -oP '\d+(?=/s)' rate) >= $2)) || { cat rate; false; }
  > }
  $ reaches put 1000
  $ reaches range 2000
  $ reaches serializable-range 2000
