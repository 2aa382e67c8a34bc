<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="panic" time="0.020">
<testsuite name="panic" tests="1" failures="1" errors="0" skipped="0">
<testcase classname="panic" name="seed 0" time="0.020"><failure message="a panicked: in the background (scenarios/applications/tests/suite/programs.rs:53:30)">program: a panicked: in the background (scenarios/applications/tests/suite/programs.rs:53:30)
replay: run the same command with DETCD_SEEDS=0</failure></testcase></testsuite>
<testsuite name="whole campaign" tests="1" failures="0" errors="0" skipped="0">
<testcase classname="whole campaign" name="enough happened"></testcase></testsuite></testsuites>
