"""Runs the nodes of the Compose file and of the Kubernetes manifest with the arguments, names, files and probes that these give them.

`manifests` starts it in namespaces of its own, in which it makes a network with a place for each node.
"""

import os
import pathlib
import re
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request

import yaml

PROGRAM = sys.argv[1]
PACKAGES = pathlib.Path(__file__).resolve().parent.parent
# Longer than anything here takes on a busy machine.
PATIENCE = 120
SECRET = f"ferrolite-secret-{os.urandom(32).hex()}"


class Node:
    """A container: it is started again whenever it ends, until it is stopped for good."""

    def __init__(self, number, arguments, folders, names, folder, variables):
        self.variables = [f"{name}={value}" for name, value in variables.items()]
        self.address = f"10.0.0.{number}"
        self.names = names
        self.place = f"node{number}"
        self.log = folder / f"{self.place}.log"
        for inside, outside in folders.items():
            arguments = [argument.replace(inside, str(outside)) for argument in arguments]
        self.arguments = arguments
        self.stopped = False
        self.process = None

    def start(self):
        run("ip", "netns", "add", self.place)
        run("ip", "link", "add", self.place, "type", "veth", "peer", "name", "eth0", "netns", self.place)
        run("ip", "link", "set", self.place, "master", "bridge", "up")
        run("ip", "-n", self.place, "address", "add", f"{self.address}/24", "dev", "eth0")
        for device in "lo", "eth0":
            run("ip", "-n", self.place, "link", "set", device, "up")
        self.thread = threading.Thread(target=self.keep_running)
        self.thread.start()

    def keep_running(self):
        with open(self.log, "w") as log:
            while not self.stopped:
                self.process = subprocess.Popen(self.command(PROGRAM, *self.arguments), stdout=log, stderr=log)
                self.process.wait()

    def command(self, *words):
        return ["ip", "netns", "exec", self.place, "env", *self.variables, *words]

    def stop(self):
        self.stopped = True
        self.process.terminate()
        self.thread.join()
        run("ip", "netns", "delete", self.place)

    def answers(self, path):
        """Whether a probe that asks for this would be content."""
        try:
            with urllib.request.urlopen(f"http://{self.address}:9001{path}", timeout=3) as answer:
                return 200 <= answer.status < 400
        except (urllib.error.URLError, OSError):
            return False


def run(*words):
    return subprocess.run(words, check=True, capture_output=True, text=True).stdout


def check(what, holds):
    """Prints whether something holds, for which it may take a while."""
    end = time.monotonic() + PATIENCE
    while not (held := holds()) and time.monotonic() < end:
        time.sleep(0.1)
    print("ok" if held else "not ok", "-", what, flush=True)
    return held


def compose(folder):
    services = yaml.safe_load((PACKAGES / "container/compose.yaml").read_text())["services"]
    nodes = []
    for number, (name, service) in enumerate(services.items(), 1):
        (data := folder / name).mkdir()
        nodes.append(Node(number, service["command"], {"/data": data}, [name], folder, dict.fromkeys(service["environment"], SECRET)))
    return nodes, service["healthcheck"]["test"][1:], "/livez", "/readyz"


def kubernetes(folder):
    documents = {}
    for document in yaml.safe_load_all((PACKAGES / "kubernetes/ferrolite.yaml").read_text()):
        documents.setdefault(document["kind"], document)
    spec = documents["StatefulSet"]["spec"]
    container = spec["template"]["spec"]["containers"][0]
    (settings := folder / "settings").mkdir()
    for name, text in documents["ConfigMap"]["data"].items():
        (settings / name).write_text(text)
    nodes = []
    first = spec["ordinals"]["start"]
    for number in range(first, first + spec["replicas"]):
        pod = f"{documents['StatefulSet']['metadata']['name']}-{number}"
        fields = {
            "metadata.name": pod,
            "metadata.namespace": "default",
            "metadata.labels['apps.kubernetes.io/pod-index']": str(number),
        }
        sources = {each["name"]: each["valueFrom"] for each in container["env"]}
        variables = {name: SECRET if "secretKeyRef" in it else fields[it["fieldRef"]["fieldPath"]] for name, it in sources.items()}
        arguments = [re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], word) for word in container["args"]]
        (data := folder / pod).mkdir()
        folders = {"/data": data, "/etc/ferrolite": settings}
        names = [f"{pod}.{spec['serviceName']}", f"{pod}.{spec['serviceName']}.default.svc"]
        nodes.append(Node(number, arguments, folders, names, folder, variables))
    probe = {kind: container[kind]["httpGet"]["path"] for kind in ("livenessProbe", "readinessProbe")}
    status = ["ferrolite", "status", "--servers", f"{nodes[0].names[0]}:9001"]
    return nodes, status, probe["livenessProbe"], probe["readinessProbe"]


