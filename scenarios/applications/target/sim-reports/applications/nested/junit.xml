<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="nested" time="0.017">
<testsuite name="nested" tests="1" failures="1" errors="0" skipped="0">
<testcase classname="nested" name="seed 0" time="0.017"><failure message="a panicked: calls of `Machine::update` must not be nested (scenarios/applications/src/checks.rs:92:42)">program: a panicked: calls of `Machine::update` must not be nested (scenarios/applications/src/checks.rs:92:42)
replay: run the same command with DETCD_SEEDS=0</failure></testcase></testsuite>
<testsuite name="whole campaign" tests="1" failures="0" errors="0" skipped="0">
<testcase classname="whole campaign" name="enough happened"></testcase></testsuite></testsuites>
