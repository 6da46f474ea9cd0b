"""Servers that speak S3, by others, and a way to them that can be closed."""

import datetime
import hashlib
import hmac
import http.client
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
import threading
import urllib.parse

sys.path.append(os.path.abspath(f"{__file__}/../../../harness"))
import harness

ROOT = os.path.abspath(os.path.join(__file__, "../../../.."))
CACHE = os.path.abspath(os.environ.get("FERROLITE_CACHE") or os.path.join(ROOT, "target", "clients"))
MOTO = "moto[server]==5.2.7"
SEAWEEDFS = "seaweedfs=4.18"
PATIENCE = 60
KEY, SECRET = "test", "a/secret+of=the tests"
KEYS = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_EC2_METADATA_DISABLED": "true"}


class Unavailable(Exception):
    """A server cannot be had here."""


def until(what, look):
    return harness.wait_for(what, look, timeout_s=PATIENCE)


def install(name, what, program, *ways):
    """The path of a program below a folder of its own, which is filled once, by the first way that works."""
    place = os.path.join(CACHE, name)
    done = os.path.join(place, what)
    if not os.path.exists(done):
        print(f"installing {what}", flush=True)
        shutil.rmtree(place, ignore_errors=True)
        os.makedirs(CACHE, exist_ok=True)
        for command in ways:
            command = [word.replace("PLACE", place) for word in command]
            if not shutil.which(command[0]):
                raise Unavailable(f"{what} cannot be installed without {command[0]}")
            made = subprocess.run(command, capture_output=True, text=True)
            if made.returncode:
                raise Unavailable(f"{made.stdout}{made.stderr}{what} cannot be installed")
        open(done, "w").close()
    return os.path.join(place, program)


def free_ports(count):
    return [int(address.split(":")[1]) for address in harness.free_addresses(count)]


class Store:
    """A server with the bucket `backups`. Nodes come in by a door that can be closed."""

    # The file with the certificates to believe, if it speaks TLS.
    trusted = None

    def __init__(self, work):
        self.inside = self.start(work)
        self.open = threading.Event()
        self.open.set()
        self.streams = set()
        self.door = socket.create_server(("127.0.0.1", 0), backlog=64)
        self.port = self.door.getsockname()[1]
        threading.Thread(target=self.admit, daemon=True).start()

        def made():
            try:
                self.make()
                return True
            except (OSError, http.client.HTTPException):
                return False
        until("the bucket", made)

    def make(self):
        self.ask("PUT", "")

    def admit(self):
        while True:
            stream, _ = self.door.accept()
            if not self.open.is_set():
                stream.close()
                continue
            inner = socket.create_connection(("127.0.0.1", self.inside))
            self.streams |= {stream, inner}
            for source, to in ((stream, inner), (inner, stream)):
                threading.Thread(target=self.carry, args=(source, to), daemon=True).start()

    def carry(self, source, to):
        try:
            while data := source.recv(1 << 16):
                to.sendall(data)
        except OSError:
            pass
        for stream in (source, to):
            try:
                stream.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def leave(self):
        """Nobody gets there any more."""
        self.open.clear()
        for stream in list(self.streams):
            try:
                stream.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass
        self.streams.clear()

    def come_back(self):
        self.open.set()

    def ask(self, method, key, query=None, data=b"", more=None):
        """What the server answers to a signed request about an object, or about the bucket."""
        host, path = f"127.0.0.1:{self.inside}", urllib.parse.quote(f"/backups{key and '/' + key}")
        query = "&".join(f"{name}={urllib.parse.quote(value, safe='')}" for name, value in sorted((query or {}).items()))
        now = datetime.datetime.now(datetime.timezone.utc).strftime("%Y%m%dT%H%M%SZ")
        body = hashlib.sha256(data).hexdigest()
        headers = dict(sorted({"host": host, "x-amz-content-sha256": body, "x-amz-date": now, **(more or {})}.items()))
        said = "".join(f"{name}:{value}\n" for name, value in headers.items())
        scope = f"{now[:8]}/us-east-1/s3/aws4_request"
        asked = hashlib.sha256("\n".join([method, path, query, said, ";".join(headers), body]).encode()).hexdigest()
        sign = f"AWS4{SECRET}".encode()
        for word in (*scope.split("/"), "\n".join(["AWS4-HMAC-SHA256", now, scope, asked])):
            sign = hmac.digest(sign, word.encode(), "sha256")
        headers["authorization"] = f"AWS4-HMAC-SHA256 Credential={KEY}/{scope}, SignedHeaders={';'.join(headers)}, Signature={sign.hex()}"
        if self.trusted:
            connection = http.client.HTTPSConnection(host, timeout=PATIENCE, context=ssl.create_default_context(cafile=self.trusted))
        else:
            connection = http.client.HTTPConnection(host, timeout=PATIENCE)
        try:
            connection.request(method, f"{path}?{query}", data, headers)
            answer = connection.getresponse()
            read = answer.read()
            if answer.status >= 300:
                raise OSError(f"{method} {path}: {answer.status} {read[:300]}")
            return read
        finally:
            connection.close()

    def objects(self):
        names, after = [], ""
        while True:
            page = self.ask("GET", "", {"list-type": "2", "start-after": after}).decode()
            names += re.findall(r"<Key>(.*?)</Key>", page)
            if "<IsTruncated>true<" not in page:
                return names
            after = names[-1]

    def url(self):
        scheme, ca = ("https", f"&ca={self.trusted}") if self.trusted else ("http", "")
        return f"s3://backups/shop?endpoint={scheme}://127.0.0.1:{self.port}&region=us-east-1{ca}"

    def end(self):
        self.server.kill()
        self.server.wait()


