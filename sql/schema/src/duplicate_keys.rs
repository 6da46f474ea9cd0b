//! Keys on the same columns: they share one index, which has the conflict clause of whichever key declares one.
//!
//! ```sql
//! CREATE TABLE t(k UNIQUE PRIMARY KEY ON CONFLICT ROLLBACK)
//! ```
//!
//! The engine keeps the first key, and discards the others together with their clauses. The clause is added to the table
//! that the engine has built; the text remains as written.

use limbo_core::schema::BTreeTable;
use turso_parser::ast::{
    ColumnConstraint, CreateTableBody, ResolveType, SortedColumn, TableConstraint,
};

use super::table_syntax::{key_column, parts};

/// A key that declares a conflict clause.
struct Key {
    columns: Vec<String>,
    is_primary: bool,
    clause: ResolveType,
}

/// Gives each index of a table the conflict clause that `body` declares for its columns.
pub fn merge_clauses(table: &mut BTreeTable, body: &CreateTableBody) {
    // The rowid has no index.
    let has_alias = table.get_rowid_alias_column().is_some();
    for key in keys(body).iter().filter(|it| !(it.is_primary && has_alias)) {
        for kept in &mut table.unique_sets {
            let mut pairs = kept.columns.iter().zip(&key.columns);
            if kept.columns.len() == key.columns.len()
                && pairs.all(|(kept, name)| kept.name.eq_ignore_ascii_case(name))
            {
                kept.conflict_clause.get_or_insert(key.clause);
            }
        }
    }
}

fn keys(body: &CreateTableBody) -> Vec<Key> {
    let (columns, constraints) = parts(body);
    let of_columns = columns.iter().flat_map(|column| {
        column.constraints.iter().filter_map(|own| {
            let (is_primary, clause) = match own.constraint {
                ColumnConstraint::PrimaryKey {
                    conflict_clause, ..
                } => (true, conflict_clause?),
                ColumnConstraint::Unique(conflict_clause) => (false, conflict_clause?),
                _ => return None,
            };
            Some(Key {
                columns: vec![column.col_name.as_str().to_owned()],
                is_primary,
                clause,
            })
        })
    });
    let of_table = constraints.iter().filter_map(|own| match &own.constraint {
        TableConstraint::PrimaryKey {
            columns,
            conflict_clause,
            ..
        }
        | TableConstraint::Unique {
            columns,
            conflict_clause,
        } => Some(Key {
            clause: (*conflict_clause)?,
            columns: columns.iter().map(name).collect::<Option<_>>()?,
            is_primary: matches!(own.constraint, TableConstraint::PrimaryKey { .. }),
        }),
        _ => None,
    });
    of_columns.chain(of_table).collect()
}

fn name(term: &SortedColumn) -> Option<String> {
    key_column(&term.expr).map(Into::into)
}
