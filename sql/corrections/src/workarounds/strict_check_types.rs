//! CHECK constraints of a STRICT table may compare values of different types.
//!
//! ```sql
//! CREATE TABLE t(a INT CHECK (a <> '')) STRICT
//! CREATE TABLE t(a INT CHECK ((a <> '') COLLATE BINARY)) STRICT
//! ```
//!
//! The engine rejects such a comparison when it creates the table, but does not look inside COLLATE. It then loads the
//! table from the stored text, which is unchanged.

use ferrolite_sql_syntax::ast::definitions::{self, Role};
use turso_parser::ast::{CreateTableBody, Expr, Name, Stmt};

pub fn rewrite(stmt: &mut Stmt) {
    let Stmt::CreateTable { body, .. } = stmt else {
        return;
    };
    if matches!(body, CreateTableBody::ColumnsAndConstraints { options, .. } if options.contains_strict())
    {
        let exprs = definitions::exprs(stmt).into_iter().flatten();
        for (_, condition) in exprs.filter(|(role, _)| *role == Role::Check) {
            wrap(condition);
        }
    }
}

fn wrap(condition: &mut Expr) {
    let inner = Expr::Parenthesized(vec![Box::new(std::mem::take(condition))]);
    *condition = Expr::Collate(Box::new(inner), Name::exact("BINARY".to_owned()));
}
