//! Constant index keys: a word in double quotes that names no column is a string, even as a whole key of an index.
//!
//! ```sql
//! CREATE INDEX i ON t("missing")
//! CREATE INDEX i ON t(+"missing")
//! ```
//!
//! The word is stored [in single quotes](super::double_quoted_strings), which would make a whole key the name of a column
//! again. The `+` makes it an expression.

use ferrolite_sql_syntax::ast::scope::Scope;
use turso_parser::ast::{Expr, QualifiedName, Stmt, UnaryOperator};

pub fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) {
    let Stmt::CreateIndex {
        idx_name,
        tbl_name,
        columns,
        ..
    } = stmt
    else {
        return;
    };
    let mut table = Scope::within(outer);
    table.add_target(&QualifiedName {
        name: tbl_name.clone(),
        ..idx_name.clone()
    });
    for key in columns {
        as_expression(&mut key.expr, &table);
    }
}

fn as_expression(key: &mut Expr, table: &Scope<'_>) {
    match key {
        Expr::Collate(inner, _) => as_expression(inner, table),
        Expr::Parenthesized(list) => list.iter_mut().for_each(|it| as_expression(it, table)),
        Expr::Id(name) | Expr::Name(name)
            if name.quoted_with('"') && table.lacks(name.as_str()) =>
        {
            let word = std::mem::take(key);
            *key = Expr::Unary(UnaryOperator::Positive, Box::new(word));
        }
        _ => {}
    }
}
