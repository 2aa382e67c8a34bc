"""Joins a tooz group, and leaves the membership to tooz's heartbeat.

The heartbeat replaces an expired lease, but does not join the group again.
"""

import logging
import os
import sys
import threading
import time
from urllib.parse import urlsplit

from etcd3gw.exceptions import Etcd3Exception
from tooz import ToozError, coordination

logger = logging.getLogger(__name__)


def join(address: str) -> None:
    url = f"etcd3+http://{address}?timeout=2&membership_timeout=3"
    coordinator = coordination.get_coordinator(url, b"worker")
    coordinator.start(start_heart=True)
    while True:
        try:
            coordinator.join_group_create(b"workers")
        except coordination.MemberAlreadyExist:
            # An earlier attempt was applied, and only its answer was lost.
            return
        except ToozError as error:
            logger.warning("cannot join: %r", error)
            # Until the next heartbeat, the lease may be one that has expired.
            time.sleep(0.5)
        else:
            return


def main() -> None:
    logging.basicConfig()
    endpoints = os.environ.get("ETCD_ENDPOINTS")
    if not endpoints:
        sys.exit("ETCD_ENDPOINTS is not set")
    # The driver takes only one address.
    address = urlsplit(endpoints.split(",")[0]).netloc
    while True:
        try:
            join(address)
            break
        except (Etcd3Exception, ToozError) as error:
            logger.warning("cannot start: %r", error)
            time.sleep(0.5)
    threading.Event().wait()


if __name__ == "__main__":
    main()
