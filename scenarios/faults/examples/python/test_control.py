"""Install pytest and the wheel of detcd-faults, and run: pytest

With detcd-faults in PATH, this works without the wheel:
PYTHONPATH=../../python pytest -p detcd_faults
"""

import base64
import json
import threading
from collections.abc import Iterator
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
from detcd_faults import Cluster

KEY = "/services/web/1"
ENCODED_KEY = base64.b64encode(KEY.encode()).decode()


@pytest.mark.usefixtures("service")
def test_registers_again_after_lost_lease(detcd: Cluster) -> None:
    first = wait_for_lease(detcd)
    detcd.inject("expire-lease below /services/")
    assert wait_for_lease(detcd) != first


@pytest.fixture
def service(detcd: Cluster) -> Iterator[None]:
    stop = threading.Event()
    thread = threading.Thread(target=serve, args=(detcd.endpoints[0], stop))
    thread.start()
    yield
    stop.set()
    thread.join()


def serve(etcd: str, stop: threading.Event) -> None:
    lease = None
    while not stop.wait(0.5):
        try:
            if lease is None or not renew(etcd, lease):
                lease = post(f"{etcd}/v3/lease/grant", TTL=3)["ID"]
                post(f"{etcd}/v3/kv/put", key=ENCODED_KEY, lease=lease)
        except OSError as error:
            print(error)
            lease = None


def renew(etcd: str, lease: str) -> bool:
    # The reply for a lost lease has no TTL.
    return "TTL" in post(f"{etcd}/v3/lease/keepalive", ID=lease).get("result", {})


def wait_for_lease(detcd: Cluster) -> int:
    detcd.wait(f"key {KEY} exists", timeout=10)
    response = post(f"{detcd.endpoints[0]}/v3/kv/range", key=ENCODED_KEY)
    return int(response["kvs"][0]["lease"])


def post(url: str, **body: object) -> Any:
    headers = {"Content-Type": "application/json"}
    request = Request(url, json.dumps(body).encode(), headers)
    try:
        with urlopen(request, timeout=15) as response:
            return json.loads(response.read() or "{}")
    except HTTPError as error:
        raise OSError(f"{url}: {error.read().decode()}") from error
