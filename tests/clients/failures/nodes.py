"""A cluster of three voters and a standby, which the failure checks can pause and kill."""

import http.client
import json
import os
import signal
import subprocess
import time
from pathlib import Path

CLUSTER = Path(__file__).parents[2] / "harness/cluster"
VOTERS, STANDBY = (1, 2, 3), 4
# No transaction ends because it is idle, so only the failure under test can release a lock.
OPTIONS = ["--busy-timeout-ms", "1000", "--max-transaction-mib", "1", "--idle-writer-ms", "600000",
           "--idle-transaction-ms", "600000"]
DEADLINE_SECONDS = 90


def cluster(*words):
    return subprocess.run([CLUSTER, *map(str, words)], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def wait_for(what, condition, interval=0.05):
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + DEADLINE_SECONDS
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {what}")
        time.sleep(interval)
    return result


def is_stopped(pid):
    try:
        # The state follows the parenthesized name.
        return all(stat.read_text().rpartition(") ")[2][0] in "TZ" for stat in Path(f"/proc/{pid}/task").glob("*/stat"))
    except (FileNotFoundError, ProcessLookupError):
        # A thread has just exited.
        return False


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
        """Returns when the nodes have stopped. On a busy machine, their threads keep running for a while after the signal."""
        for node in nodes:
            os.kill(self.pids[node], signal.SIGSTOP)
        wait_for("the nodes to stop", lambda: all(is_stopped(self.pids[node]) for node in nodes), interval=0.002)

    def resume(self, *nodes):
        for node in nodes:
            os.kill(self.pids[node], signal.SIGCONT)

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
