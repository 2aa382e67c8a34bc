"""Drives Patroni's etcd client as the main loop of a replica does.

The old release ignores the cancellation of its watch:
https://github.com/patroni/patroni/pull/3426

It lists the members before it logs in, so it needs a cluster without users.
"""

import itertools
import logging
import os
import sys
import time

from etcd import EtcdException
from patroni.dcs import AbstractDCS, get_dcs
from patroni.exceptions import PatroniException

logger = logging.getLogger(__name__)


def connect() -> AbstractDCS:
    endpoints = os.environ.get("ETCD_ENDPOINTS")
    if not endpoints:
        sys.exit("ETCD_ENDPOINTS is not set")
    config = {
        "scope": "database",
        "name": "replica",
        "ttl": 5,
        "loop_wait": 1,
        "retry_timeout": 2,
        "etcd3": {
            "hosts": endpoints.replace("http://", ""),
            "username": os.environ.get("ETCD_USERNAME"),
            "password": os.environ.get("ETCD_PASSWORD"),
        },
    }
    while True:
        try:
            return get_dcs(config)
        except (EtcdException, PatroniException) as error:
            logger.warning("cannot connect: %r", error)
            time.sleep(0.5)


def main() -> None:
    logging.basicConfig()
    store = connect()
    for position in itertools.count():
        try:
            # This reads the cache that the watch fills, and sends no request.
            store.get_cluster()
            store.touch_member({"state": "running", "xlog_location": position})
        except PatroniException as error:
            logger.warning("the round failed: %r", error)
        time.sleep(0.2)


if __name__ == "__main__":
    main()
