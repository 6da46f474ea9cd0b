//! Schema features: what a schema contains that some rule looks for, determined once for each version of it.
//!
//! Each lookup in the engine's schema allocates and hashes a name, and some rules scan all tables. These features spare
//! a statement the rules for objects that its database does not have.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::context::temporary::Schemas;
use ferrolite_sql_runtime::spelling;
use limbo_core::schema::{BTreeTable, Schema, Table};
use turso_parser::ast::{ResolveType, Stmt};

use crate::ast::patterns;
use crate::ast::tables::{has_action, has_deferred_actions, has_rowid};

/// The objects that a schema may contain. Only `false` is conclusive.
#[derive(Debug, Clone, Copy)]
pub struct SchemaFeatures {
    pub views: bool,
    pub virtual_tables: bool,
    /// A trigger, which may be an internal one.
    pub triggers: bool,
    pub without_rowid: bool,
    pub expression_indexes: bool,
    pub partial_indexes: bool,
    /// A PRIMARY KEY or UNIQUE constraint with `ON CONFLICT REPLACE`.
    pub replace_constraints: bool,
    /// A foreign key that refers to its own table.
    pub self_references: bool,
    /// A foreign key with CASCADE, SET NULL or SET DEFAULT.
    pub actions: bool,
    /// Such a foreign key that is deferred.
    pub deferred_actions: bool,
    /// A column whose name is not its [canonical spelling](spelling).
    pub awkward_columns: bool,
}

impl SchemaFeatures {
    pub const UNKNOWN: Self = Self {
        views: true,
        virtual_tables: true,
        triggers: true,
        without_rowid: true,
        expression_indexes: true,
        partial_indexes: true,
        replace_constraints: true,
        self_references: true,
        actions: true,
        deferred_actions: true,
        awkward_columns: true,
    };

    /// Returns the features for a client's statement. They are unknown in a session with temporary objects, and for
    /// DDL, where each statement has another version of the schema.
    pub fn for_statement(session: &SessionContext, schemas: &Schemas, stmt: &Stmt) -> Self {
        if schemas.temporary().is_some() || !patterns::is_dml(stmt) {
            return Self::UNKNOWN;
        }
        *session.features.get(schemas.main_version(), Self::of)
    }

    /// Returns whether REPLACE may resolve a conflict in a statement on the main schema, or in its triggers.
    pub fn may_replace(session: &SessionContext, stmt: &Stmt) -> bool {
        if patterns::target(stmt).is_none() {
            return false;
        }
        let has = session
            .features
            .get(&session.connection.current_schema(), Self::of);
        has.triggers
            || has.replace_constraints
            || patterns::or_conflict(stmt) == Some(ResolveType::Replace)
    }

    fn of(schema: &Schema) -> Self {
        let any_table = |test: &dyn Fn(&BTreeTable) -> bool| {
            let mut tables = schema.tables(MAIN);
            tables.any(|table| matches!(&**table, Table::BTree(table) if test(table)))
        };
        let replace = Some(ResolveType::Replace);
        let mut keys = schema.indexes(MAIN).flat_map(|index| &index.columns);
        Self {
            views: schema.views(MAIN).next().is_some(),
            virtual_tables: ferrolite_sql_runtime::virtual_tables::all(schema)
                .next()
                .is_some(),
            triggers: schema.triggers(MAIN).next().is_some(),
            without_rowid: any_table(&|table| !has_rowid(table)),
            expression_indexes: keys.any(|key| key.expr.is_some()),
            partial_indexes: schema.indexes(MAIN).any(|it| it.where_clause.is_some()),
            replace_constraints: any_table(&|table| table.rowid_alias_conflict_clause == replace)
                || schema
                    .indexes(MAIN)
                    .any(|index| index.on_conflict == replace),
            self_references: any_table(&|table| {
                let mut keys = table.foreign_keys.iter();
                keys.any(|key| key.parent_table.eq_ignore_ascii_case(&table.name))
            }),
            actions: any_table(&|table| table.foreign_keys.iter().any(|it| has_action(it))),
            deferred_actions: has_deferred_actions(schema),
            awkward_columns: any_table(&spelling::has_awkward_column),
        }
    }
}
