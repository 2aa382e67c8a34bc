<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="idle-step" time="0.029">
<testsuite name="idle-step" tests="1" failures="0" errors="0" skipped="1">
<testcase classname="idle-step" name="seed 0" time="0.029"><skipped message="too little happened: 0 crashes, at least 1 are needed">run validity: too little happened: 0 crashes, at least 1 are needed
replay: run the same command with DETCD_SEEDS=0</skipped></testcase></testsuite>
<testsuite name="whole campaign" tests="1" failures="1" errors="0" skipped="0">
<testcase classname="whole campaign" name="enough happened"><failure message="inconclusive: too few runs, too many of them inconclusive, or a required minimum was not reached">inconclusive: too few runs, too many of them inconclusive, or a required minimum was not reached</failure></testcase></testsuite></testsuites>
