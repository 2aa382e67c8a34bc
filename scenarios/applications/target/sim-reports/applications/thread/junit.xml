<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="thread" time="0.018">
<testsuite name="thread" tests="1" failures="1" errors="0" skipped="0">
<testcase classname="thread" name="seed 0" time="0.018"><failure message="a panicked, because machines have no threads, which `spawn_blocking`, `tokio::fs` and name lookups need: use `tokio::spawn` for work, `Machine::update` for stored data and `Machine::connect` for names; with `etcd-client`, use `Client::from_channel` as the starter project does. The panic was: assertion `left == right` failed   left: -1  right: 0 (/rustc/59807616e1fa2540724bfbac14d7976d7e4a3860/library/std/src/sys/thread/unix.rs:49:9)">program: a panicked, because machines have no threads, which `spawn_blocking`, `tokio::fs` and name lookups need: use `tokio::spawn` for work, `Machine::update` for stored data and `Machine::connect` for names; with `etcd-client`, use `Client::from_channel` as the starter project does. The panic was: assertion `left == right` failed   left: -1  right: 0 (/rustc/59807616e1fa2540724bfbac14d7976d7e4a3860/library/std/src/sys/thread/unix.rs:49:9)
replay: run the same command with DETCD_SEEDS=0</failure></testcase></testsuite>
<testsuite name="whole campaign" tests="1" failures="0" errors="0" skipped="0">
<testcase classname="whole campaign" name="enough happened"></testcase></testsuite></testsuites>
