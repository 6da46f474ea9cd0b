//! The affinity and collation of a view's columns, which OLD and NEW have in its INSTEAD OF triggers.

use limbo_core::schema::{Schema, View};
use limbo_core::vdbe::affinity::Affinity;
use turso_parser::ast::{Expr, Name, OneSelect, QualifiedName, ResultColumn, UnaryOperator};

use super::expand_views;
use crate::ast::scope::Scope;

/// How a column converts and compares its values.
#[derive(Debug, Clone, Default)]
pub(crate) struct ColumnType {
    pub(crate) affinity: Option<Affinity>,
    pub(crate) collation: Option<String>,
}

/// Returns the types of a view's columns. `schema` is the visible schema, and `database` qualifies the view. A column
/// whose type cannot be determined has none.
pub(crate) fn types(schema: &Schema, database: &str, view: &View) -> Vec<ColumnType> {
    let name = QualifiedName::fullname(
        Name::exact(database.to_owned()),
        Name::exact(view.name.clone()),
    );
    let found = known_types(schema, name).filter(|types| types.len() == view.columns.len());
    found.unwrap_or_else(|| vec![ColumnType::default(); view.columns.len()])
}

fn known_types(schema: &Schema, view: QualifiedName) -> Option<Vec<ColumnType>> {
    let select = expand_views::query_of_view(schema, view)?;
    let outer = Scope::of(schema);
    let mut defined = Scope::within(&outer);
    if let Some(with) = &select.with {
        defined.define(with);
    }
    let OneSelect::Select { columns, from, .. } = &select.body.select else {
        return None;
    };
    let mut scope = Scope::within(&defined);
    if let Some(from) = from {
        scope.add_from(from);
    }
    let columns = columns.iter().flat_map(|column| match column {
        ResultColumn::Star => scope.starred(None),
        ResultColumn::TableStar(table) => scope.starred(Some(table)),
        ResultColumn::Expr(..) => vec![column.clone()],
    });
    columns
        .map(|column| match column {
            ResultColumn::Expr(expr, _) => Some(type_of(&expr, &scope)),
            _ => None,
        })
        .collect()
}

fn type_of(expr: &Expr, scope: &Scope<'_>) -> ColumnType {
    match expr {
        Expr::Collate(inner, name) => ColumnType {
            collation: Some(name.as_str().to_owned()),
            ..type_of(inner, scope)
        },
        Expr::Cast { expr, type_name } => ColumnType {
            affinity: type_name.as_ref().map(|it| Affinity::affinity(&it.name)),
            ..type_of(expr, scope)
        },
        Expr::Unary(UnaryOperator::Positive, inner) => ColumnType {
            affinity: None,
            ..type_of(inner, scope)
        },
        _ => {
            let Some(origin) = scope.column(expr).and_then(|column| column.origin()) else {
                return ColumnType::default();
            };
            let column = origin.column.and_then(|at| origin.table.columns().get(at));
            ColumnType {
                affinity: Some(column.map_or(Affinity::Integer, |it| it.affinity())),
                collation: column.and_then(|it| Some(it.collation_opt()?.to_string())),
            }
        }
    }
}
