"""Installs the package around a library that cargo has built. maturin would build the workspace again, with other features."""

import configparser
import shutil
import sys
import sysconfig
from pathlib import Path

import tomllib

root, site = Path(__file__).resolve().parents[1], Path(sysconfig.get_path("platlib"))
shutil.copytree(root / "python" / "ferrolite", site / "ferrolite", ignore=shutil.ignore_patterns("*.so", "__pycache__"))
(site / "ferrolite" / "_native.abi3.so").symlink_to(sys.argv[1])

metadata = site / "ferrolite-0.dist-info"
metadata.mkdir()
(metadata / "METADATA").write_text("Metadata-Version: 2.1\nName: ferrolite\nVersion: 0\n")
entry_points = configparser.ConfigParser()
entry_points.read_dict(tomllib.loads((root / "pyproject.toml").read_text())["project"]["entry-points"])
with (metadata / "entry_points.txt").open("w") as file:
    entry_points.write(file)
