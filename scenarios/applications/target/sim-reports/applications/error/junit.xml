<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="error" time="0.015">
<testsuite name="error" tests="1" failures="1" errors="0" skipped="0">
<testcase classname="error" name="seed 0" time="0.015"><failure message="a failed: no luck">program: a failed: no luck
replay: run the same command with DETCD_SEEDS=0</failure></testcase></testsuite>
<testsuite name="whole campaign" tests="1" failures="0" errors="0" skipped="0">
<testcase classname="whole campaign" name="enough happened"></testcase></testsuite></testsuites>
