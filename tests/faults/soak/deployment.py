"""Five voters with TLS, users, encryption and a backup, behind a proxy, and the faults that happen to them."""

import contextlib
import itertools
import json
import os
import secrets
import shutil
import struct
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

import harness

DATABASE, PASSWORD = "bank", "correct horse battery staple"
VOTERS, MEMORY_MIB = 5, 256
# A node that is started without these inherits them.
INHERITED = ["--voters", str(VOTERS), "--latency-ms", "50", "--backup-delay-ms", "1000", "--keep", "5m"]
YEAR_NS = 365 * 86_400 * 10**9


@dataclass
class Usage:
    memory_mib: float
    threads: int
    descriptors: int
    disk_mib: float


def usage(process, directory=None):
    home = Path(f"/proc/{process.pid}")
    resident_kib = int((home / "status").read_text().split("VmRSS:")[1].split()[0])
    # A file may vanish while `du` runs.
    disk_kib = int(subprocess.run(["du", "-sk", directory], check=False, capture_output=True).stdout.split()[0]) if directory else 0
    return Usage(resident_kib / 1024, len(os.listdir(home / "task")), len(os.listdir(home / "fd")), disk_kib / 1024)


def identity_in(directory):
    return ["--tls-cert", directory / "cert.pem", "--tls-key", directory / "key.pem"]


