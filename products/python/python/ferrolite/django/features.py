"""What differs from Django's SQLite backend, whose features depend on the version of the system's SQLite."""

from django.db.backends.sqlite3 import features


class DatabaseFeatures(features.DatabaseFeatures):
    can_alter_table_drop_column = True
    can_return_columns_from_insert = True
    supports_aggregate_order_by_clause = True
    supports_uuid7_function = True
    # A worker of a parallel test run cannot inherit a node.
    can_clone_databases = False
