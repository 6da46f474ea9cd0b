"""Makes this package the sqlite3 module of a program."""

from __future__ import annotations

import functools
import importlib
import os
import sys
from collections.abc import Mapping
from typing import Any

from ._settings import Access, File, is_url, parse_url

# The URL for each absolute path.
_urls: dict[str, str] = {}


def install(paths: Mapping[File, str] | None = None) -> None:
    """Makes `import sqlite3` give this package. Call it before importing the libraries that should use it.

    paths maps file names to the URLs of databases in a cluster, which connect() then opens instead.
    """
    for path, url in (paths or {}).items():
        if not is_url(url):
            raise ValueError(f"expected a URL that begins with ferrolite:// for {os.fspath(path)!r}")
        parse_url(url, Access())
    _urls.update({os.path.realpath(os.fsdecode(path)): url for path, url in (paths or {}).items()})
    package: Any = sys.modules[__package__ or ""]
    try:
        package.dump = sys.modules["sqlite3.dump"] = standard_dump()
    except ImportError:
        pass
    sys.modules["sqlite3.dbapi2"] = importlib.import_module(".dbapi2", __package__)
    sys.modules["sqlite3"] = package


@functools.cache
def standard_dump() -> Any:
    """Returns the standard library's sqlite3.dump, also if the name sqlite3 means this package."""
    from importlib import machinery, util

    package = machinery.PathFinder.find_spec("sqlite3")
    spec = package and machinery.PathFinder.find_spec("sqlite3.dump", package.submodule_search_locations)
    if spec is None or spec.loader is None:
        raise ModuleNotFoundError("this Python has no sqlite3.dump")
    module = util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def url_for(path: str) -> str | None:
    return _urls.get(os.path.realpath(path)) if _urls else None
