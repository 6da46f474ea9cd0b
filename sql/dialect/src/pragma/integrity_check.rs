//! `integrity_check` and `quick_check` of one table, one database or all databases.
//!
//! The engine always checks all tables of one database, including the stand-in tables of views, which have no pages. The
//! table-valued functions make its program skip the tables that are not wanted, and combine the reports on the main and
//! the temporary database and on their virtual tables. The PRAGMAs use those functions unless the engine's check is the
//! right one.

use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::table_of;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use ferrolite_sql_corrections::compat::instead_of_triggers::is_stand_in;
use ferrolite_sql_functions::{guard_functions, refuse};
use ferrolite_sql_runtime::context::attached::has_relation;
use ferrolite_sql_runtime::context::{self, temporary};
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_text::literal;
use limbo_core::schema::BTreeTable;
use limbo_core::{Connection, Value};

use super::{Pragma, check_reports, names, virtual_tables};

/// The number of problems that are reported by default.
const MAX_PROBLEMS: usize = 100;

const SCHEMA_TABLE: &str = "sqlite_schema";

pub(super) fn is_check(name: &str) -> bool {
    matches!(name, "integrity_check" | "quick_check")
}

/// Returns the query that replaces a PRAGMA, if it is a check that the engine cannot run by itself.
pub fn select(pragma: &Pragma<'_>, has_temporary: bool, connection: &Connection) -> Option<String> {
    let name = pragma.name.to_ascii_lowercase();
    let about = pragma.plain_value();
    let is_limit =
        |about: &str| about.bytes().all(|it| it.is_ascii_digit()) && !about.starts_with('0');
    let has_virtual = || {
        connection.maybe_update_schema();
        ferrolite_sql_runtime::virtual_tables::exist(connection)
    };
    // In a transaction, the engine's own statement would end it by failing.
    let is_plain = || connection.get_auto_commit() && !has_temporary && !has_virtual();
    if !is_check(&name) || is_plain() && about.as_deref().is_none_or(is_limit) {
        return None;
    }
    let mut arguments = literal::text(&about.unwrap_or_default());
    if let Some(schema) = pragma.schema {
        arguments = format!("{arguments}, {}", literal::text(schema));
    }
    Some(format!("SELECT {name} FROM pragma_{name}({arguments})"))
}

/// Runs a check. `about` is empty, the maximum number of problems, or the name of a table.
pub(super) fn run(
    connection: &Arc<Connection>,
    name: &str,
    about: &str,
    schema: Option<&str>,
) -> Result<Vec<Vec<Value>>> {
    let limit = limit(about);
    let check = |database, table| {
        let limit = limit.unwrap_or(MAX_PROBLEMS);
        let mut found = problems(connection, name, database, table, limit)?;
        found.extend(virtual_tables::check(connection, database, table)?);
        Result::Ok(found)
    };
    let own = context::current().and_then(|client| client.temporary.schema());
    let mut found = match (limit, schema) {
        (Some(_), Some(database)) => check(database, None)?,
        (Some(_), None) if own.is_none() => check("main", None)?,
        (Some(_), None) => [check("main", None)?, check("temp", None)?].concat(),
        (None, _) => {
            let is = |names: [&str; 2]| names.iter().any(|it| it.eq_ignore_ascii_case(about));
            let is_temporary_schema = names::is_temporary_schema(about);
            let is_temporary =
                is_temporary_schema || own.is_some_and(|own| temporary::defines(&own, about));
            let database = schema.unwrap_or(if is_temporary { "temp" } else { "main" });
            let exists = if database.eq_ignore_ascii_case("temp") {
                is_temporary
            } else {
                has_relation(&connection.current_schema(), about)
            };
            if is([SCHEMA_TABLE, "sqlite_master"]) || exists && is_temporary_schema {
                check(database, Some(SCHEMA_TABLE))?
            } else if exists {
                check(database, Some(about))?
            } else {
                let schema = schema.map(|it| format!("{it}.")).unwrap_or_default();
                return refuse(format!("no such table: {schema}{about}"));
            }
        }
    };
    found.truncate(limit.unwrap_or(MAX_PROBLEMS));
    if found.is_empty() {
        found.push("ok".to_owned());
    }
    Ok(found
        .into_iter()
        .map(|it| vec![Value::from_text(it)])
        .collect())
}

