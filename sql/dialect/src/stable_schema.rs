//! Makes the rules and the engine compile a statement for the same schema.
//!
//! Outside a transaction, the engine adopts the newest schema after the dialect has parsed a statement, and for each
//! query that a rule prepares. If another session commits a schema change at that time, the program passes for current,
//! although its rewrites belong to the old schema. It might contain the old definition of a view, for example.

use ferrolite_sql_corrections::workarounds::evaluation::safe_plan;
use ferrolite_sql_runtime::context::SessionContext;

/// A statement may take longer to compile than the interval between another session's schema changes.
const MAX_ATTEMPTS: usize = 8;

/// Repeats `compile` until the session's schema has not changed meanwhile.
///
/// If it has changed during every attempt, the statement is marked as outdated, and is
/// [compiled again](super::recompile) when it runs. A write then holds the write lock, which keeps the schema stable.
pub fn with_stable_schema<T>(client: &SessionContext, mut compile: impl FnMut() -> T) -> T {
    let version = || client.connection.current_schema().schema_version;
    let mut attempts = 0;
    loop {
        client.connection.maybe_update_schema();
        let before = version();
        let compiled = safe_plan::with_fallback(&mut compile);
        if version() == before {
            return compiled;
        }
        attempts += 1;
        if attempts == MAX_ATTEMPTS {
            client.recompile_statements();
            return compiled;
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::Arc;

    use limbo_core::MemoryIO;

    use super::*;
    use crate::connections::{connect, open_engine};

    #[test]
    fn a_statement_is_outdated_only_if_the_schema_changes_during_every_attempt() {
        for changes in [0, 1, MAX_ATTEMPTS - 1, MAX_ATTEMPTS] {
            let engine = open_engine(Arc::new(MemoryIO::new()), ":memory:").unwrap();
            let other = connect(&engine).unwrap();
            let client = SessionContext::new(connect(&engine).unwrap(), Arc::default());
            other.execute("CREATE TABLE t(a)").unwrap();
            let mut attempts = 0;
            let statement = with_stable_schema(&client, || {
                attempts += 1;
                if attempts <= changes {
                    let change = format!("CREATE TABLE t{attempts}(a)");
                    other.execute(change).unwrap();
                }
                client.connection.prepare("SELECT a FROM t").unwrap()
            });
            assert_eq!(attempts, MAX_ATTEMPTS.min(changes + 1));
            let program = statement.get_program().prepared();
            let is_current = program.is_compatible_with(&client.connection);
            assert_eq!(is_current, changes < MAX_ATTEMPTS);
        }
    }
}
