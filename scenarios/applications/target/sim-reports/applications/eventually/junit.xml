<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="eventually" time="0.018">
<testsuite name="eventually" tests="1" failures="1" errors="0" skipped="0">
<testcase classname="eventually" name="seed 0" time="0.018"><failure message="&quot;on&quot; does not hold 1s after the faults ended">eventually: &quot;on&quot; does not hold 1s after the faults ended
replay: run the same command with DETCD_SEEDS=0</failure></testcase></testsuite>
<testsuite name="whole campaign" tests="1" failures="0" errors="0" skipped="0">
<testcase classname="whole campaign" name="enough happened"></testcase></testsuite></testsuites>
