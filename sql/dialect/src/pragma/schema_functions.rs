//! Table-valued functions for schema introspection: `pragma_table_info('t')`, which also implements
//! `PRAGMA table_info(t)`.
//!
//! The engine has most of these, and supplies their rows. The rows are adjusted to match SQLite's: a default is shown
//! as written, and a foreign key without parent columns shows none. A schema name may be passed as a second argument.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrolite_sql_corrections::compat::expand_views;
use ferrolite_sql_functions::{application, function_exists, guard_functions, library};
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_text::literal;
use limbo_core::schema::Schema;
use limbo_core::{Connection, InternalVirtualTable, InternalVirtualTableCursor, Value};
use parking_lot::RwLock;
use turso_ext::{
    ConstraintInfo, ConstraintOp, ConstraintUsage, IndexInfo, OrderByInfo, ResultCode,
};

use super::names::is_temporary_schema;
use super::stored::Stored;
use super::{
    attached, catalog, dbstat, defaults, foreign_key_check, integrity_check, names,
    ordinary_tables, setting_functions, virtual_tables,
};

/// A cursor over result rows.
pub(super) trait Rows: Send + Sync {
    fn next(&mut self) -> Result<Option<Vec<Value>>>;
}

/// The requested table or index, and its schema.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Arguments {
    pub(super) about: Option<String>,
    pub(super) schema: Option<String>,
}

#[derive(Debug)]
struct Function {
    /// The name of the PRAGMA.
    name: &'static str,
    columns: &'static [&'static str],
    /// The function returns no rows without an argument.
    needs_argument: bool,
}

/// The value of `hidden` in `table_xinfo` for a STORED column.
const HIDDEN_STORED: i64 = 3;

const TABLE_LIST: &str = "table_list";

const FUNCTIONS: &[Function] = &[
    Function::listing("collation_list", &["seq", "name"]),
    Function::listing("compile_options", &["compile_options"]),
    Function::listing("foreign_key_check", &["table", "rowid", "parent", "fkid"]),
    Function::about(
        "foreign_key_list",
        &[
            "id",
            "seq",
            "table",
            "from",
            "to",
            "on_update",
            "on_delete",
            "match",
        ],
    ),
    Function::listing(
        "function_list",
        &["name", "builtin", "type", "enc", "narg", "flags"],
    ),
    Function::about("index_info", &["seqno", "cid", "name"]),
    Function::about(
        "index_list",
        &["seq", "name", "unique", "origin", "partial"],
    ),
    Function::about(
        "index_xinfo",
        &["seqno", "cid", "name", "desc", "coll", "key"],
    ),
    Function::listing("module_list", &["name"]),
    Function::listing("pragma_list", &["name"]),
    Function::about(
        "table_info",
        &["cid", "name", "type", "notnull", "dflt_value", "pk"],
    ),
    Function::listing(
        TABLE_LIST,
        &["schema", "name", "type", "ncol", "wr", "strict"],
    ),
    Function::about(
        "table_xinfo",
        &[
            "cid",
            "name",
            "type",
            "notnull",
            "dflt_value",
            "pk",
            "hidden",
        ],
    ),
];

/// These functions evaluate the schema's expressions, which the engine's own table-valued functions do without limits.
/// The PRAGMA forms are passed to the engine.
const CHECKS: &[Function] = &[
    Function::listing("integrity_check", &["integrity_check"]),
    Function::listing("quick_check", &["quick_check"]),
];

/// The engine's own function would show the files of attached databases.
const DATABASE_LIST: Function = Function::listing("database_list", &["seq", "name", "file"]);

/// Its arguments are the schema and whether to aggregate.
const DBSTAT: Function = Function::listing(dbstat::NAME, dbstat::COLUMNS);

/// Types that SQLite shows in upper case, however they were written.
const STANDARD_TYPES: [&str; 6] = ["ANY", "BLOB", "INT", "INTEGER", "REAL", "TEXT"];

/// Returns the query that implements a PRAGMA, if it is one of these functions.
pub(super) fn select(name: &str, value: Option<&str>, schema: Option<&str>) -> Option<String> {
    let function = FUNCTIONS.iter().find(|function| function.name == name)?;
    if function.needs_argument && value.is_none() {
        return Some(catalog::NOTHING.to_owned());
    }
    let conditions = [("arg", value), ("schema", schema)];
    let conditions = conditions.iter().filter_map(|(column, value)| {
        let value = literal::text((*value)?);
        Some(format!("{column} = {value}"))
    });
    let conditions: Vec<String> = conditions.collect();
    let mut sql = format!("SELECT * FROM pragma_{name}");
    if !conditions.is_empty() {
        sql.push_str(" WHERE ");
        sql.push_str(&conditions.join(" AND "));
    }
    Some(sql)
}

