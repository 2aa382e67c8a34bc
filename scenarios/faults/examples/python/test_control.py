"""Run with: detcd-faults run --faults none --seeds 0 -- pytest"""

import base64
import json
import os
import threading
from collections.abc import Iterator
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

ETCD = os.environ["ETCD_ENDPOINTS"].split(",")[0]
CONTROL = os.environ["DETCD_FAULTS_URL"]
KEY = "/services/web/1"
ENCODED_KEY = base64.b64encode(KEY.encode()).decode()


@pytest.mark.usefixtures("service")
def test_registers_again_after_lost_lease() -> None:
    first = wait_for_lease()
    post(f"{CONTROL}/v1/faults", step="expire-lease below /services/")
    assert wait_for_lease() != first


@pytest.fixture
def service() -> Iterator[None]:
    stop = threading.Event()
    thread = threading.Thread(target=serve, args=(stop,))
    thread.start()
    yield
    stop.set()
    thread.join()


def serve(stop: threading.Event) -> None:
    lease = None
    while not stop.wait(0.5):
        try:
            if lease is None or not renew(lease):
                lease = post(f"{ETCD}/v3/lease/grant", TTL=3)["ID"]
                post(f"{ETCD}/v3/kv/put", key=ENCODED_KEY, lease=lease)
        except OSError as error:
            print(error)
            lease = None


def renew(lease: str) -> bool:
    # The reply for a lost lease has no TTL.
    return "TTL" in post(f"{ETCD}/v3/lease/keepalive", ID=lease).get("result", {})


def wait_for_lease() -> int:
    post(f"{CONTROL}/v1/wait", condition=f"key {KEY} exists", timeout="10s")
    return int(post(f"{ETCD}/v3/kv/range", key=ENCODED_KEY)["kvs"][0]["lease"])


def post(url: str, **body: object) -> Any:
    headers = {"Content-Type": "application/json"}
    request = Request(url, json.dumps(body).encode(), headers)
    try:
        with urlopen(request, timeout=15) as response:
            return json.loads(response.read() or "{}")
    except HTTPError as error:
        raise OSError(f"{url}: {error.read().decode()}") from error
