//! The columns that an expression refers to, and their indexes. Names need not be qualified.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::scope::{Origin, ResolvedColumn, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use limbo_core::schema::{Index, IndexColumn, Schema};
use turso_parser::ast::Expr;

/// Resolves a reference to a column of the query's own tables.
pub(super) fn own<'s>(expr: &Expr, scope: &'s Scope<'_>) -> Option<ResolvedColumn<'s>> {
    scope.column(expr).filter(|found| found.depth == 0)
}

/// What the column names in an expression refer to, including those in its subqueries.
#[derive(Default)]
pub(crate) struct References {
    /// A table of the query that contains the expression.
    pub(crate) own: bool,
    /// A table of an enclosing query. NEW and OLD are constants.
    pub(crate) outer: bool,
    /// A result alias of that query, or something that cannot be resolved.
    pub(crate) unknown: bool,
}

impl References {
    pub(crate) fn of(expr: &mut Expr, query: &Scope<'_>) -> Result<Self> {
        let mut found = Self::default();
        visit::all_exprs(expr, query, Mode::NAMES, |expr, scope| {
            if is_column(expr) {
                found.add(expr, scope, query);
            }
        })?;
        Ok(found)
    }

    fn add(&mut self, name: &Expr, scope: &Scope<'_>, query: &Scope<'_>) {
        let Some(ResolvedColumn { source, .. }) = scope.column(name) else {
            let is_inner_alias = matches!(name, Expr::Id(name) | Expr::Name(name)
                if scope.means_alias(name.as_str()) && !query.is_alias(name.as_str()));
            self.unknown |= !is_inner_alias;
            return;
        };
        match query.sources.iter().any(|it| it.contains(source)) {
            true => self.own = true,
            false => self.outer |= !source.is_row && query.has(source),
        }
    }
}

/// Whether a column is the rowid or its alias.
pub(super) fn is_rowid(origin: &Origin) -> bool {
    origin.column.is_none_or(|at| {
        let column = origin.table.columns().get(at);
        column.is_some_and(limbo_core::schema::Column::is_rowid_alias)
    })
}

/// Whether an index has this table column as a key.
pub(super) fn is_key(key: &IndexColumn, origin: &Origin) -> bool {
    key.expr.is_none() && Some(key.pos_in_table) == origin.column
}

/// Returns the indexes on the table of a column.
pub(super) fn indexes<'s>(origin: &Origin, schema: &'s Schema) -> Vec<&'s Index> {
    let indexes = schema.get_indices(MAIN, origin.table.get_name());
    indexes.map(|index| &**index).collect()
}

/// Returns the complete indexes that begin with a column.
pub(super) fn led_by<'s>(origin: &Origin, schema: &'s Schema) -> Vec<&'s Index> {
    let mut indexes = indexes(origin, schema);
    indexes.retain(|index| {
        let first = index.columns.first();
        index.where_clause.is_none() && first.is_some_and(|key| is_key(key, origin))
    });
    indexes
}

/// Whether a column is the rowid, or the first column of a complete index.
pub(super) fn is_indexed(origin: &Origin, schema: &Schema) -> bool {
    is_rowid(origin) || !led_by(origin, schema).is_empty()
}

/// Whether a condition compares an indexed column with something other than the rows of a subquery.
pub(crate) fn may_use_index(term: &Expr, scope: &Scope<'_>) -> bool {
    let is_searched = |expr: &Expr| {
        let origin = own(expr, scope).and_then(|column| column.origin());
        origin.is_some_and(|origin| is_indexed(&origin, scope.schema))
    };
    match term {
        Expr::Binary(left, operator, right) if operator.is_comparison() => {
            is_searched(left) || is_searched(right)
        }
        Expr::IsNull(lhs)
        | Expr::NotNull(lhs)
        | Expr::Between { lhs, .. }
        | Expr::InList { lhs, .. } => is_searched(lhs),
        _ => false,
    }
}
