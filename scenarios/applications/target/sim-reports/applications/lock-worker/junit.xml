<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lock-worker" time="0.635">
<testsuite name="lock-worker" tests="1" failures="1" errors="0" skipped="0">
<testcase classname="lock-worker" name="seed 2" time="0.635"><failure message="&quot;no number is issued twice&quot; does not hold">always: &quot;no number is issued twice&quot; does not hold
replay: run the same command with DETCD_SEEDS=2</failure></testcase></testsuite>
<testsuite name="whole campaign" tests="1" failures="0" errors="0" skipped="0">
<testcase classname="whole campaign" name="enough happened"></testcase></testsuite></testsuites>
