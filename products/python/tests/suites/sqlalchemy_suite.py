"""Runs SQLAlchemy's dialect compliance suite, with the requirements that SQLAlchemy states for SQLite.

Arguments: the source distribution, the driver, and optionally names of test classes.
"""

import re
import shutil
import sys
from pathlib import Path

import pytest
from results import save


class Recorder:
    def __init__(self):
        self.outcomes = {}

    def pytest_runtest_logreport(self, report):
        name = re.sub(r"_sqlite\+\w+?(?=::)", "", report.nodeid.partition("::")[2])
        if report.failed:
            self.outcomes[name] = report.longreprtext[-1500:]
        elif report.skipped or report.when == "call":
            self.outcomes[name] = report.outcome

    def pytest_sessionfinish(self):
        save(self.outcomes)


def use_ferrolite():
    from sqlalchemy import event
    from sqlalchemy.dialects import registry
    from sqlalchemy.dialects.sqlite import provision

    # The suite recognizes SQLite by the URL's scheme.
    registry.register("sqlite.ferrolite", "ferrolite.sqlalchemy", "Dialect")
    registry.register("sqlite.aio", "ferrolite.sqlalchemy.aio", "AsyncDialect")

    def attach(url, engine, follower_ident):
        """The suite would attach a file as its second schema."""
        event.listen(engine, "connect", lambda connection, _: connection.execute("ATTACH ':memory:' AS test_schema"))

    provision.post_configure_engine.fns["sqlite"] = attach


source, driver, *classes = sys.argv[1:]
Path("suite").mkdir()
shutil.copy(Path(source, "test", "requirements.py"), "sqlite_requirements.py")
Path("requirements.py").write_text("""
import sqlite_requirements
from sqlalchemy.testing import exclusions
class Requirements(sqlite_requirements.DefaultRequirements):
    # SQLAlchemy lists the drivers that have it.
    dbapi_lastrowid = property(lambda self: exclusions.open())
""")
Path("setup.cfg").write_text("[sqla_testing]\nrequirement_cls=requirements:Requirements\nprofile_file=none\n")
Path("suite/conftest.py").write_text("from sqlalchemy.testing.plugin.pytestplugin import *\n")
Path("suite/test_suite.py").write_text("""
from sqlalchemy.testing.suite import *
# This method lists the drivers too.
ServerSideCursorsTest._is_server_side = lambda self, cursor: cursor.server_side
""")
sys.path.insert(0, "")
if driver in ("ferrolite", "aio"):
    use_ferrolite()
selection = ["-k", " or ".join(classes)] if classes else []
pytest.main(
    ["suite", "-q", "--tb=short", "-p", "no:cacheprovider", f"--dburi=sqlite+{driver}://", *selection], [Recorder()]
)
