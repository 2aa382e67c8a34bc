<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="falsified" time="0.000">
<testsuite name="falsified" tests="1" failures="1" errors="0" skipped="0">
<testcase classname="falsified" name="seed 7" time="0.000"><failure message="get(k) by client 1 at member 1, answered at 0.026 s with revision 3: count should be 1, is 2 (15 more like it or caused by it)">strict_serializability ANSWER: get(k) by client 1 at member 1, answered at 0.026 s with revision 3: count should be 1, is 2 (15 more like it or caused by it)
replay: run the same command with DETCD_SEEDS=7</failure></testcase></testsuite>
<testsuite name="whole campaign" tests="1" failures="0" errors="0" skipped="0">
<testcase classname="whole campaign" name="enough happened"></testcase></testsuite></testsuites>
