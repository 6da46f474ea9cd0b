"""Five voters with TLS, users, encryption and a backup, behind a proxy, and the faults that happen to them."""

import itertools
import json
import os
import secrets
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import harness

DATABASE, PASSWORD = "bank", "correct horse battery staple"
VOTERS, MEMORY_MIB = 5, 256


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


class Deployment:
    """A slot is an address. A replacement takes the slot of its predecessor, with a new ID."""

    def __init__(self, program, folder, stack):
        self.program, self.folder, self.stack = program, folder, stack
        *self.addresses, self.proxy_address = harness.free_addresses(VOTERS + 1)
        self.nodes, self.numbers, self.lost_segments = {}, itertools.count(1), []
        self.ca, self.backup, self.backup_key = folder / "tls/127.0.0.1/ca.pem", folder / "backup", folder / "backup.key"
        self.environment = {**os.environ, "FERROLITE_SERVERS": ",".join(self.addresses)}
        self.backup_key.write_text(secrets.token_hex(32))
        self.run("certificate", folder / "tls", "--node", "127.0.0.1")
        self.identity = ["--tls-cert", self.ca.with_name("cert.pem"), "--tls-key", self.ca.with_name("key.pem")]

    def form(self, program):
        """Starts the cluster and the proxy. Returns the application's token."""
        for slot in range(VOTERS):
            self.add(slot, program)
        self.environment["FERROLITE_TLS_CA"] = str(self.ca)
        self.run("user", "add", "root", "--admin", *self.identity)
        self.environment |= {"FERROLITE_USER": "root", "FERROLITE_PASSWORD": PASSWORD}
        self.run("user", "add", "app", "--write", DATABASE)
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

    def add(self, slot, program):
        number = next(self.numbers)
        node = harness.Node(program, number, self.folder / f"data{number}", self.addresses[slot], self.folder)
        self.nodes[slot] = self.stack.enter_context(node)
        self.key_of(node).write_text(secrets.token_hex(32))
        self.start(slot)

    def start(self, slot):
        node = self.nodes[slot]
        others = [it for it in self.addresses if it != node.address]
        node.start(*(["--bootstrap"] if node.number == 1 else ["--join", ",".join(others)]), *self.identity, "--tls-ca", self.ca,
                   "--voters", str(VOTERS), "--latency-ms", "50", "--memory-mib", str(MEMORY_MIB), "--log-mib", "16", "--changes-mib", "16",
                   "--encryption-key-file", self.key_of(node),
                   "--backup", self.backup, "--backup-key", self.backup_key, "--backup-delay-ms", "1000", "--keep", "5m")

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
        self.add(slot, self.program)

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
