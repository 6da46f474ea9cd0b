"""SQL functions written in Python."""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping
from types import SimpleNamespace
from typing import Any, NamedTuple, Protocol

from . import _native
from ._codes import SQLITE_TOOBIG
from ._errors import NotSupportedError, OperationalError, create, function_failures
from ._values import plain

ANY_COUNT = -1
_MAX_MESSAGE = 1000

_prints_tracebacks = False


def enable_callback_tracebacks(enable: bool, /) -> None:
    """Sets whether exceptions in SQL functions and trace callbacks are passed to sys.unraisablehook."""
    global _prints_tracebacks
    _prints_tracebacks = enable


def report(error: BaseException, callback: object) -> None:
    """Shows the exception of a callback, if that is enabled."""
    if not _prints_tracebacks:
        return
    if sys.unraisablehook is sys.__unraisablehook__:
        # The default hook accepts only the interpreter's own class of argument.
        sys.excepthook(type(error), error, error.__traceback__)
        return
    fields = {"exc_type": type(error), "exc_value": error, "exc_traceback": error.__traceback__, "err_msg": None}
    argument: Any = SimpleNamespace(object=callback, **fields)
    sys.unraisablehook(argument)


class Accumulator(Protocol):
    """The state of an aggregate function for one group of rows."""

    @property
    def step(self) -> Callable[..., object]: ...
    def finalize(self) -> Any: ...


class Function(NamedTuple):
    """A scalar function for Node(functions=...). narg is its number of arguments, or -1 for any."""

    name: str
    narg: int
    func: Callable[..., Any]
    deterministic: bool = False

    def _native(self) -> _native.Function:
        return define({self.narg: self}).native()


class Aggregate(NamedTuple):
    """An aggregate function for Node(functions=...). Each group gets an instance of aggregate_class."""

    name: str
    n_arg: int
    aggregate_class: Callable[[], Accumulator]

    def _native(self) -> _native.Function:
        return define({self.n_arg: self}).native()


class _Overloads:
    """The functions of one name and kind, which differ in their number of arguments."""

    def __init__(self, by_count: Mapping[int, Any], is_local: bool) -> None:
        self._by_count = by_count
        # Whether the statement's client is a connection of this process.
        self._is_local = is_local

    def find(self, count: int) -> Any:
        found = self._by_count.get(count) or self._by_count.get(ANY_COUNT)
        if found is None:
            raise TypeError("wrong number of arguments")
        return found

    def call(self, *arguments: Any) -> Any:
        function = (self._by_count.get(len(arguments)) or self.find(len(arguments))).func
        try:
            return _result(function(*arguments))
        except BaseException as error:
            raise self.failure("user-defined function raised exception", error, function) from None

    def failure(self, message: str, error: BaseException, callback: object) -> Exception:
        """Returns the exception whose text fails the statement. A local client gets the original as the cause."""
        report(error, callback)
        text = f"{message}: {type(error).__name__}: {error}"[:_MAX_MESSAGE].encode(errors="replace").decode()
        text = text.replace("\0", "")
        if self._is_local:
            is_overflow = isinstance(error, OverflowError)
            failure = (
                create("server", "string or blob too big", SQLITE_TOOBIG) if is_overflow else OperationalError(message)
            )
            failure.__cause__ = error
            function_failures[text] = failure
        return RuntimeError(text)


def _result(value: Any) -> Any:
    try:
        value = value if type(value) is int else plain(value)
    except TypeError:
        raise TypeError(f"a result of type '{type(value).__name__}' is not supported") from None
    if type(value) is int and not -(2**63) <= value < 2**63:
        raise OverflowError("Python int too large to convert to SQLite INTEGER")
    if type(value) is str and not value.isascii():
        # A lone surrogate has no UTF-8.
        value.encode()
    return value


class _Group:
    """Creates the application's accumulator with the first row. As in sqlite3, a group without rows gives NULL."""

    def __init__(self, overloads: _Overloads) -> None:
        self._overloads = overloads
        self._state: Any = None

    def _failure(self, method: str, error: BaseException) -> Exception:
        problem = "raised error" if hasattr(self._state, method) else "not defined"
        return self._overloads.failure(f"user-defined aggregate's '{method}' method {problem}", error, self._class)

    def step(self, *arguments: Any) -> None:
        if self._state is None:
            self._class = self._overloads.find(len(arguments)).aggregate_class
            try:
                self._state = self._class()
            except BaseException as error:
                raise self._failure("__init__", error) from None
        try:
            self._state.step(*arguments)
        except BaseException as error:
            raise self._failure("step", error) from None

    def finalize(self) -> Any:
        try:
            return None if self._state is None else _result(self._state.finalize())
        except BaseException as error:
            raise self._failure("finalize", error) from None


class Definition(NamedTuple):
    """The functions of one name and kind, as the node calls them."""

    name: str
    arity: tuple[int, int | None]
    is_deterministic: bool
    is_aggregate: bool
    callable: Callable[..., Any]

    def native(self) -> _native.Function:
        return _native.Function(*self)

    def declared(self) -> str:
        """Its word in PRAGMA ferrolite_functions."""
        kind = "aggregate" if self.is_aggregate else "deterministic" if self.is_deterministic else "volatile"
        least, most = self.arity
        return f"{self.name.encode().hex()}:{least}:{'' if most is None else most}:{kind}"


def define(by_count: Mapping[int, Function | Aggregate], is_local: bool = False) -> Definition:
    if min(by_count) < ANY_COUNT:
        raise ValueError("the number of arguments must be -1 or more")
    arity = (0, None) if ANY_COUNT in by_count else (min(by_count), max(by_count))
    first, overloads = next(iter(by_count.values())), _Overloads(by_count, is_local)
    if isinstance(first, Aggregate):
        return Definition(folded(first.name), arity, False, True, lambda: _Group(overloads))
    is_deterministic = all(isinstance(it, Function) and it.deterministic for it in by_count.values())
    return Definition(folded(first.name), arity, is_deterministic, False, overloads.call)


def folded(name: str) -> str:
    """As in SQL, only ASCII letters match in another case."""
    return str.encode(name).lower().decode()


class ConnectionFunctions:
    """The functions of one connection."""

    def __init__(self) -> None:
        self.by_name: dict[str, Definition] = {}
        self._overloads: dict[str, dict[int, Function | Aggregate]] = {}

    def set(self, name: str, count: int, function: Function | Aggregate | None) -> Definition | None:
        """Returns the new definition of the name."""
        name = folded(name)
        overloads = {key: it for key, it in self._overloads.get(name, {}).items() if key != count}
        if function is not None:
            overloads[count] = function
        if len({type(it) for it in overloads.values()}) > 1:
            raise NotSupportedError(f"{name}() cannot be both a scalar and an aggregate function")
        if overloads:
            self.by_name[name] = define(overloads, is_local=True)
        else:
            self.by_name.pop(name, None)
        self._overloads[name] = overloads
        return self.by_name.get(name)
