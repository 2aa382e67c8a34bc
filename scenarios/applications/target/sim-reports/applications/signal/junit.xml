<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="signal" time="0.007">
<testsuite name="signal" tests="1" failures="1" errors="0" skipped="0">
<testcase classname="signal" name="seed 0" time="0.007"><failure message="a panicked, because machines have no signals: handle them outside the tested function. The panic was: A Tokio 1.x context was found, but IO is disabled. Call `enable_io` on the runtime builder to enable IO. (/root/.cargo/registry/src/index.crates.io-1949cf8c6b5b557f/tokio-1.54.1/src/signal/unix.rs:501:5)">program: a panicked, because machines have no signals: handle them outside the tested function. The panic was: A Tokio 1.x context was found, but IO is disabled. Call `enable_io` on the runtime builder to enable IO. (/root/.cargo/registry/src/index.crates.io-1949cf8c6b5b557f/tokio-1.54.1/src/signal/unix.rs:501:5)
replay: run the same command with DETCD_SEEDS=0</failure></testcase></testsuite>
<testsuite name="whole campaign" tests="1" failures="0" errors="0" skipped="0">
<testcase classname="whole campaign" name="enough happened"></testcase></testsuite></testsuites>
