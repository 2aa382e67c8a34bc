"""Writes or watches ConfigMaps through kube-apiserver until it is killed. A burst ends by itself.

Prints `RESOURCE_VERSION NAME VALUE` for each acknowledged write, or for each event after `AFTER_REVISION`.

Usage: kubernetes_load.py write|watch|burst
"""

import http.client
import json
import os
import secrets
import ssl
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

CONFIG_MAPS = "/api/v1/namespaces/load/configmaps"
PAUSE_SECONDS = 0.04
BURST_CLIENTS = 16
BURST_OBJECTS = 150

TLS = ssl.create_default_context(cafile="kubernetes.crt")
TLS.load_cert_chain("admin.crt", "admin.key")

Object = dict[str, Any]


def connect(timeout: float | None) -> http.client.HTTPSConnection:
    return http.client.HTTPSConnection("127.0.0.1", 6443, context=TLS, timeout=timeout)


def report(config_map: Object) -> None:
    metadata = config_map["metadata"]
    print(metadata["resourceVersion"], metadata["name"], config_map["data"]["value"], flush=True)


def store(connection: http.client.HTTPSConnection, method: str, path: str, metadata: Object) -> Object:
    """Writes a new random value, and returns the stored metadata."""
    body = json.dumps({"metadata": metadata, "data": {"value": secrets.token_hex(8)}})
    connection.request(method, path, body, {"Content-Type": "application/json"})
    response = connection.getresponse()
    text = response.read()
    if response.status not in (200, 201):
        raise http.client.HTTPException(text)
    config_map = json.loads(text)
    report(config_map)
    return config_map["metadata"]


def write() -> None:
    """Creates and then updates each object. A failed write may have taken effect, so no name is used again."""
    connection = connect(timeout=10)
    while True:
        name = secrets.token_hex(8)
        try:
            created = store(connection, "POST", CONFIG_MAPS, {"name": name})
            store(connection, "PUT", f"{CONFIG_MAPS}/{name}", created)
        except (OSError, http.client.HTTPException) as error:
            print(error, file=sys.stderr)
            connection.close()
        time.sleep(PAUSE_SECONDS)


def write_share(client: int) -> None:
    connection = connect(timeout=60)
    for number in range(BURST_OBJECTS):
        name = f"object-{client}-{number}"
        created = store(connection, "POST", CONFIG_MAPS, {"name": name, "annotations": {"a": secrets.token_hex(1000)}})
        store(connection, "PUT", f"{CONFIG_MAPS}/{name}", created)


def burst() -> None:
    """Creates and updates objects of 2 KB without pauses. Fails if a write fails."""
    with ThreadPoolExecutor(BURST_CLIENTS) as pool:
        list(pool.map(write_share, range(BURST_CLIENTS)))


def watch() -> None:
    """Resumes after the last event, as an informer does. Fails where an informer would have to list again."""
    version = os.environ.get("AFTER_REVISION", "1")
    while True:
        connection = connect(timeout=None)
        connection.request("GET", f"{CONFIG_MAPS}?watch=true&resourceVersion={version}")
        for line in connection.getresponse():
            event = json.loads(line)
            if event.get("type") in ("ADDED", "MODIFIED"):
                report(event["object"])
                version = event["object"]["metadata"]["resourceVersion"]
            elif event.get("object", event).get("code", 0) >= 500:
                print(event, file=sys.stderr)
            else:
                sys.exit(f"the watch cannot continue: {event}")
        connection.close()
        time.sleep(PAUSE_SECONDS)


{"write": write, "watch": watch, "burst": burst}[sys.argv[1]]()
