"""Builds the benchmark's dqlite server with the dqlite of Debian 13, on Debian 12.

Nothing is installed. apt downloads the packages and verifies their signatures, with package lists and a status file of
its own, and they are unpacked into a directory. The server loads all its libraries from there, including the C library.
"""

import os
import subprocess
import tempfile
from pathlib import Path

RELEASE = "trixie"
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
PACKAGES = ["libdqlite-dev", "libdqlite0", "libc6", "libgcc-s1", "liblz4-1", "libsqlite3-0", "libuv1t64", "libxxhash0"]


def output(*command: str | Path, cwd: Path | None = None, env: dict[str, str] | None = None) -> str:
    """Returns the output of a command, or exits with its error."""
    done = subprocess.run(command, capture_output=True, text=True, check=False, cwd=cwd, env=env)
    if done.returncode != 0:
        raise SystemExit(f"compare: failed: {' '.join(map(str, command))}\n{done.stdout}{done.stderr}")
    return done.stdout


def mirror() -> str:
    """Returns the address of the Debian mirror that this machine uses."""
    addresses = output("apt-get", "indextargets", "--format", "$(REPO_URI)",
                       "Identifier: Packages", "Origin: Debian", "Component: main")
    for address in addresses.split():
        if "security" not in address:
            return address
    raise SystemExit("compare: apt knows no Debian mirror; run apt-get update")


def unpack(root: Path) -> None:
    """Downloads the packages and unpacks them into `root`, which appears only when it is complete."""
    with tempfile.TemporaryDirectory(dir=root.parent) as temporary:
        apt = Path(temporary)
        (apt / "lists" / "partial").mkdir(parents=True)
        (apt / "status").touch()
        (apt / "sources.list").write_text(f"deb [signed-by={KEYRING}] {mirror()} {RELEASE} main\n")
        (apt / "apt.conf").write_text(f"""
            Dir::State "{apt}";
            Dir::State::status "{apt}/status";
            Dir::Cache "{apt}";
            Dir::Etc::sourcelist "{apt}/sources.list";
            Dir::Etc::sourceparts "/dev/null";
            APT::Sandbox::User "root";
            APT::Update::Error-Mode "any";
            Acquire::Languages "none";
            Acquire::Retries "3";
        """)
        env = {**os.environ, "APT_CONFIG": str(apt / "apt.conf")}
        # The machine's hooks act on its own package cache. They are read after APT_CONFIG, and before this file.
        (apt / "hooks.conf").write_text("#clear APT::Update::Post-Invoke;\n#clear APT::Update::Post-Invoke-Success;\n")
        output("apt-get", "-qq", "-c", apt / "hooks.conf", "update", env=env)
        output("apt-get", "-qq", "download", *PACKAGES, cwd=apt, env=env)
        for package in apt.glob("*.deb"):
            output("dpkg-deb", "-x", package, apt / "root")
        (apt / "root").rename(root)


def build(source: str, directory: str) -> str:
    """Compiles `source` into a program in `directory`, and returns its path."""
    root = Path(directory).resolve() / RELEASE
    if not root.exists():
        unpack(root)
    libraries = root / "usr" / "lib" / output("cc", "-print-multiarch").strip()
    loader = next(libraries.glob("ld*.so.*"))
    program = root / "dqlite-server"
    # Unlike RUNPATH, the older RPATH also applies to the libraries that dqlite loads.
    output("cc", "-O2", "-Wall", "-o", program, "-I", root / "usr" / "include", source, libraries / "libdqlite.so",
           f"-Wl,--allow-shlib-undefined,--disable-new-dtags,-rpath={libraries},--dynamic-linker={loader}")
    return str(program)
