"""A cluster of three voters and a standby, which the failure checks can pause and kill."""

import http.client
import json
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))
import harness

CLUSTER = Path(__file__).parents[2] / "harness/cluster"
VOTERS, STANDBY = (1, 2, 3), 4
# No transaction ends because it is idle, so only the failure under test can release a lock.
OPTIONS = ["--busy-timeout-ms", "1000", "--max-transaction-mib", "1", "--idle-writer-ms", "600000",
           "--idle-transaction-ms", "600000"]
DEADLINE_SECONDS = 90


def cluster(*words):
    return subprocess.run([CLUSTER, *map(str, words)], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def wait_for(what, condition, interval=0.05):
    return harness.wait_for(what, condition, timeout_s=DEADLINE_SECONDS, interval_s=interval)


class Nodes:
    def __enter__(self):
        cluster("create", 4)
        self.addresses = {node: cluster("address", node) for node in (*VOTERS, STANDBY)}
        self.pids = {}
        try:
            self.start(1, "--bootstrap")
            for node in 2, 3:
                self.start(node, "--join", self.addresses[1])
            wait_for("three voters", lambda: sum(it["suffrage"] == "Voter" for it in self.store(1)["nodes"]) == 3)
            self.start(STANDBY, "--join", self.addresses[1])
            self.leader()
        except BaseException:
            cluster("end")
            raise
        return self

    def __exit__(self, *_):
        cluster("end")

    def start(self, node, *how):
        cluster("start", node, *how, *OPTIONS)
        self.pids[node] = int(cluster("pid", node))

    def kill(self, node):
        cluster("kill", node)

    def pause(self, *nodes):
        harness.pause(*map(self.pids.get, nodes))

    def resume(self, *nodes):
        harness.resume(*map(self.pids.get, nodes))

    def request(self, node, path, body=None):
        """Returns the status and the body of the response."""
        connection = http.client.HTTPConnection(self.addresses[node], timeout=DEADLINE_SECONDS)
        try:
            body = None if body is None else json.dumps(body)
            connection.request("POST" if body else "GET", path, body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    def json(self, node, path, body=None):
        status, text = self.request(node, path, body)
        assert status == 200, f"{path}: {status} {text}"
        return json.loads(text)

    def store(self, node):
        return self.json(node, "/status?key=store")

    def leader(self):
        """Waits until the standby reaches a leader that has a quorum, and returns that leader."""
        wait_for("a leader", lambda: self.request(STANDBY, "/db/query?q=SELECT+1")[0] == 200)
        return int(wait_for("the leader's ID", lambda: self.store(STANDBY)["leader"]["node_id"]))

    def execute(self, database, *statements):
        response = self.json(STANDBY, f"/{database}/db/execute?transaction", statements)
        assert "error" not in json.dumps(response), response

    def column(self, database, query):
        (result,) = self.json(STANDBY, f"/{database}/db/query", [query])["results"]
        assert "error" not in result, result
        return [row[0] for row in result.get("values", [])]

    def hrana(self, node, database, sql, baton=None):
        """Runs a statement in a stream, and returns the next baton."""
        body = {"baton": baton, "requests": [{"type": "execute", "stmt": {"sql": sql}}]}
        response = self.json(node, f"/{database}/v2/pipeline", body)
        assert response["results"][0]["type"] == "ok", response
        return response["baton"]
