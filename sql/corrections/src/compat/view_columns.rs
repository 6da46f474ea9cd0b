//! The columns of a view, as OLD and NEW have them in its INSTEAD OF triggers.
//!
//! The engine's own list lacks their affinities, and is incomplete for VALUES and for a view that predates its tables.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_syntax::edits::nesting::unique_names;
use limbo_core::schema::{Schema, View};
use turso_parser::ast::{
    Expr, Name, OneSelect, QualifiedName, ResultColumn, Select, UnaryOperator,
};

use super::expand_views;

/// A column of a view. Its affinity and collation are absent if they cannot be determined.
pub struct ViewColumn {
    pub(crate) name: String,
    pub(crate) affinity: Option<Affinity>,
    pub(crate) collation: Option<String>,
}

/// Returns the columns of a view. `schema` is the visible schema, and `database` qualifies the view.
pub fn of(schema: &Schema, database: &str, view: &View) -> Vec<ViewColumn> {
    let name = build::full_name(database, &view.name);
    derived(schema, name).unwrap_or_else(|| {
        let listed = view.columns.iter().map(|column| ViewColumn {
            name: column.name.clone().unwrap_or_default(),
            affinity: None,
            collation: None,
        });
        listed.collect()
    })
}

/// Returns the position of a column.
pub(crate) fn position(columns: &[ViewColumn], name: &Name) -> Option<usize> {
    let mut columns = columns.iter();
    columns.position(|it| it.name.eq_ignore_ascii_case(name.as_str()))
}

fn derived(schema: &Schema, view: QualifiedName) -> Option<Vec<ViewColumn>> {
    let select = expand_views::query_of_view(schema, view)?;
    let scope = Scope::of(schema);
    let outputs = scope.outputs(&select);
    if outputs.iter().any(|output| output.is_unknown) {
        return None;
    }
    let mut collations = collations(&select, &scope).into_iter();
    let columns = unique_names(&outputs).into_iter().zip(&*outputs);
    let columns = columns.map(|(name, output)| ViewColumn {
        name,
        affinity: output.value.map(|value| value.affinity),
        collation: collations.next().flatten(),
    });
    Some(columns.collect())
}

/// Returns the collations of a query's result columns, which its first arm determines.
fn collations(select: &Select, outer: &Scope<'_>) -> Vec<Option<String>> {
    let OneSelect::Select { columns, .. } = &select.body.select else {
        return Vec::new();
    };
    let scope = Scope::for_first_arm(select, outer);
    let columns = columns.iter().flat_map(|column| match column {
        ResultColumn::Star => scope.starred(None),
        ResultColumn::TableStar(table) => scope.starred(Some(table)),
        ResultColumn::Expr(..) => vec![column.clone()],
    });
    let collations = columns.map(|column| match column {
        ResultColumn::Expr(expr, _) => collation(&expr, &scope),
        _ => None,
    });
    collations.collect()
}

fn collation(expr: &Expr, scope: &Scope<'_>) -> Option<String> {
    match expr {
        Expr::Collate(_, name) => Some(name.as_str().to_owned()),
        Expr::Cast { expr: inner, .. } | Expr::Unary(UnaryOperator::Positive, inner) => {
            collation(inner, scope)
        }
        _ => {
            let origin = scope.column(expr)?.origin()?;
            let column = origin.table.columns().get(origin.column?)?;
            Some(column.collation_opt()?.to_string())
        }
    }
}
