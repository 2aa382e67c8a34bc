"""Two Patroni nodes compete for the leader key through the JSON gateway, over TLS and with a user.

Usage: patroni_leader.py CERTIFICATE USER PASSWORD
"""

import sys
import time

from patroni.dcs import AbstractDCS, get_dcs

CERTIFICATE, USER, PASSWORD = sys.argv[1:]


def node(name: str) -> AbstractDCS:
    etcd = {
        "host": "127.0.0.1:2379",
        "protocol": "https",
        "cacert": "ca.crt",
        "cert": f"{CERTIFICATE}.crt",
        "key": f"{CERTIFICATE}.key",
        "username": USER,
        "password": PASSWORD,
    }
    return get_dcs({"name": name, "namespace": "/app", "scope": "db", "ttl": 600, "retry_timeout": 60, "etcd3": etcd})


def wait_for_leader(observer: AbstractDCS, name: str | None) -> None:
    """Patroni reads the cluster from a cache that a watch updates."""
    while getattr(observer.get_cluster().leader, "name", None) != name:
        time.sleep(0.1)


def main() -> None:
    first, second = node("first"), node("second")
    wait_for_leader(second, None)
    print("first acquires:", bool(first.attempt_to_acquire_leader()))
    wait_for_leader(second, "first")
    print("second acquires:", bool(second.attempt_to_acquire_leader()))
    wait_for_leader(first, "first")
    print("first renews:", first.update_leader(first.get_cluster(), None))
    print("first resigns:", first.delete_leader(first.get_cluster().leader))
    wait_for_leader(second, None)
    print("second acquires:", bool(second.attempt_to_acquire_leader()))


main()
