//! The expressions in the definition of a table.

use turso_parser::ast::{
    AlterTableBody, ColumnConstraint, CreateTableBody, Expr, Stmt, TableConstraint,
};

/// What an expression defines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Check,
    Default,
    Generated,
}

/// Returns the expressions of a new table or an added column, those of table constraints first. Returns `None` for any
/// other statement, and for CREATE TABLE AS.
pub fn exprs(stmt: &mut Stmt) -> Option<impl Iterator<Item = (Role, &mut Expr)>> {
    let (columns, constraints) = match stmt {
        Stmt::CreateTable { body, .. } => match body {
            CreateTableBody::ColumnsAndConstraints {
                columns,
                constraints,
                ..
            } => (columns.as_mut_slice(), constraints.as_mut_slice()),
            CreateTableBody::AsSelect(_) => return None,
        },
        Stmt::AlterTable(alter) => match &mut alter.body {
            AlterTableBody::AddColumn(column) => (std::slice::from_mut(column), Default::default()),
            _ => return None,
        },
        _ => return None,
    };
    let of_table = constraints.iter_mut();
    let of_table = of_table.filter_map(|it| match &mut it.constraint {
        TableConstraint::Check { expr, .. } => Some((Role::Check, &mut **expr)),
        _ => None,
    });
    let of_columns = columns.iter_mut().flat_map(|it| &mut it.constraints);
    let of_columns = of_columns.filter_map(|it| match &mut it.constraint {
        ColumnConstraint::Check { expr, .. } => Some((Role::Check, &mut **expr)),
        ColumnConstraint::Default(expr) => Some((Role::Default, &mut **expr)),
        ColumnConstraint::Generated { expr, .. } => Some((Role::Generated, &mut **expr)),
        _ => None,
    });
    Some(of_table.chain(of_columns))
}
