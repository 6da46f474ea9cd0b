//! The schema name of VACUUM: its case does not matter, and VACUUM of the temporary schema does nothing.
//!
//! ```sql
//! VACUUM MAIN     -- VACUUM
//! VACUUM temp     -- VACUUM temp INTO NULL, which the engine compiles to an empty program
//! ```
//!
//! The engine accepts only `main` in lowercase.

use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use turso_parser::ast::{Expr, Literal, Stmt};

pub fn rewrite(stmt: &mut Stmt) -> Result {
    let Stmt::Vacuum { name, into } = stmt else {
        return Ok(());
    };
    name.take_if(|name| name.as_str().eq_ignore_ascii_case("main"));
    match name {
        Some(name) if name.as_str().eq_ignore_ascii_case("temp") => {
            *into = Some(Box::new(Expr::Literal(Literal::Null)));
            Ok(())
        }
        Some(name) => refuse(format!("unknown database {name}")),
        None => Ok(()),
    }
}
