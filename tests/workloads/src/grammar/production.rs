//! The productions of the grammar. Their names let tests check coverage, and let measurements report which ones
//! succeed.

use std::str::FromStr;

macro_rules! productions {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A production of the grammar.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum Production {
            $($(#[$doc])* $name,)*
        }

        impl Production {
            /// All productions.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];
        }

        /// Parses the name of a variant.
        impl FromStr for Production {
            type Err = String;

            fn from_str(name: &str) -> Result<Self, String> {
                match name {
                    $(stringify!($name) => Ok(Self::$name),)*
                    _ => Err(format!("the grammar has no production {name}")),
                }
            }
        }
    };
}

productions! {
    /// `CREATE TABLE`.
    CreateTable,
    /// `INTEGER PRIMARY KEY AUTOINCREMENT`.
    Autoincrement,
    /// `WITHOUT ROWID`.
    WithoutRowid,
    /// `NOT NULL`.
    NotNull,
    /// `UNIQUE` in a table's definition.
    Unique,
    /// `CHECK`.
    Check,
    /// `DEFAULT`.
    Default,
    /// `REFERENCES`.
    ForeignKey,
    /// A foreign key column whose parent key has a different type.
    OtherTypeKey,
    /// `DEFERRABLE INITIALLY DEFERRED`.
    Deferred,
    /// `DROP TABLE`.
    DropTable,
    /// `ALTER TABLE … ADD COLUMN`.
    AddColumn,
    /// `ALTER TABLE … DROP COLUMN`.
    DropColumn,
    /// `ALTER TABLE … RENAME COLUMN`.
    RenameColumn,
    /// `ALTER TABLE … RENAME TO`.
    RenameTable,
    /// `CREATE INDEX`.
    CreateIndex,
    /// `CREATE UNIQUE INDEX`.
    UniqueIndex,
    /// An index with a `WHERE`.
    PartialIndex,
    /// An index on an expression.
    ExpressionIndex,
    /// `DROP INDEX`.
    DropIndex,
    /// `REINDEX`.
    Reindex,
    /// `ANALYZE`.
    Analyze,
    /// `CREATE TRIGGER`.
    CreateTrigger,
    /// A trigger that may raise an error.
    Raise,
    /// A trigger that reinserts the key to which a deleted row referred.
    PutsBack,
    /// `DROP TRIGGER`.
    DropTrigger,
    /// `CREATE VIEW`.
    CreateView,
    /// `DROP VIEW`.
    DropView,
    /// `INSERT` of a row.
    Insert,
    /// `INSERT` of several rows.
    InsertRows,
    /// `INSERT … DEFAULT VALUES`.
    InsertDefaults,
    /// `INSERT … SELECT`.
    InsertSelect,
    /// `OR REPLACE` and the other conflict clauses.
    OrConflict,
    /// `ON CONFLICT DO UPDATE`.
    UpsertUpdate,
    /// `ON CONFLICT DO NOTHING`.
    UpsertNothing,
    /// `RETURNING`.
    Returning,
    /// `UPDATE`.
    Update,
    /// `DELETE`.
    Delete,
    /// `DELETE` of all rows.
    DeleteAll,
    /// A multi-row write that fails at one of the rows.
    HalfDone,
    /// A query that fails.
    FailingQuery,
    /// `SELECT` from one table.
    Select,
    /// `SELECT` by key.
    SelectKey,
    /// A join.
    Join,
    /// A `LEFT JOIN`.
    LeftJoin,
    /// A subquery in an expression.
    Subquery,
    /// `EXISTS`.
    Exists,
    /// An aggregate over all rows.
    Aggregate,
    /// `GROUP BY`.
    GroupBy,
    /// `HAVING`.
    Having,
    /// `DISTINCT`.
    Distinct,
    /// `ORDER BY` and `LIMIT`.
    Limit,
    /// `UNION` and the other compound operators.
    Compound,
    /// `WITH`.
    CommonTable,
    /// `WITH RECURSIVE`.
    Recursive,
    /// A window function.
    Window,
    /// A query on a derived table.
    Derived,
    /// `CREATE VIEW` with all columns, also over views.
    WideView,
    /// A bare column next to `max()` or `min()`.
    BareColumn,
    /// Double-quoted words.
    Quoted,
    /// A query of a view.
    SelectView,
    /// A query of the schema.
    SelectSchema,
    /// `random()` or `randomblob()`, which makes the result nondeterministic.
    Random,
    /// `zeroblob()`.
    Zeroblob,
    /// A parameter that is larger than a page.
    BigValue,
    /// `BEGIN` … `COMMIT`.
    Transaction,
    /// `BEGIN IMMEDIATE`.
    Immediate,
    /// A transaction that ends with `ROLLBACK`.
    Rollback,
    /// `SAVEPOINT`.
    Savepoint,
    /// `RELEASE`.
    Release,
    /// `ROLLBACK TO`.
    RollbackTo,
    /// A savepoint within a savepoint.
    NestedSavepoint,
    /// A transaction that changes hundreds of pages.
    LargeTransaction,
    /// `VACUUM`.
    Vacuum,
    /// `PRAGMA integrity_check` or `quick_check`.
    IntegrityCheck,
    /// `PRAGMA user_version = …`.
    SetUserVersion,
    /// `PRAGMA foreign_keys = …`.
    ForeignKeysSetting,
    /// A pragma that returns information.
    TellingPragma,
    /// A temporary table, view or trigger.
    Temporary,
    /// A temporary object with the name of a permanent one.
    HiddenName,
    /// A table with a generated column.
    GeneratedColumn,
    /// A view with `INSTEAD OF` triggers.
    InsteadOf,
    /// A compound as a value, or in `EXISTS` or `IN`.
    CompoundSubquery,
    /// A compound in `FROM`, in a view or in `WITH`.
    CompoundTable,
    /// `IN (SELECT …)`.
    InQuery,
    /// A comparison of row values.
    RowValue,
    /// `SET (a, b) = …`.
    RowAssignment,
    /// `ROWS`, `RANGE` or `GROUPS` in a window.
    WindowFrame,
    /// `FILTER (WHERE …)`.
    Filter,
    /// An aggregate of an enclosing query in a subquery.
    CorrelatedAggregate,
    /// A comparison of values of different types.
    Affinity,
    /// A JSON function.
    Json,
    /// A `RIGHT JOIN`.
    RightJoin,
    /// A `FULL JOIN`.
    FullJoin,
    /// `UPDATE … FROM`.
    UpdateFrom,
    /// `changes()` after a write.
    Changes,
    /// All rows of a table after a change.
    Contents,
    /// A join with `ORDER BY` and `LIMIT`.
    JoinWithLimit,
    /// `min` or `max` inside an expression.
    NestedMinMax,
    /// The rows after a key, by a row value or by `OR`.
    KeysetPaging,
    /// A row value with `=` or `IN` on the columns of an index.
    RowValueLookup,
    /// `IN` on one column of an index, and a condition on another.
    ListAndCondition,
    /// `NOT IN (SELECT …)` on an indexed column.
    NotInQuery,
    /// `LIKE` or `GLOB` with a constant prefix.
    PrefixPattern,
    /// `IS NOT NULL` on an indexed column.
    NotNullRange,
    /// An `ORDER BY` that no index satisfies completely.
    PartialOrder,
    /// A compound with `ORDER BY` and `LIMIT`.
    CompoundWithLimit,
    /// A condition with a constant part.
    ConstantCondition,
    /// A join whose speed depends on the order of its tables.
    PlainJoin,
    /// A subquery that can use an index for each outer row.
    CorrelatedQuery,
    /// A query of one indexed table.
    SimpleLookup,
    /// `UPDATE … FROM` on indexed tables.
    JoinedUpdate,
    /// `REPLACE` of a row that has children.
    ReplaceParent,
    /// An indexed query in `FROM`, `WITH` or `IN`.
    InSubquery,
    /// An indexed query in a view.
    InView,
    /// An indexed query in `INSERT`, `UPDATE` or `DELETE`.
    InWrite,
    /// An indexed statement in a trigger body.
    InTrigger,
    /// A write that finds its rows through an index.
    DirectWrite,
}
