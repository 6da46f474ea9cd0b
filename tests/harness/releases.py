"""The programs of earlier releases, built from git."""

import os
import pathlib
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
# A cluster upgrades node by node from this one.
PREVIOUS_RELEASE = "2fdf6a67"


def build_release(release):
    """Builds with the development profile, which compiles much faster than the release profile. Only the program is kept."""
    folder = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "released"
    program, source = folder / f"ferrolite-{release}", folder / release
    if program.exists():
        return str(program)
    archive = subprocess.run(["git", "archive", release], cwd=ROOT, check=False, stdout=subprocess.PIPE)
    if archive.returncode != 0:
        sys.exit(f"cannot build release {release}: git does not have this commit. Run `git fetch --unshallow`, or pass a build with --old")
    source.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "x"], cwd=source, check=True, input=archive.stdout)
    build = ["cargo", "build", "--quiet", "--locked", "-p", "ferrolite", "--bin", "ferrolite", "--target-dir", "target"]
    environment = {**os.environ, "CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_DEBUG": "false"}
    if subprocess.run(build, cwd=source, check=False, env=environment).returncode != 0:
        sys.exit(f"cannot build release {release} in {source}")
    (source / "target" / "debug" / "ferrolite").rename(program)
    shutil.rmtree(source)
    return str(program)
