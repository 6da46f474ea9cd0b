//! DROP … IF EXISTS does nothing if the database of the object does not exist.
//!
//! ```sql
//! DROP INDEX IF EXISTS device.by_name     -- DROP INDEX IF EXISTS main.sqlite_absent
//! ```
//!
//! The engine reports the unknown database. The replacement has a name that no object can have.

use ferrolite_sql_syntax::ast::patterns::is_one_of;
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::Stmt;

/// Attached databases have been resolved already.
pub fn rewrite(stmt: &mut Stmt) {
    if let Stmt::DropTable {
        if_exists: true,
        tbl_name: name,
    }
    | Stmt::DropIndex {
        if_exists: true,
        idx_name: name,
    }
    | Stmt::DropView {
        if_exists: true,
        view_name: name,
    }
    | Stmt::DropTrigger {
        if_exists: true,
        trigger_name: name,
    } = stmt
        && let Some(database) = &name.namespace
        && !is_one_of(database.as_str(), &["main", "temp"])
    {
        *stmt = Stmt::DropIndex {
            if_exists: true,
            idx_name: build::full_name("main", "sqlite_absent"),
        };
    }
}
