"""The node of this process."""

import os

import ferrolite

PEERS = os.environ.get("PEERS", "127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003").split(",")
URL = f"ferrolite://{','.join(PEERS)}/guestbook"

_node: ferrolite.Node | None = None


def start() -> ferrolite.Node:
    global _node
    number = int(os.environ["NODE"])
    directory = os.path.join(os.environ.get("DATA", "."), f"node{number}")
    _node = ferrolite.Node(number, PEERS[number - 1], directory, peers=PEERS)
    return _node


def node() -> ferrolite.Node | None:
    """Returns None in a management command."""
    return _node
