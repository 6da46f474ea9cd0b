import contextlib
import tempfile

import pytest
from support import Cluster, Proxy

import ferrolite

collect_ignore = ["suites"]


@pytest.fixture
def db():
    with contextlib.closing(ferrolite.connect(":memory:")) as connection:
        yield connection


@pytest.fixture
def node(tmp_path):
    with ferrolite.Node(1, "127.0.0.1:0", tmp_path / "node") as node:
        yield node


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path) as cluster:
        yield cluster


@pytest.fixture
def proxy():
    # The path of a socket must be short.
    with tempfile.TemporaryDirectory() as directory, Proxy(directory) as proxy:
        yield proxy
