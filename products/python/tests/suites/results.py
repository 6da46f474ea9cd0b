"""Records the outcome of each test for compare.py."""

import json
import os
import unittest
from pathlib import Path


def save(outcomes):
    Path(os.environ["SUITE_RESULTS"]).write_text(json.dumps(outcomes))


class Recorder(unittest.TextTestResult):
    def startTestRun(self):
        super().startTestRun()
        self.outcomes = {}

    def addSuccess(self, test):
        super().addSuccess(test)
        self.outcomes[test.id()] = "passed"

    def stopTestRun(self):
        super().stopTestRun()
        for test, report in [*((test, "skipped") for test, _ in self.skipped), *self.failures, *self.errors]:
            # A subtest fails its whole test.
            self.outcomes[getattr(test, "test_case", test).id()] = report[-1500:]
        for test in self.unexpectedSuccesses:
            self.outcomes[test.id()] = "skipped"
        save(self.outcomes)