class Moto(Store):
    """Amazon's S3 as Python's testers have it. It believes every signature. The bucket locks its objects for a day."""

    LOCK = (b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
            b"<Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>")

    def make(self):
        self.ask("PUT", "", more={"x-amz-bucket-object-lock-enabled": "true"})
        self.ask("PUT", "", {"object-lock": ""}, self.LOCK)

    def start(self, work):
        python = install("moto", MOTO, "bin/python", [sys.executable, "-m", "venv", "PLACE"],
                         ["PLACE/bin/python", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile", MOTO])
        log = open(os.path.join(work, "store.log"), "w+")
        self.server = subprocess.Popen([python, "-m", "moto.server", "-H", "127.0.0.1", "-p", "0"], stdout=log, stderr=subprocess.STDOUT)

        def port():
            log.seek(0)
            return re.search(r"http://127\.0\.0\.1:(\d+)", log.read())
        return int(until("the S3 server", port)[1])


class SeaweedFS(Store):
    """A store that people run, with TLS by a certificate of its own. It checks signatures."""

    def __init__(self, work, program):
        self.program = program
        super().__init__(work)

    def start(self, work):
        weed = os.environ.get("SEAWEEDFS") or shutil.which("weed") or install(
            "seaweedfs", SEAWEEDFS, "bin/weed",
            ["micromamba", "create", "--yes", "--quiet", "--prefix", "PLACE", "--channel", "conda-forge", SEAWEEDFS])
        place = os.path.join(work, "store")
        subprocess.run([self.program, "certificate", place, "--node", "127.0.0.1"], check=True, stdout=subprocess.DEVNULL)
        certificates = os.path.join(place, "127.0.0.1")
        self.trusted = os.path.join(certificates, "ca.pem")
        settings = os.path.join(place, "s3.json")
        with open(settings, "w") as file:
            json.dump({"identities": [{"name": "backup", "credentials": [{"accessKey": KEY, "secretKey": SECRET}], "actions": ["Admin"]}]}, file)
        names = ["master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port", "s3.port.grpc", "s3.port.https"]
        ports = dict(zip(names, free_ports(len(names))))
        # It has these by fixed names, and leaves them behind.
        self.sockets = [f"/tmp/seaweedfs-{name.split('.')[0]}-grpc-{port}.sock" for name, port in ports.items() if name.endswith(".grpc")]
        log = open(os.path.join(work, "store.log"), "w+")
        self.server = subprocess.Popen(
            [weed, "server", f"-dir={place}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3", f"-s3.config={settings}", "-s3.port.iceberg=0",
             f"-s3.cert.file={certificates}/cert.pem", f"-s3.key.file={certificates}/key.pem", "-master.telemetry=false",
             "-master.volumeSizeLimitMB=256", "-volume.max=40", f"-filer.localSocket={place}/filer.sock", f"-s3.localSocket={place}/s3.sock",
             *(f"-{name}={port}" for name, port in ports.items())],
            # It writes logs into the directory for temporary files.
            stdout=log, stderr=subprocess.STDOUT, env={**os.environ, "TMPDIR": place})
        return ports["s3.port.https"]

    def end(self):
        super().end()
        for name in filter(os.path.exists, self.sockets):
            os.remove(name)