class Deployment:
    """A slot is an address. A replacement takes the slot of its predecessor, with a new ID."""

    def __init__(self, program, folder, stack):
        self.program, self.folder, self.stack = program, folder, stack
        *self.addresses, self.proxy_address = harness.free_addresses(VOTERS + 1)
        self.nodes, self.numbers, self.guests, self.lost_segments = {}, itertools.count(1), itertools.count(1), []
        self.ca, self.backup, self.backup_key = folder / "tls/127.0.0.1/ca.pem", folder / "backup", folder / "backup.key"
        self.environment = {**os.environ, "FERROLITE_SERVERS": ",".join(self.addresses)}
        self.backup_key.write_text(secrets.token_hex(32))
        self.run("certificate", folder / "tls", "--node", "127.0.0.1")
        # The first nodes share this certificate. Each later one has its own.
        self.identity, self.identities = identity_in(self.ca.parent), {}
        self.clock, self.clock_library = folder / "clock", folder / "clock.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", self.clock_library, Path(__file__).with_name("clock.c")], check=True)

    def form(self, program):
        """Starts the cluster and the proxy. Returns the application's token."""
        for slot in range(VOTERS):
            self.add(slot, program, self.identity)
        self.environment["FERROLITE_TLS_CA"] = str(self.ca)
        self.run("user", "add", "root", "--admin", *self.identity)
        self.environment |= {"FERROLITE_USER": "root", "FERROLITE_PASSWORD": PASSWORD}
        self.run("user", "add", "app", "--write", DATABASE, "--write", "jobs")
        self.leader()
        anonymous = {name: value for name, value in self.environment.items() if name not in ("FERROLITE_USER", "FERROLITE_PASSWORD")}
        self.proxy = self.spawn("proxy", "proxy", "--listen", self.proxy_address, environment=anonymous)
        return self.run("user", "token", "app", "--name", "soak").strip()

    def spawn(self, name, *arguments, environment=None):
        with open(self.folder / f"{name}.log", "a") as log:
            process = subprocess.Popen([self.program, *arguments], stdout=subprocess.PIPE, stderr=log, env=environment or self.environment)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def run(self, *arguments):
        ran = subprocess.run([self.program, *arguments], check=False, input=PASSWORD + "\n", capture_output=True, text=True,
                             env=self.environment, timeout=harness.TIMEOUT_S)
        if ran.returncode:
            raise ChildProcessError(f"{arguments}: {ran.stderr}")
        return ran.stdout

    def insist(self, what, *arguments):
        """Repeats a command that a leader change may refuse."""
        harness.wait_for(what, lambda: self.run(*arguments) is not None, interval_s=0.5, ignore=(ChildProcessError,))

    def key_of(self, node):
        return self.folder / f"{node.number}.key"

    def add(self, slot, program, identity=None):
        number = next(self.numbers)
        if not identity:
            self.run("certificate", self.folder / "tls", "--node", f"node{number},127.0.0.1")
        self.identities[slot] = identity or identity_in(self.folder / f"tls/node{number}")
        node = harness.Node(program, number, self.folder / f"data{number}", self.addresses[slot], self.folder)
        self.nodes[slot] = self.stack.enter_context(node)
        self.key_of(node).write_text(secrets.token_hex(32))
        self.start(slot)

    def start(self, slot, inherited=INHERITED, has_backup=True):
        node = self.nodes[slot]
        others = [it for it in self.addresses if it != node.address]
        backup = ["--backup", self.backup, "--backup-key", self.backup_key] * has_backup
        node.start(*(["--bootstrap"] if node.number == 1 else ["--join", ",".join(others)]), *self.identities[slot], "--tls-ca", self.ca,
                   "--memory-mib", str(MEMORY_MIB), "--log-mib", "16", "--changes-mib", "16", "--encryption-key-file", self.key_of(node),
                   *backup, *inherited)

    def expect_refusal(self, reason, start):
        try:
            start()
        except harness.Exited as refusal:
            assert reason in str(refusal), refusal
        else:
            raise AssertionError(f"a node has started, instead of a refusal that names {reason}")

    def stop(self, slot):
        self.nodes[slot].terminate()
        assert self.nodes[slot].wait() == 0, f"node {self.nodes[slot].number} has not stopped in order"

    def leader(self):
        """Waits until all voters follow one leader, and returns its slot."""
        def agreed():
            status = json.loads(self.run("status", "--format", "json"))
            voters = [it for it in status["nodes"] if it["role"] == "voter" and it["follows"]]
            return len(voters) == len(status["nodes"]) == VOTERS and status["leader"]["address"]

        return self.addresses.index(harness.wait_for("five voters", agreed, interval_s=0.5, ignore=(ChildProcessError,)))

    def transfer(self, slot):
        self.insist("a transfer", "cluster", "transfer", str(self.nodes[slot].number))

    def upgrade(self, slot, meanwhile):
        self.stop(slot)
        meanwhile()
        self.nodes[slot].program = self.program
        self.start(slot)

    def kill(self, slots, meanwhile):
        for slot in slots:
            self.nodes[slot].kill()
        meanwhile()
        for slot in slots:
            self.start(slot)

    def pause(self, slots, meanwhile):
        pids = [self.nodes[slot].process.pid for slot in slots]
        harness.pause(*pids)
        meanwhile()
        harness.resume(*pids)

    def replace(self, slot, meanwhile):
        node = self.nodes[slot]

        def is_removed():
            members = json.loads(self.run("cluster", "list", "--format", "json"))
            if node.number not in [it["id"] for it in members]:
                return True
            self.run("cluster", "remove", str(node.number))

        harness.wait_for("a removal", is_removed, interval_s=0.5, ignore=(ChildProcessError,))
        node.wait()
        shutil.rmtree(node.directory)
        meanwhile()
        if self.identities[slot] != self.identity:
            self.expect_refusal("certificate", lambda: self.add(slot, self.program, self.identities[slot]))
            shutil.rmtree(self.nodes[slot].directory)
        self.add(slot, self.program)

    def forget_options(self, slot, lead):
        self.stop(slot)
        self.expect_refusal("--backup", lambda: self.start(slot, [], has_backup=False))
        self.start(slot, [])
        lead()

    def revoke_user(self, slot, meanwhile):
        """A node that was down during the removal of a user refuses the token too."""
        name = f"guest{next(self.guests)}"
        token = json.loads(self.run("user", "add", name, "--read", DATABASE, "--token", "--format", "json"))["token"]

        def status(address):
            curl = ["curl", "-s", "-o", os.devnull, "-w", "%{http_code}", "--noproxy", "*", "--cacert", self.ca, "--oauth2-bearer", token]
            return subprocess.run([*curl, f"https://{address}/{DATABASE}/db/query?q=SELECT+1"], check=False, capture_output=True, text=True).stdout

        for address in self.addresses:
            harness.wait_for("a login", lambda address=address: status(address) == "200")
        self.kill([slot], lambda: (meanwhile(), self.run("user", "remove", name)))
        assert "200" not in [status(it) for it in self.addresses], f"{name} still has access"

    def slow_down_disk(self, slot, meanwhile):
        tracer = subprocess.Popen(["strace", "-f", "-qq", "-o", os.devnull, "-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_enter=1s",
                                   "-p", str(self.nodes[slot].process.pid)])
        with tracer:
            try:
                meanwhile()
                assert tracer.poll() is None, "strace cannot attach to the node"
            finally:
                tracer.terminate()

    @contextlib.contextmanager
    def controlled_clock(self, slot):
        """Restarts a node with `clock.c`. Yields a function that sets the two errors of its clocks."""
        def set_errors(lost_ns=0, date_ns=0):
            with self.clock.open("r+b") as file:
                file.write(struct.pack("qq", lost_ns, date_ns))

        node = self.nodes[slot]
        self.clock.write_bytes(bytes(16))
        self.stop(slot)
        node.environment = {**os.environ, "LD_PRELOAD": str(self.clock_library), "SOAK_CLOCK": str(self.clock)}
        self.start(slot)
        yield set_errors
        node.environment = os.environ
        self.kill([slot], lambda: None)

    def stop_clock(self, slot, lead, meanwhile):
        """Pauses a node as a hypervisor does, so that it cannot tell how much time has passed."""
        def lose_time():
            began = time.monotonic_ns()
            meanwhile()
            set_errors(lost_ns=time.monotonic_ns() - began)

        with self.controlled_clock(slot) as set_errors:
            lead()
            self.pause([slot], lose_time)
            meanwhile()

    def change_date(self, slot, years, lead, meanwhile):
        with self.controlled_clock(slot) as set_errors:
            lead()
            set_errors(date_ns=years * YEAR_NS)
            meanwhile()

    def lose_file(self, slot, choose, meanwhile):
        """The node must recover, or exit and name the remedy. Returns the file's name."""
        node = self.nodes[slot]
        node.kill()
        file = choose(sorted(it for part in ("databases", "log") for it in (node.directory / part).iterdir()))
        file.unlink()
        self.lost_segments += [file] * (file.suffix == ".log")
        try:
            self.start(slot)
        except harness.Exited as refusal:
            assert "cluster remove" in str(refusal), refusal
            self.replace(slot, meanwhile)
        return file.name

    def has_complete_logs(self):
        """`verify` reports a lost segment until the log has moved past it, although the node has fetched its entries again."""
        return not any(log.name <= lost.name for lost in self.lost_segments for log in lost.parent.glob("*.log"))

    def usages(self):
        return [usage(node.process, node.directory) for node in self.nodes.values()] + [usage(self.proxy)]
