"""Ports, node processes, waits and counted checks, for all tests and benchmarks that are not written in Rust."""

import contextlib
import os
import re
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path

TIMEOUT_S = 120.0
# Benchmarks measure the time until a node is ready, so this bounds their error.
SHORT_INTERVAL_S = 0.002
_reserved = []


class Exited(Exception):
    """A node has exited instead of serving."""


def free_addresses(count):
    """Reserves loopback addresses until this process exits.

    Each socket is bound but not listening. Its port is not assigned again, yet a server with SO_REUSEADDR can bind it."""
    sockets = [socket.socket() for _ in range(count)]
    for it in sockets:
        it.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        it.bind(("127.0.0.1", 0))
    _reserved.extend(sockets)
    return [f"127.0.0.1:{it.getsockname()[1]}" for it in sockets]


def eventually(condition, timeout_s=TIMEOUT_S, interval_s=0.05, ignore=()):
    """Returns the first true result of `condition`, or None after the timeout. The exceptions in `ignore` count as false."""
    deadline = time.monotonic() + timeout_s
    while True:
        with contextlib.suppress(*ignore):
            if result := condition():
                return result
        if time.monotonic() > deadline:
            return None
        time.sleep(interval_s)


def wait_for(what, condition, **options):
    """Like `eventually`, but raises TimeoutError."""
    if result := eventually(condition, **options):
        return result
    raise TimeoutError(f"timed out waiting for {what}")


def pause(*pids):
    """Returns when the processes have stopped. On a busy machine, their threads keep running for a while after the signal."""
    def have_stopped():
        threads = (stat for pid in pids for stat in Path(f"/proc/{pid}/task").glob("*/stat"))
        # The state follows the parenthesized name.
        return all(stat.read_text().rpartition(") ")[2][0] in "TZ" for stat in threads)

    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    wait_for("the processes to stop", have_stopped, timeout_s=90, interval_s=SHORT_INTERVAL_S, ignore=(FileNotFoundError, ProcessLookupError))


def resume(*pids):
    for pid in pids:
        os.kill(pid, signal.SIGCONT)


class Node:
    """A server process, with the address and the data directory that outlive it. A `with` statement kills it at its end.

    `program` is a path, or a list that begins with a wrapper such as `prlimit`. The output goes to NUMBER.out and NUMBER.log
    in the directory `logs`. Without one, the node logs only errors, to standard error."""

    ready_timeout_s = TIMEOUT_S

    def __init__(self, program, number, directory, address=None, logs=None, environment=None):
        self.program, self.number, self.directory = program, number, directory
        self.address = address or free_addresses(1)[0]
        self.environment = environment or os.environ
        self.process = None
        self._scratch = None if logs else tempfile.TemporaryDirectory()
        self.out = Path(logs or self._scratch.name, f"{number}.out")
        self.log = logs and Path(logs, f"{number}.log")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()
        if self._scratch:
            self._scratch.cleanup()

    def command(self, *options):
        program = self.program if isinstance(self.program, list) else [self.program]
        return [*program, "serve", "--id", str(self.number), "--address", self.address, "--data-dir", self.directory, *options]

    def spawn(self, *options):
        """Starts the process without waiting for it."""
        environment = self.environment if self.log else {"FERROLITE_LOG": "error", **self.environment}
        with self.out.open("wb") as out, self.log.open("ab") if self.log else contextlib.nullcontext() as log:
            self.process = subprocess.Popen(self.command(*options), stdin=subprocess.DEVNULL, stdout=out, stderr=log, env=environment)

    def start(self, *options):
        self.spawn(*options)
        self.ready()

    def status(self):
        """The exit status, or None while the process runs."""
        return self.process.poll()

    def ready(self, is_member=True):
        """Waits for the `ready` line. A node that waits to be added to a cluster only has to listen."""
        def is_ready():
            if (status := self.status()) is not None:
                raise Exited(f"node {self.number} exited with status {status}\n{self.logged()[-2000:]}")
            if is_member:
                return re.match(r"ready\b.*\n", self.out.read_text())
            with socket.create_connection(self.address.rsplit(":", 1)):
                return True

        wait_for(f"node {self.number} on {self.address}", is_ready, timeout_s=self.ready_timeout_s, interval_s=SHORT_INTERVAL_S, ignore=(ConnectionError,))

    def logged(self):
        return self.log.read_text(errors="replace") if self.log and self.log.exists() else ""

    def terminate(self):
        self.process.terminate()

    def wait(self, timeout_s=TIMEOUT_S):
        return self.process.wait(timeout_s)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def resident_mib(self):
        return int(re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())[1]) / 1024

    def waits(self):
        """The voluntary context switches of all threads so far."""
        threads = Path(f"/proc/{self.process.pid}/task").glob("*/status")
        return sum(int(re.search(r"\nvoluntary_ctxt_switches:\s*(\d+)", it.read_text())[1]) for it in threads)


class Checks:
    """Prints and counts checks, in the form that CI reads."""

    passed = failed = 0

    def true(self, what, holds, why=""):
        self.passed += bool(holds)
        self.failed += not holds
        print(f"ok - {what}" if holds else f"not ok - {what}: {why}".removesuffix(": "), flush=True)

    def equal(self, what, found, expected):
        self.true(what, found == expected, f"found {found!r:.600}, expected {expected!r:.600}")

    def finish(self):
        """Prints the totals, and returns the exit status. A run without checks has failed."""
        print(f"{self.passed} passed, {self.failed} failed", flush=True)
        return int(self.failed > 0 or self.passed == 0)
