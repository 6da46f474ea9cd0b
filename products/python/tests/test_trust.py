"""Nodes and clients of a cluster that has a secret."""

import contextlib
import os

import pytest
from support import one, until

import ferrolite


def test_an_invited_node_keeps_its_id_and_clients_need_a_string(tmp_path):
    secret = f"ferrolite-secret-{os.urandom(32).hex()}"
    with ferrolite.Node(address="127.0.0.1:0", directory=tmp_path / "a", secret=secret) as first, contextlib.closing(first.connect()) as db:
        db.executescript("CREATE TABLE t(a); INSERT INTO t VALUES (7)")
        with ferrolite.Node(address="127.0.0.1:0", directory=tmp_path / "b", secret=db.invite()) as second:
            until(lambda: [it.role for it in second.members] == ["voter", "voter"])
            assert first.id == 1 != second.id
        with ferrolite.Node(address=second.address, directory=tmp_path / "b") as again, contextlib.closing(again.connect()) as remote:
            assert (again.id, one(remote, "SELECT a FROM t")) == (second.id, 7)
            with contextlib.closing(ferrolite.connect(f"ferrolite://{first.address}", token=secret)) as client:
                assert one(client, "SELECT a FROM t") == 7
            with pytest.raises(ferrolite.Error, match="requires TLS"):
                ferrolite.connect(f"ferrolite://{first.address}").execute("SELECT 1")


def test_a_network_address_needs_protection(tmp_path):
    with pytest.raises(ferrolite.OperationalError, match="needs a cluster secret"):
        ferrolite.Node(2, "db-2:9001", tmp_path, listen=["0.0.0.0:0"], join=["127.0.0.1:1"])
