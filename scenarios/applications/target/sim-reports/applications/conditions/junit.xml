<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="conditions" time="0.071">
<testsuite name="conditions" tests="1" failures="0" errors="0" skipped="1">
<testcase classname="conditions" name="seed 0" time="0.071"><skipped message="the step &quot;on second put lose-reply&quot; had no effect: its trigger did not fire">run validity: the step &quot;on second put lose-reply&quot; had no effect: its trigger did not fire
replay: run the same command with DETCD_SEEDS=0</skipped></testcase></testsuite>
<testsuite name="whole campaign" tests="1" failures="1" errors="0" skipped="0">
<testcase classname="whole campaign" name="enough happened"><failure message="inconclusive: too few runs, too many of them inconclusive, or a required minimum was not reached">inconclusive: too few runs, too many of them inconclusive, or a required minimum was not reached</failure></testcase></testsuite></testsuites>
