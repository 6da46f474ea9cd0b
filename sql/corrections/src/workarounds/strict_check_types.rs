//! CHECK constraints of a STRICT table may compare values of different types.
//!
//! ```sql
//! CREATE TABLE t(a INT CHECK (a <> '')) STRICT
//! CREATE TABLE t(a INT CHECK ((a <> '') COLLATE BINARY)) STRICT
//! ```
//!
//! The engine rejects such a comparison when it creates the table, but does not look inside COLLATE. It then loads the
//! table from the stored text, which is unchanged.

use turso_parser::ast::{ColumnConstraint, CreateTableBody, Expr, Name, Stmt, TableConstraint};

pub fn rewrite(stmt: &mut Stmt) {
    let Stmt::CreateTable {
        body:
            CreateTableBody::ColumnsAndConstraints {
                columns,
                constraints,
                options,
            },
        ..
    } = stmt
    else {
        return;
    };
    if !options.contains_strict() {
        return;
    }
    for own in columns.iter_mut().flat_map(|it| &mut it.constraints) {
        if let ColumnConstraint::Check { expr, .. } = &mut own.constraint {
            wrap(expr);
        }
    }
    for own in constraints {
        if let TableConstraint::Check { expr, .. } = &mut own.constraint {
            wrap(expr);
        }
    }
}

fn wrap(condition: &mut Expr) {
    let inner = Expr::Parenthesized(vec![Box::new(std::mem::take(condition))]);
    *condition = Expr::Collate(Box::new(inner), Name::exact("BINARY".to_owned()));
}