def manual(folder):
    """The commands of the security page: the first node generates the secret, and the others get a copy."""
    nodes = []
    for number in 1, 2, 3:
        how = ["--bootstrap"] if number == 1 else ["--join", "db1:9001", "--secret-file", f"{folder}/1/secret"]
        arguments = ["serve", "--address", f"db{number}:9001", "--data-dir", f"{folder}/{number}", *how]
        nodes.append(Node(number, arguments, {}, [f"db{number}"], folder, {}))
    return nodes, ["ferrolite", "status", "--servers", "db1:9001"], "/livez", "/readyz"


def scenario(title, describe):
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        nodes, status, alive, ready = describe(folder)
        hosts = folder / "hosts"
        hosts.write_text("127.0.0.1 localhost\n" + "".join(f"{node.address} {' '.join(node.names)}\n" for node in nodes))
        run("mount", "--bind", str(hosts), "/etc/hosts")
        for node in nodes:
            node.start()
            if not node.variables:
                generated = folder / "1" / "secret"
                check(f"{title}: {node.place} has a secret", lambda file=generated: file.exists() and file.read_text())
                node.variables = [f"FERROLITE_TOKEN={generated.read_text().strip()}"]

        def succeeds(node, *words):
            return subprocess.run(node.command(PROGRAM, *words), capture_output=True).returncode == 0

        def all_vote():
            """A node is a member, and ready, a moment before it votes. Until all three do, none may go."""
            said = subprocess.run(nodes[0].command(PROGRAM, *status[1:]), capture_output=True, text=True)
            voters = [line for line in said.stdout.splitlines() if "| voter " in line]
            return said.returncode == 0 and all(any(f"{node.names[-1]}:9001" in line for line in voters) for node in nodes)

        servers = ["--servers", ",".join(f"{node.names[0]}:9001" for node in nodes)]
        held = [
            check(f"{title}: all nodes are alive", lambda: all(node.answers(alive) for node in nodes)),
            check(f"{title}: all get ready", lambda: all(node.answers(ready) for node in nodes)),
            check(f"{title}: they are one cluster, in which all vote", all_vote),
            check(f"{title}: which takes SQL", lambda: succeeds(nodes[1], "shell", *servers, "app", "CREATE TABLE IF NOT EXISTS t(x)")),
            check(f"{title}: but not from a stranger", lambda: not nodes[1].answers("/app/db/query?q=SELECT+1")),
        ]
        nodes[0].stop()
        held += [
            check(f"{title}: without the first, SQL goes on", lambda: succeeds(nodes[1], "shell", *servers, "app", "INSERT INTO t VALUES (1)")),
            check(f"{title}: and the others are ready", lambda: all(node.answers(ready) for node in nodes[1:])),
        ]
        for node in nodes[1:]:
            node.stop()
        if not all(held):
            for node in nodes:
                print(f"--- {node.place}: {' '.join(node.arguments)}\n{node.log.read_text()[-1500:]}")
        run("umount", "/etc/hosts")


# `ip netns` keeps what it makes there, and nobody else shall see it.
run("mount", "-t", "tmpfs", "tmpfs", "/run")
run("ip", "link", "add", "bridge", "type", "bridge")
run("ip", "address", "add", "10.0.0.254/24", "dev", "bridge")
for device in "lo", "bridge":
    run("ip", "link", "set", device, "up")
scenario("Compose", compose)
scenario("Kubernetes", kubernetes)
scenario("Manual", manual)
