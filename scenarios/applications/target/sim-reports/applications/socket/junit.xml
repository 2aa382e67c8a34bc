<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="socket" time="0.008">
<testsuite name="socket" tests="1" failures="1" errors="0" skipped="0">
<testcase classname="socket" name="seed 0" time="0.008"><failure message="a panicked, because sockets are simulated: use `Machine::channel`, `connect` or `listen`; with `etcd-client`, use `Client::from_channel` as the starter project does. The panic was: A Tokio 1.x context was found, but IO is disabled. Call `enable_io` on the runtime builder to enable IO. (/root/.cargo/registry/src/index.crates.io-1949cf8c6b5b557f/tokio-1.54.1/src/net/tcp/listener.rs:304:22)">program: a panicked, because sockets are simulated: use `Machine::channel`, `connect` or `listen`; with `etcd-client`, use `Client::from_channel` as the starter project does. The panic was: A Tokio 1.x context was found, but IO is disabled. Call `enable_io` on the runtime builder to enable IO. (/root/.cargo/registry/src/index.crates.io-1949cf8c6b5b557f/tokio-1.54.1/src/net/tcp/listener.rs:304:22)
replay: run the same command with DETCD_SEEDS=0</failure></testcase></testsuite>
<testsuite name="whole campaign" tests="1" failures="0" errors="0" skipped="0">
<testcase classname="whole campaign" name="enough happened"></testcase></testsuite></testsuites>
