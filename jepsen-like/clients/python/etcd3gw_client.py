"""etcd3gw, unmodified, against the JSON gateway of one member; `tests/python.rs` runs it.

Usage: etcd3gw_client.py HOST PORT
"""

import sys
import threading
import time

import etcd3gw

HOST, PORT = sys.argv[1], int(sys.argv[2])


def client():
    return etcd3gw.client(host=HOST, port=PORT, timeout=10)


def keys():
    c = client()
    assert c.api_path == "/v3/", c.api_path
    assert c.put("a", "1") and c.put("b/1", "2") and c.put("b/2", "3")
    assert c.get("a") == [b"1"] and c.get("none") == []
    [(value, meta)] = c.get("a", metadata=True)
    assert (value, meta["key"], meta["version"]) == (b"1", b"a", "1"), meta
    assert [value for value, _ in c.get_prefix("b/", sort_order="descend", sort_target="key")] == [b"3", b"2"]
    assert len(c.get_all()) == 3
    assert c.create("new", "x") and not c.create("new", "y")
    assert c.replace("a", "1", "5") and not c.replace("a", "1", "6")
    assert c.delete("a") and not c.delete("a")
    assert c.delete_prefix("b/")
    assert c.status()["version"] and len(c.members()) == 1
    return "keys"


def watches():
    c = client()
    events, cancel = c.watch("w")
    c.put("w", "1")
    c.put("w", "2")
    c.delete("w")
    assert [next(events)["kv"].get("value") for _ in range(3)] == [b"1", b"2", None]
    cancel()
    next_revision = int(c.status()["header"]["revision"]) + 1
    timer = threading.Timer(0.2, lambda: client().put("p/1", "x"))
    timer.start()
    event = c.watch_once("p/1", timeout=30, start_revision=next_revision)
    assert event["kv"]["value"] == b"x", event
    return "watches"


def leases_and_locks():
    c = client()
    lease = c.lease(ttl=60)
    c.put("l", "1", lease=lease)
    assert lease.keys() == [b"l"] and 0 < lease.ttl() <= 60
    assert lease.refresh() == 60
    assert lease.revoke() and c.get("l") == []
    lock = c.lock("lock", ttl=60)
    assert lock.acquire() and lock.is_acquired() and not c.lock("lock", ttl=60).acquire()
    assert lock.release() and not lock.is_acquired()
    return "leases and locks"


def users():
    c = client()

    def call(path, **request):
        return c.post(c.get_url(path), json=request)

    call("/auth/user/add", name="root", password="secret")
    call("/auth/user/grant", user="root", role="root")
    call("/auth/enable")
    try:
        c.get("a")
        raise AssertionError("a read without a token succeeded")
    except etcd3gw.exceptions.Etcd3Exception as error:
        assert "user name is empty" in str(error.detail_text), error.detail_text
    c.session.headers["Authorization"] = call("/auth/authenticate", name="root", password="secret")["token"]
    assert c.put("a", "1") and c.get("a") == [b"1"]
    call("/auth/disable")
    return "users"


def main():
    for step in [keys, watches, leases_and_locks, users]:
        begin = time.monotonic()
        print(f"{step()}: {time.monotonic() - begin:.1f} s", flush=True)


main()
