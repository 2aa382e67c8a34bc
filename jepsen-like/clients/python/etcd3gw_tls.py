"""Writes a key with etcd3gw over TLS, watches it on another member, and prints the value or the error.

Usage: etcd3gw_tls.py CERTIFICATE USER PASSWORD KEY
"""

import sys

from etcd3gw.client import Etcd3Client
from etcd3gw.exceptions import Etcd3Exception

CERTIFICATE, USER, PASSWORD, KEY = sys.argv[1:]


def log_in(host: str) -> Etcd3Client:
    client = Etcd3Client(
        host, protocol="https", ca_cert="ca.crt", cert_cert=f"{CERTIFICATE}.crt", cert_key=f"{CERTIFICATE}.key"
    )
    response = client.post(client.get_url("/auth/authenticate"), json={"name": USER, "password": PASSWORD})
    client.session.headers["Authorization"] = response["token"]
    return client


def main() -> None:
    try:
        writer = log_in("127.0.0.1")
        writer.put(KEY, "value", lease=writer.lease(ttl=600))
        print("watched", log_in("127.0.0.2").watch_once(KEY, timeout=30, start_revision=1)["kv"]["value"])
        print("read", log_in("127.0.0.3").get(KEY))
    except Etcd3Exception as error:
        sys.exit(str(error.detail_text).strip())


main()
