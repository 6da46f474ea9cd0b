"""When a whole transaction may be repeated."""

from __future__ import annotations

import time

from ._codes import SQLITE_BUSY
from ._errors import OperationalError, TransactionAbortedError, UnavailableError

_FIRST_PAUSE = 0.005
_LONGEST_PAUSE = 0.25
_CONCURRENT_ATTEMPTS = 3


class Retries:
    """Limits the retries of one transaction. The time counts from its first failure."""

    def __init__(self, timeout: float, is_concurrent: bool) -> None:
        self._is_concurrent = is_concurrent
        self._failures = 0
        self._timeout = timeout
        self._deadline: float | None = None
        self._pause = _FIRST_PAUSE

    @property
    def mode(self) -> str:
        """The BEGIN of the next attempt. No setting of the connection makes EXCLUSIVE concurrent."""
        if self._failures >= _CONCURRENT_ATTEMPTS:
            return "EXCLUSIVE"
        return "CONCURRENT" if self._is_concurrent else "IMMEDIATE"

    def pause_after(self, error: BaseException | None) -> float | None:
        """Returns the seconds to wait before the next attempt, or None if there must be none."""
        self._failures += 1
        is_busy = isinstance(error, OperationalError) and error.sqlite_errorcode & 0xFF == SQLITE_BUSY
        if not is_busy and not isinstance(error, (TransactionAbortedError, UnavailableError)):
            return None
        if self._deadline is None:
            self._deadline = time.monotonic() + self._timeout
        if time.monotonic() >= self._deadline:
            return None
        self._pause = min(2 * self._pause, _LONGEST_PAUSE)
        return self._pause
