//! DROP … IF EXISTS does nothing if the database of the object does not exist.
//!
//! ```sql
//! DROP INDEX IF EXISTS device.by_name     -- DROP INDEX IF EXISTS main.sqlite_absent
//! ```
//!
//! The engine reports the unknown database. The replacement has a name that no object can have.

use turso_parser::ast::{Name, QualifiedName, Stmt};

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
        && !["main", "temp"]
            .iter()
            .any(|it| database.as_str().eq_ignore_ascii_case(it))
    {
        let [database, name] = ["main", "sqlite_absent"].map(|it| Name::exact(it.to_owned()));
        *stmt = Stmt::DropIndex {
            if_exists: true,
            idx_name: QualifiedName::fullname(database, name),
        };
    }
}