/// Registers the functions in a schema, in place of the engine's own.
pub(crate) fn register(schema: &mut Schema) -> Result<()> {
    for function in FUNCTIONS
        .iter()
        .chain(CHECKS)
        .chain([&DATABASE_LIST, &DBSTAT])
    {
        schema.register_internal_vtab(Table(function))?;
    }
    setting_functions::register(schema)
}

#[derive(Debug)]
struct Table(&'static Function);

impl InternalVirtualTable for Table {
    fn name(&self) -> String {
        format!("pragma_{}", self.0.name)
    }

    fn sql(&self) -> String {
        let columns = self.0.columns.iter();
        let columns: Vec<String> = columns.map(|name| format!("\"{name}\"")).collect();
        let columns = columns.join(", ");
        let hidden = match self.0.name {
            // It covers all schemas and has a visible `schema` column.
            TABLE_LIST => "arg HIDDEN",
            dbstat::NAME => "schema HIDDEN, aggregate HIDDEN",
            _ => "arg HIDDEN, schema HIDDEN",
        };
        format!("CREATE TABLE x({columns}, {hidden})")
    }

    fn open(
        &self,
        connection: Arc<Connection>,
    ) -> Result<Arc<RwLock<dyn InternalVirtualTableCursor>>> {
        Ok(Arc::new(RwLock::new(Cursor {
            function: self.0,
            connection,
            hidden: [Value::Null, Value::Null],
            rows: listed(Vec::new()),
            row: Vec::new(),
            number: 0,
        })))
    }

    fn best_index(
        &self,
        constraints: &[ConstraintInfo],
        _: &[OrderByInfo],
    ) -> std::result::Result<IndexInfo, ResultCode> {
        let visible = self.0.columns.len();
        // The two hidden columns, and the name by which `dbstat` can skip b-trees.
        let mut given = [None; 3];
        for (nth, constraint) in constraints.iter().enumerate() {
            let column = usize::try_from(constraint.column_index).unwrap_or(0);
            let is_name = column == 0 && constraint.usable && self.0.name == dbstat::NAME;
            let place = column
                .checked_sub(visible)
                .filter(|it| *it < 2)
                .or(is_name.then_some(2));
            if let Some(place) = place.and_then(|it| given.get_mut(it))
                && constraint.op == ConstraintOp::Eq
            {
                if !constraint.usable {
                    return Err(ResultCode::ConstraintViolation);
                }
                *place = Some(nth);
            }
        }
        let [hidden @ .., _] = given;
        let usages = (0..constraints.len()).map(|nth| ConstraintUsage {
            argv_index: (1..)
                .zip(given.iter().flatten())
                .find(|it| *it.1 == nth)
                .map(|it| it.0),
            omit: hidden.contains(&Some(nth)),
        });
        Ok(IndexInfo {
            // One bit for each argument.
            idx_num: given
                .iter()
                .rfold(0, |bits, it| bits << 1 | i32::from(it.is_some())),
            constraint_usages: usages.collect(),
            ..IndexInfo::default()
        })
    }
}

struct Cursor {
    function: &'static Function,
    connection: Arc<Connection>,
    hidden: [Value; 2],
    rows: Box<dyn Rows>,
    row: Vec<Value>,
    number: i64,
}

impl InternalVirtualTableCursor for Cursor {
    fn next(&mut self) -> Result<bool> {
        let row = self.rows.next()?;
        let is_one = row.is_some();
        self.row = row.unwrap_or_default();
        self.number += 1;
        Ok(is_one)
    }

    fn rowid(&self) -> i64 {
        self.number
    }

    fn column(&self, column: usize) -> Result<Value> {
        let value = match column.checked_sub(self.function.columns.len()) {
            None => self.row.get(column),
            Some(nth) => self.hidden.get(nth),
        };
        Ok(value.cloned().unwrap_or(Value::Null))
    }

    fn filter(&mut self, given: &[Value], _: Option<String>, number: i32) -> Result<bool> {
        let mut given = given.iter();
        let [first, second, name] =
            [1, 2, 4].map(
                |bit| match (number & bit != 0).then(|| given.next()).flatten() {
                    None | Some(Value::Null) => None,
                    Some(value) => Some(value.to_string()),
                },
            );
        let is_aggregate = second
            .as_ref()
            .is_some_and(|it| it.parse().is_ok_and(|it: f64| it != 0.0));
        let (about, schema) = if self.function.name == dbstat::NAME {
            let schema = first.unwrap_or_else(|| "main".to_owned());
            self.hidden = [
                Value::from_text(schema.clone()),
                Value::from_i64(is_aggregate.into()),
            ];
            (name, Some(schema))
        } else {
            self.hidden =
                [&first, &second].map(|it| it.clone().map_or(Value::Null, Value::from_text));
            (first, second)
        };
        let requested = Arguments { about, schema };
        self.number = 0;
        let open =
            |connection: &_, requested: &_| self.function.open(connection, requested, is_aggregate);
        self.rows = match attached::rows(self.function.name, &requested, &open)? {
            Some(rows) => listed(rows),
            None => open(&self.connection, &requested)?,
        };
        self.next()
    }
}

impl Function {
    /// A function that needs no argument.
    const fn listing(name: &'static str, columns: &'static [&'static str]) -> Self {
        Self {
            name,
            columns,
            needs_argument: false,
        }
    }

    /// A function that describes one table or index.
    const fn about(name: &'static str, columns: &'static [&'static str]) -> Self {
        Self {
            needs_argument: true,
            ..Self::listing(name, columns)
        }
    }

    fn open(
        &self,
        connection: &Arc<Connection>,
        requested: &Arguments,
        is_aggregate: bool,
    ) -> Result<Box<dyn Rows>> {
        Ok(match self.name {
            dbstat::NAME => Box::new(dbstat::Scan::new(connection, requested, is_aggregate)?),
            "collation_list" => {
                let names = ["RTRIM", "NOCASE", "BINARY"].into_iter().zip(0..);
                let row = |(name, nth)| vec![Value::from_i64(nth), Value::from_text(name)];
                listed(names.map(row).collect())
            }
            "compile_options" => listed_names(ferrolite_sql_functions::compile_options::OPTIONS),
            "database_list" => listed(attached::database_list(connection)),
            "pragma_list" => {
                let functions = FUNCTIONS.iter().map(|function| function.name);
                listed_names(BTreeSet::from_iter(catalog::names().chain(functions)))
            }
            "foreign_key_check" => Box::new(foreign_key_check::find(connection, requested)?),
            _ => listed(self.rows(connection, requested)?),
        })
    }

    /// Returns the engine's rows, adjusted to match SQLite's.
    fn rows(&self, connection: &Arc<Connection>, requested: &Arguments) -> Result<Vec<Vec<Value>>> {
        let (name, qualifier) = (self.name, requested.schema.as_deref());
        let about = match &requested.about {
            None if self.needs_argument => return Ok(Vec::new()),
            about => about.as_deref().unwrap_or_default(),
        };
        let ordinary = match self.needs_argument {
            true => ordinary_tables::rows(name, about, qualifier, connection)?,
            false => None,
        };
        if ordinary.is_none() && matches!(name, "table_info" | "table_xinfo") {
            // The engine finds this table in every database.
            if is_temporary_schema(about)
                && qualifier.is_some_and(|it| !it.eq_ignore_ascii_case("temp"))
            {
                return Ok(Vec::new());
            }
            expand_views::check_view_size(connection, qualifier, about)?;
        }
        if integrity_check::is_check(name) {
            return integrity_check::run(connection, name, about, qualifier);
        }
        let mut rows = match ordinary {
            Some(rows) => rows,
            None => run_pragma(connection, name, about, qualifier)?,
        };
        let database = names::database(qualifier, about);
        match name {
            "table_info" | "table_xinfo" => {
                let owner = qualifier.unwrap_or(database);
                if let Some(table) =
                    ferrolite_sql_runtime::virtual_tables::find(connection, owner, about)
                {
                    return Ok(virtual_tables::columns(&table, name == "table_xinfo"));
                }
                super::view_columns::replace(&mut rows, name, database, about, connection)?;
                let text = defaults::table_text(connection, about, qualifier)?;
                let written = defaults::read(&text);
                for nth in ferrolite_sql_schema::stored_columns::positions(&text) {
                    if let Some([_, _, _, _, _, _, hidden]) =
                        rows.get_mut(nth).map(Vec::as_mut_slice)
                    {
                        *hidden = Value::from_i64(HIDDEN_STORED);
                    }
                }
                for row in &mut rows {
                    show_column(row, &written);
                }
                if name == "table_xinfo" {
                    names::show_not_null(&mut rows, database, about, connection);
                }
            }
            "foreign_key_list" if !rows.is_empty() => {
                rows = names::keys(database, about, connection)?
            }
            "function_list" => show_functions(&mut rows),
            "index_info" | "index_xinfo" => {
                let is_extended = name == "index_xinfo";
                super::index_columns::adjust(&mut rows, is_extended, requested, connection)?;
            }
            "index_list" => newest_first(&mut rows, &*Stored::of(database, connection)?),
            "module_list" => virtual_tables::show_modules(&mut rows),
            TABLE_LIST => {
                names::show_tables(&mut rows, connection)?;
                virtual_tables::show_tables(&mut rows, requested.about.as_deref(), connection);
            }
            _ => {}
        }
        Ok(rows)
    }
}

impl Rows for std::vec::IntoIter<Vec<Value>> {
    fn next(&mut self) -> Result<Option<Vec<Value>>> {
        Ok(Iterator::next(self))
    }
}

fn listed(rows: Vec<Vec<Value>>) -> Box<dyn Rows> {
    Box::new(rows.into_iter())
}

fn listed_names(names: impl IntoIterator<Item = &'static str>) -> Box<dyn Rows> {
    let rows = names.into_iter().map(|name| vec![Value::from_text(name)]);
    listed(rows.collect())
}

/// Makes the rows of `function_list` those of the functions that a statement may call.
fn show_functions(rows: &mut Vec<Vec<Value>>) {
    let exists =
        |it: &str| function_exists(it) || library::exists(it) || application::find(it).is_some();
    rows.retain(|row| row.first().is_some_and(|name| exists(&name.to_string())));
    // The engine does not list these.
    let model = Value::build_text("vector32");
    let model = rows.iter().find(|row| row.first() == Some(&model)).cloned();
    for (name, arguments) in library::scalars().chain([("vector16", 1), ("vectorb16", 1)]) {
        let mut row = model.clone().unwrap_or_default();
        if let [function, _, _, _, count, flags] = row.as_mut_slice() {
            *function = Value::build_text(name);
            *count = Value::from_i64(arguments.try_into().unwrap_or(-1));
            if library::is_volatile(name) {
                *flags = Value::from_i64(0);
            }
        }
        rows.push(row);
    }
}

/// Runs a PRAGMA in the engine and returns its rows.
pub(super) fn run_pragma(
    connection: &Arc<Connection>,
    name: &str,
    about: &str,
    schema: Option<&str>,
) -> Result<Vec<Vec<Value>>> {
    let schema = super::qualifier(schema);
    let about = match about {
        // A table can have an empty name.
        "" if !FUNCTIONS
            .iter()
            .any(|it| it.name == name && it.needs_argument) =>
        {
            String::new()
        }
        about => format!("({})", literal::text(about)),
    };
    let sql = format!("PRAGMA {schema}{name}{about}");
    let _nested = Nested::part(connection);
    guard_functions(connection.prepare_internal(sql)?)?.run_collect_rows()
}

/// Sorts the rows of `index_list` in SQLite's order: the newest index first, and the indexes of constraints last.
fn newest_first(rows: &mut [Vec<Value>], stored: &Stored) {
    rows.sort_by_cached_key(|row| {
        let place = row
            .get(1)
            .and_then(|name| Some(stored.get(name.to_text()?)?.position));
        let is_made = row.get(3).and_then(Value::to_text) == Some("c");
        (!is_made, std::cmp::Reverse(place))
    });
    for (row, number) in rows.iter_mut().zip(0..) {
        if let [seq, name, ..] = row.as_mut_slice() {
            *seq = Value::from_i64(number);
            stored.spell(name);
        }
    }
}

/// Adjusts the type and the default in a row of `table_info` to match SQLite's.
fn show_column(row: &mut [Value], written: &[(String, String)]) {
    let [_, name, declared, _, default, ..] = row else {
        return;
    };
    if let Some(own) = declared.to_text()
        && let Some(standard) = STANDARD_TYPES
            .iter()
            .find(|it| it.eq_ignore_ascii_case(own))
    {
        *declared = Value::from_text(*standard);
    }
    let (Value::Text(name), Value::Text(_)) = (name, &default) else {
        return;
    };
    let mut known = written.iter();
    let own = known.find(|(column, _)| column.eq_ignore_ascii_case(name.as_str()));
    if let Some((_, own)) = own {
        *default = Value::from_text(own.clone());
    }
}
