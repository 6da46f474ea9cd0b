"""For programs that import sqlite3.dbapi2."""

from . import *
