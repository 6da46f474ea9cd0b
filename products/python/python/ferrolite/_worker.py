"""A thread that runs blocking calls for asyncio, and stops them when their task is cancelled."""

from __future__ import annotations

import asyncio
import contextlib
import queue
import threading
import weakref
from collections.abc import Callable
from typing import Any, TypeVar

from ._native import Cancellation

_T = TypeVar("_T")
_Job = Callable[[], None]

# How long a cancelled commit or rollback may continue. Other tasks may have written in its transaction.
_GRACE_SECONDS = 1.0


class Worker:
    """Runs one call at a time, in order. Its thread ends when the object is collected or stopped."""

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[_Job | None] = queue.SimpleQueue()
        self._turn = asyncio.Lock()
        self._thread = threading.Thread(target=_work, args=(self._jobs,), name="ferrolite-aio", daemon=True)
        self._thread.start()
        self._stop = weakref.finalize(self, self._jobs.put, None)

    @property
    def is_running(self) -> bool:
        """It is False after stop(), and in a child of fork()."""
        return self._stop.alive and self._thread.is_alive()

    def stop(self) -> None:
        """Ends the thread after the calls that it has."""
        self._stop()

    def post(self, function: Callable[[], _T]) -> asyncio.Future[_T]:
        """Queues a call that cannot be cancelled."""
        loop = asyncio.get_running_loop()
        future: asyncio.Future[_T] = loop.create_future()
        # A caller that is cancelled does not read the outcome.
        future.add_done_callback(asyncio.Future.exception)

        def job() -> None:
            settle: Callable[[Any], None] = future.set_result
            outcome: Any
            try:
                outcome = function()
            except StopIteration as error:
                settle, outcome = future.set_exception, RuntimeError(f"a callback raised {error!r}")
            except BaseException as error:
                settle, outcome = future.set_exception, error
            # The loop may be closed by now.
            with contextlib.suppress(RuntimeError):
                loop.call_soon_threadsafe(settle, outcome)

        self._jobs.put(job)
        return future

    def post_last(self, function: Callable[[], None]) -> None:
        """Queues a call without waiting for it, and stops. It needs no event loop."""
        self._jobs.put(function)
        self.stop()

    async def run(
        self, function: Callable[[], _T], undo: Callable[[list[_T]], None] | None = None, *, finishes: bool = False
    ) -> _T:
        """Runs a call. If the task is cancelled, the call is interrupted, and undo runs before any other call.

        undo receives the result, if the call has returned one. A call that finishes gets some time for that first.
        """
        results: list[_T] = []
        cancellation = Cancellation()
        async with self._turn:
            try:
                await asyncio.shield(self.post(lambda: results.append(cancellation.run(function))))
            except asyncio.CancelledError:
                if finishes:
                    asyncio.get_running_loop().call_later(_GRACE_SECONDS, cancellation.cancel)
                else:
                    cancellation.cancel()
                if self.is_running:
                    # The caller then sees the final state. Another cancellation only ends this wait.
                    await asyncio.wait([self.post(lambda: undo and undo(results))])
                raise
        return results[0]


def _work(jobs: queue.SimpleQueue[_Job | None]) -> None:
    while (job := jobs.get()) is not None:
        job()
        # The job refers to the connection, and thereby to the worker.
        del job