/// Returns the maximum number of problems, or `None` if the argument is the name of a table.
fn limit(about: &str) -> Option<usize> {
    let unsigned = about.strip_prefix(['+', '-']).unwrap_or(about);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let mut digits = whole.bytes().chain(fraction.bytes());
    digits.all(|it| it.is_ascii_digit()).then(|| {
        let limit = whole.parse::<u32>().ok();
        let limit = limit.filter(|it| *it > 0 && !about.starts_with('-'));
        limit.map_or(MAX_PROBLEMS, |it| it as usize)
    })
}

/// Returns the problems of one database, or of one of its tables.
fn problems(
    connection: &Arc<Connection>,
    name: &str,
    database: &str,
    table: Option<&str>,
    limit: usize,
) -> Result<Vec<String>> {
    // The report of unused pages counts as one problem.
    let limit = limit + usize::from(table.is_some());
    let sql = format!("PRAGMA {}.{name}({limit})", literal::identifier(database));
    let _nested = Nested::part(connection);
    let statement = check_reports::edit(connection.prepare_internal(sql)?)?;
    let statement = crate::edited(statement, |program| {
        restrict(program, |it| {
            !is_stand_in(it) && table.is_none_or(|table| table.eq_ignore_ascii_case(&it.name))
        })
    })?;
    let rows = guard_functions(statement)?.run_collect_rows()?;
    let found = rows.iter().flatten().map(Value::to_string);
    let found = found.filter(|it| it != "ok");
    Ok(match table {
        Some(_) => found.filter_map(without_unused_pages).collect(),
        None => found.collect(),
    })
}

/// Makes the program of a check skip the rows, pages and indexes of the tables that are not wanted.
fn restrict(program: &mut PreparedProgram, is_wanted: impl Fn(&BTreeTable) -> bool) -> Result {
    let mut skipped_roots = Vec::new();
    let mut jumps = Vec::new();
    // The cursor of the table that is being skipped, and the address at which it is opened.
    let mut skipping: Option<(usize, usize)> = None;
    for (address, instruction) in programs::instructions(program).enumerate() {
        match *instruction {
            Insn::OpenRead {
                cursor_id,
                root_page,
                ..
            } => {
                if table_of(program, cursor_id)
                    .is_some_and(|it| skipping.is_none() && !is_wanted(it))
                {
                    skipping = Some((cursor_id, address));
                }
                skipped_roots.extend(skipping.map(|_| root_page));
            }
            Insn::Close { cursor_id } => {
                let skipped = skipping.take_if(|(cursor, _)| *cursor == cursor_id);
                jumps.extend(skipped.map(|(_, start)| (start, address + 1)));
            }
            _ => {}
        }
    }
    Recognition::complete_if(skipping.is_none()).require(&"the selection of tables to check")?;
    for (start, end) in jumps {
        programs::replace(program, start, programs::goto(end))?;
    }
    for instruction in programs::instructions_mut(program) {
        if let Insn::IntegrityCk { data } = instruction {
            // A stand-in shares its root page with the schema table, so only one occurrence is removed.
            for root in &skipped_roots {
                if let Some(position) = data.roots.iter().position(|it| it == root) {
                    data.roots.remove(position);
                }
            }
        }
    }
    Ok(())
}

/// Removes the pages of the skipped tables from the report on a database's pages. Returns `None` if only its heading
/// remains.
fn without_unused_pages(problem: String) -> Option<String> {
    if !problem.starts_with("*** in database ") {
        return Some(problem);
    }
    let lines = problem.lines().filter(|it| !it.ends_with(": never used"));
    let lines: Vec<&str> = lines.collect();
    (lines.len() > 1).then(|| lines.join("\n"))
}
