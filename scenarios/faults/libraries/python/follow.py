"""Follows a prefix with etcd3gw, and lists it again whenever the watch ends.

Its iterator blocks forever after the cancellation of a compacted watch, and after a broken stream.
"""

import logging
import os
import sys
import time
from urllib.parse import urlsplit

from etcd3gw.client import Etcd3Client
from etcd3gw.exceptions import Etcd3Exception
from requests import RequestException

logger = logging.getLogger(__name__)


def follow(client: Etcd3Client) -> None:
    logger.info("listed %r", client.get_prefix("/config/"))
    events, cancel = client.watch_prefix("/config/")
    try:
        for event in events:
            logger.info("received %r", event)
    finally:
        cancel()


def main() -> None:
    logging.basicConfig()
    endpoints = os.environ.get("ETCD_ENDPOINTS")
    if not endpoints:
        sys.exit("ETCD_ENDPOINTS is not set")
    # The client takes only one address.
    host, port = urlsplit(endpoints.split(",")[0]).netloc.rsplit(":", 1)
    client = Etcd3Client(host, int(port), timeout=2)
    while True:
        try:
            follow(client)
        except (Etcd3Exception, RequestException) as error:
            logger.warning("the watch failed: %r", error)
        time.sleep(0.5)


if __name__ == "__main__":
    main()
