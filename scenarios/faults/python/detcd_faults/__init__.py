"""A pytest plugin. Its fixture `detcd` is an etcd cluster that accepts faults."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlsplit
from urllib.request import ProxyHandler, Request, build_opener

import pytest

__all__ = ["Cluster", "ControlError", "Finding"]

_PROGRAM = "detcd-faults"
_PREFIXES = ("ETCD_", "ETCDCTL_", "DETCD_FAULTS_")
_PATIENCE_SECONDS = 60.0
_POLL_SECONDS = 0.025
_RECOVERY_SECONDS = 20.0


class ControlError(Exception):
    """A step or a condition was invalid, had no effect, or did not hold in time."""


@dataclass(frozen=True)
class Finding:
    """A mistake of the program. docs/test/client-checks.md describes each check."""

    check: str
    message: str
    details: tuple[str, ...]

    def __str__(self) -> str:
        return "\n  ".join([f"{self.check}: {self.message}", *self.details])


class Cluster:
    """`host` and `port` belong to the first of the URLs in `endpoints`.

    `variables` has ETCD_ENDPOINTS, and the login and the TLS files if there are any.
    """

    def __init__(self, variables: Mapping[str, str]) -> None:
        self.variables = dict(variables)
        self.endpoints = variables["ETCD_ENDPOINTS"].split(",")
        first = urlsplit(self.endpoints[0])
        self.host = first.hostname or ""
        self.port = first.port or 2379

    def inject(self, step: str) -> None:
        """Returns when the fault has begun, or at once if the step has a trigger."""
        self._call("/v1/faults", {"step": step})

    def wait(self, condition: str, timeout: float = 10) -> int:
        """Returns a revision at which the condition holds. `timeout` is in seconds."""
        body = {"condition": condition, "timeout": f"{round(timeout * 1000)}ms"}
        return int(self._call("/v1/wait", body, timeout)["revision"])

    def findings(self) -> list[Finding]:
        """Some findings disappear when the program recovers."""
        return [
            Finding(it["checker"], it["message"], tuple(it["details"]))
            for it in self._call("/v1/status")["findings"]
        ]

    def _call(self, path: str, body: object = None, seconds: float = 0) -> Any:
        request = Request(
            self.variables["DETCD_FAULTS_URL"] + path,
            None if body is None else json.dumps(body).encode(),
            {"Content-Type": "application/json"},
        )
        # urllib would send even a request for the loopback address to `http_proxy`.
        opener = build_opener(ProxyHandler({}))
        try:
            with opener.open(request, timeout=seconds + _PATIENCE_SECONDS) as response:
                return json.load(response)
        except HTTPError as error:
            with error:
                raise ControlError(json.load(error)["error"]) from None


_OWNED = pytest.StashKey[tuple[Cluster, float]]()


@pytest.fixture
def detcd(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Cluster]:
    """The cluster of the surrounding `detcd-faults run`, or else a new one.

    With a new cluster, the test fails if a finding outlasts the time to recover.
    """
    if os.environ.get("DETCD_FAULTS_URL"):
        yield Cluster({k: v for k, v in os.environ.items() if k.startswith(_PREFIXES)})
        return
    marker = request.node.get_closest_marker("detcd") or pytest.mark.detcd.mark
    flags, recovery = _settings(*marker.args, **marker.kwargs)
    with _serve(flags, tmp_path_factory.mktemp("detcd") / "serve.log") as cluster:
        request.node.stash[_OWNED] = (cluster, recovery)
        yield cluster
        del request.node.stash[_OWNED]


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        f"detcd(*flags, recovery={_RECOVERY_SECONDS:g}): the flags of `detcd-faults"
        " serve`, and the seconds to recover; `detcd-faults run` overrides both",
    )


# This runs after a passed test and before the teardown, so a program that a fixture
# has started can still recover.
@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    if _OWNED not in item.stash:
        return
    cluster, recovery = item.stash[_OWNED]
    deadline = time.monotonic() + recovery
    while findings := cluster.findings():
        if time.monotonic() >= deadline:
            pytest.fail("\n".join(map(str, findings)), pytrace=False)
        time.sleep(_POLL_SECONDS)


def _settings(
    *flags: object, recovery: float = _RECOVERY_SECONDS
) -> tuple[list[str], float]:
    return [str(flag) for flag in flags], recovery


@contextmanager
def _serve(flags: Sequence[str], log: Path) -> Iterator[Cluster]:
    # A pipe would block the cluster once it is full.
    with log.open("wb") as output:
        process = subprocess.Popen(
            [_find_program(), "serve", "--until-eof", *flags],
            stdin=subprocess.PIPE,
            stdout=output,
            stderr=output,
        )
    try:
        yield Cluster(_read_variables(process, log))
    finally:
        process.terminate()
        try:
            process.communicate(timeout=_PATIENCE_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            process.communicate()
    if process.returncode != 0:
        problem = f"{_PROGRAM} serve ended with status {process.returncode}"
        pytest.fail(f"{problem}:\n{log.read_text('utf-8', 'replace')}", pytrace=False)


def _read_variables(process: subprocess.Popen[bytes], log: Path) -> dict[str, str]:
    deadline = time.monotonic() + _PATIENCE_SECONDS
    while True:
        is_late = process.poll() is not None or time.monotonic() >= deadline
        text = log.read_text("utf-8", "replace")
        if "\n# Ready" in text:
            lines = [it for it in text.splitlines() if it.startswith("export ")]
            return dict(shlex.split(line)[1].split("=", 1) for line in lines)
        if is_late:
            pytest.fail(f"{_PROGRAM} serve did not start:\n{text}", pytrace=False)
        time.sleep(_POLL_SECONDS)


def _find_program() -> str:
    # A virtual environment that is not activated is missing from PATH.
    for distribution in metadata.distributions(name=_PROGRAM):
        for file in distribution.files or []:
            if file.name == _PROGRAM and os.access(file.locate(), os.X_OK):
                return str(file.locate())
    program = shutil.which(_PROGRAM)
    if program is None:
        pytest.fail(f"install {_PROGRAM}, or add its folder to PATH", pytrace=False)
    return program
