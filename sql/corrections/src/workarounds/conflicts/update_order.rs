//! An UPDATE that reads the whole table changes the rows in rowid order.
//!
//! ```sql
//! UPDATE OR IGNORE t SET a = 0
//! UPDATE OR IGNORE t NOT INDEXED SET a = 0
//! ```
//!
//! The order decides which rows conflict, and which of them IGNORE and REPLACE keep. The engine scans any index that
//! has the columns which the statement reads. It is told to use none, unless the condition may allow a search.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::scope::{Scope, is_rowid};
use ferrolite_sql_syntax::ast::tables::has_rowid;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use limbo_core::schema::{BTreeTable, Schema};
use turso_parser::ast::{Expr, Indexed, Stmt, Update};

pub(crate) fn rewrite(stmt: &mut Stmt, schema: &Schema) -> Result {
    let Stmt::Update(Update {
        tbl_name,
        indexed: indexed @ None,
        from: None,
        where_clause,
        ..
    }) = stmt
    else {
        return Ok(());
    };
    let name = tbl_name.name.as_str();
    if schema.get_indices(MAIN, name).next().is_none() {
        return Ok(());
    }
    let Some(table) = schema
        .get_btree_table(MAIN, name)
        .filter(|it| has_rowid(it))
    else {
        return Ok(());
    };
    let mut search = Search {
        table: &table,
        is_possible: false,
    };
    if let Some(condition) = where_clause {
        let mut indexes = schema.get_indices(MAIN, name);
        search.is_possible = indexes.any(|index| {
            index.where_clause.is_some() || index.columns.iter().any(|it| it.expr.is_some())
        });
        visit::expr(condition, &Scope::of(schema), &mut search)?;
    }
    if !search.is_possible {
        *indexed = Some(Indexed::NotIndexed);
    }
    Ok(())
}

/// Looks for the name of the rowid, or of the first column of an index.
struct Search<'t> {
    table: &'t BTreeTable,
    is_possible: bool,
}

impl Visitor for Search<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if self.is_possible {
            return Ok(Descend::No);
        }
        if let Expr::Id(name) | Expr::Qualified(_, name) | Expr::DoublyQualified(_, _, name) = expr
        {
            self.is_possible = match self.table.get_column(name.as_str()) {
                None => is_rowid(name.as_str()),
                Some((_, column)) if column.is_rowid_alias() => true,
                Some((position, _)) => {
                    let indexes = scope.schema.get_indices(MAIN, &self.table.name);
                    let mut first = indexes.filter_map(|index| index.columns.first());
                    first.any(|column| column.pos_in_table == position)
                }
            };
        }
        Ok(Descend::Yes)
    }
}
