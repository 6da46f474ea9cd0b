"""Runs CPython's test_sqlite3 on the module that the first argument names."""

import importlib
import pkgutil
import shutil
import sys
import unittest
from pathlib import Path

from results import Recorder
from test.support import os_helper


def remove(path):
    """Ferrolite's database is a directory."""
    shutil.rmtree(path, ignore_errors=True)
    unlink(path)


module, *parts = sys.argv[1:]
if module == "ferrolite":
    import ferrolite

    unlink, os_helper.unlink = os_helper.unlink, remove
    ferrolite.install()

package = importlib.import_module("test.test_sqlite3")
# test_cli is about the standard library's shell.
names = parts or [
    it.name for it in pkgutil.iter_modules([Path(package.__file__).parent]) if it.name.startswith("test_")
]
tests = unittest.defaultTestLoader.loadTestsFromNames([f"{package.__name__}.{it}" for it in names if it != "test_cli"])
unittest.TextTestRunner(resultclass=Recorder).run(tests)
