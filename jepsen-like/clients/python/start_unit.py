"""Starts a unit of type `notify` as systemd does, prints `active` when it is ready, and passes SIGTERM on.

A real systemd needs control groups, which a test cannot expect to get.

Usage: start_unit.py UNIT_FILE
"""

import configparser
import pwd
import resource
import shlex
import signal
import socket
import subprocess
import sys
from pathlib import Path


def main() -> None:
    unit = configparser.ConfigParser()
    unit.read(sys.argv[1])
    service = unit["Service"]
    assignments = shlex.split(Path(service["EnvironmentFile"]).read_text(), comments=True)
    environment = dict(assignment.split("=", 1) for assignment in assignments)
    files = min(int(service["LimitNOFILE"]), resource.getrlimit(resource.RLIMIT_NOFILE)[1])
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))

    notifications = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    notifications.bind("\0notify")
    environment["NOTIFY_SOCKET"] = "@notify"
    user = pwd.getpwnam(service["User"])
    process = subprocess.Popen(shlex.split(service["ExecStart"]), env=environment, user=user.pw_uid, group=user.pw_gid)
    signal.signal(signal.SIGTERM, lambda *_: process.terminate())
    while b"READY=1" not in notifications.recv(4096).split():
        pass
    print("active", flush=True)
    print("inactive" if process.wait() in (0, -signal.SIGTERM) else "failed")


main()
