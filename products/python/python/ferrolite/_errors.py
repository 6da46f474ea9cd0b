"""The exceptions of the DB-API, which derive from those of sqlite3, and those for the outcomes that only a cluster has."""

from typing import TYPE_CHECKING

from . import _codes as codes

if TYPE_CHECKING:
    import sqlite3 as standard
else:
    from ._standard import module as standard


class Warning(standard.Warning):
    """Required by the DB-API, and never raised."""


class Error(standard.Error):
    """The base class of all errors."""

    sqlite_errorcode: int = codes.SQLITE_ERROR
    sqlite_errorname: str = "SQLITE_ERROR"


class InterfaceError(Error, standard.InterfaceError):
    """The client was used incorrectly."""


class DatabaseError(Error, standard.DatabaseError):
    """The base class of errors that concern the database."""


class InternalError(DatabaseError, standard.InternalError):
    """The node has found an inconsistency in itself."""


class OperationalError(DatabaseError, standard.OperationalError):
    """The statement is invalid or could not run. It had no effect, but earlier statements of its call remain."""


class ProgrammingError(DatabaseError, standard.ProgrammingError):
    """A call is invalid, for example because of its parameters."""


class IntegrityError(DatabaseError, standard.IntegrityError):
    """A constraint was violated."""


class DataError(DatabaseError, standard.DataError):
    """A value is too large."""


class NotSupportedError(DatabaseError, standard.NotSupportedError):
    """Ferrolite lacks this feature of the sqlite3 module."""


class UnavailableError(OperationalError):
    """No leader was reachable in time. The statement had no effect, and can be repeated."""


class TransactionAbortedError(OperationalError):
    """A failover or a lost connection has rolled the transaction back. Call rollback(), and repeat all of it."""


class OutcomeUnknownError(DatabaseError):
    """A write or commit was sent, and no leader could tell its outcome. It may or may not have taken effect.

    This is not an OperationalError, because programs commonly retry those.
    """


class PartlyAppliedError(OutcomeUnknownError):
    """executemany() or executescript() was interrupted by a failover or a lock. Repeating it would apply a part twice."""

    # The number of its statements or transactions that are known to have committed.
    committed: int = 0


class MigrationError(DatabaseError):
    """A migration is invalid, contradicts the database, or has failed."""


class LeaseLostError(DatabaseError):
    """The lease has expired, or has another holder."""


_BY_KIND: dict[str, type[Error]] = {
    "failover": TransactionAbortedError,
    "lease": LeaseLostError,
    "migration": MigrationError,
    "misuse": ProgrammingError,
    "partial": PartlyAppliedError,
    "unavailable": UnavailableError,
    "unknown": OutcomeUnknownError,
}

# Any other primary code is an OperationalError.
_BY_CODE: dict[int, type[Error]] = {
    codes.SQLITE_AUTH: DatabaseError,
    codes.SQLITE_CONSTRAINT: IntegrityError,
    codes.SQLITE_CORRUPT: DatabaseError,
    codes.SQLITE_INTERNAL: InternalError,
    codes.SQLITE_MISMATCH: IntegrityError,
    codes.SQLITE_MISUSE: InterfaceError,
    codes.SQLITE_NOTADB: DatabaseError,
    codes.SQLITE_NOTFOUND: InternalError,
    codes.SQLITE_TOOBIG: DataError,
}

_NAMES: dict[int, str] = {code: name for name, code in vars(codes).items() if name.startswith("SQLITE_")}
# The protocol's code for a database or member that does not exist.
_NO_SUCH_OBJECT = 1002

# The exceptions for failures of connections' own SQL functions, by the text that the node will report for them.
function_failures: dict[str, Error] = {}


def create(kind: str, message: str, code: int) -> Error:
    """Returns the exception for a failure. The kind "server" leaves the choice of the class to the code."""
    if (failure := function_failures.pop(message.partition("(): ")[2], None)) is not None:
        return failure
    if code == _NO_SUCH_OBJECT:
        code = codes.SQLITE_CANTOPEN
    error = (_BY_KIND.get(kind) or _BY_CODE.get(code & 0xFF, OperationalError))(message)
    error.sqlite_errorcode = code
    error.sqlite_errorname = _NAMES.get(code) or _NAMES.get(code & 0xFF, "SQLITE_UNKNOWN")
    return error


def cannot_open(reason: str) -> Error:
    return create("server", f"unable to open database file: {reason}", codes.SQLITE_CANTOPEN)
