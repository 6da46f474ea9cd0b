//! Table-valued functions for schema introspection: `pragma_table_info('t')`, which also implements
//! `PRAGMA table_info(t)`.
//!
//! The engine has most of these, and supplies their rows. The rows are adjusted to match SQLite's: a default is shown
//! as written, and a foreign key without parent columns shows none. A schema name may be passed as a second argument.

use std::fmt;
use std::sync::Arc;

use ferrolite_sql_functions::{application, function_exists, guard_functions, library};
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_text::literal;
use limbo_core::schema::Schema;
use limbo_core::{Connection, InternalVirtualTable, InternalVirtualTableCursor, LimboError, Value};
use parking_lot::RwLock;
use turso_ext::{
    ConstraintInfo, ConstraintOp, ConstraintUsage, IndexInfo, OrderByInfo, ResultCode,
};

use super::stored::Stored;
use super::{
    attached, catalog, dbstat, defaults, foreign_key_check, integrity_check, names,
    ordinary_tables, setting_functions, virtual_tables,
};

type Result<T> = std::result::Result<T, LimboError>;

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
    Function {
        name: "collation_list",
        columns: &["seq", "name"],
        needs_argument: false,
    },
    Function {
        name: "compile_options",
        columns: &["compile_options"],
        needs_argument: false,
    },
    Function {
        name: "foreign_key_check",
        columns: &["table", "rowid", "parent", "fkid"],
        needs_argument: false,
    },
    Function {
        name: "foreign_key_list",
        columns: &[
            "id",
            "seq",
            "table",
            "from",
            "to",
            "on_update",
            "on_delete",
            "match",
        ],
        needs_argument: true,
    },
    Function {
        name: "function_list",
        columns: &["name", "builtin", "type", "enc", "narg", "flags"],
        needs_argument: false,
    },
    Function {
        name: "index_info",
        columns: &["seqno", "cid", "name"],
        needs_argument: true,
    },
    Function {
        name: "index_list",
        columns: &["seq", "name", "unique", "origin", "partial"],
        needs_argument: true,
    },
    Function {
        name: "index_xinfo",
        columns: &["seqno", "cid", "name", "desc", "coll", "key"],
        needs_argument: true,
    },
    Function {
        name: "module_list",
        columns: &["name"],
        needs_argument: false,
    },
    Function {
        name: "pragma_list",
        columns: &["name"],
        needs_argument: false,
    },
    Function {
        name: "table_info",
        columns: &["cid", "name", "type", "notnull", "dflt_value", "pk"],
        needs_argument: true,
    },
    Function {
        name: TABLE_LIST,
        columns: &["schema", "name", "type", "ncol", "wr", "strict"],
        needs_argument: false,
    },
    Function {
        name: "table_xinfo",
        columns: &[
            "cid",
            "name",
            "type",
            "notnull",
            "dflt_value",
            "pk",
            "hidden",
        ],
        needs_argument: true,
    },
];

/// These functions evaluate the schema's expressions, which the engine's own table-valued functions do without limits.
/// The PRAGMA forms are passed to the engine.
const CHECKS: &[Function] = &[
    Function {
        name: "integrity_check",
        columns: &["integrity_check"],
        needs_argument: false,
    },
    Function {
        name: "quick_check",
        columns: &["quick_check"],
        needs_argument: false,
    },
];

/// The engine's own function would show the files of attached databases.
const DATABASE_LIST: Function = Function {
    name: "database_list",
    columns: &["seq", "name", "file"],
    needs_argument: false,
};

/// Its arguments are the schema and whether to aggregate.
const DBSTAT: Function = Function {
    name: dbstat::NAME,
    columns: dbstat::COLUMNS,
    needs_argument: false,
};

/// The SQLite compile options that describe this engine.
const OPTIONS: [&str; 10] = [
    "ENABLE_DBSTAT_VTAB",
    "ENABLE_FTS3",
    "ENABLE_FTS3_PARENTHESIS",
    "ENABLE_FTS4",
    "ENABLE_FTS5",
    "ENABLE_MATH_FUNCTIONS",
    "ENABLE_RTREE",
    "OMIT_LOAD_EXTENSION",
    "OMIT_SHARED_CACHE",
    "THREADSAFE=1",
];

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

struct Table(&'static Function);

impl fmt::Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Table").field(&self.0.name).finish()
    }
}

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
            rows: Box::new(Listed(Vec::new().into_iter())),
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
            Some(rows) => Box::new(Listed(rows.into_iter())),
            None => open(&self.connection, &requested)?,
        };
        self.next()
    }
}

impl Function {
    fn open(
        &self,
        connection: &Arc<Connection>,
        requested: &Arguments,
        is_aggregate: bool,
    ) -> Result<Box<dyn Rows>> {
        Ok(match self.name {
            dbstat::NAME => Box::new(dbstat::Scan::new(connection, requested, is_aggregate)?),
            "collation_list" => Box::new(Listed::collations()),
            "compile_options" => Box::new(Listed::names(OPTIONS)),
            "database_list" => Box::new(Listed(attached::database_list(connection).into_iter())),
            "pragma_list" => Box::new(Listed::pragmas()),
            "foreign_key_check" => Box::new(foreign_key_check::find(connection, requested)?),
            _ => Box::new(Listed::of(self, connection, requested)?),
        })
    }
}

/// Materialized rows.
struct Listed(std::vec::IntoIter<Vec<Value>>);

impl Rows for Listed {
    fn next(&mut self) -> Result<Option<Vec<Value>>> {
        Ok(self.0.next())
    }
}

impl Listed {
    fn collations() -> Self {
        let names = ["RTRIM", "NOCASE", "BINARY"].into_iter().zip(0..);
        let rows = names.map(|(name, nth)| vec![Value::from_i64(nth), Value::from_text(name)]);
        Self(rows.collect::<Vec<_>>().into_iter())
    }

    fn pragmas() -> Self {
        let functions = FUNCTIONS.iter().map(|function| function.name);
        let mut names: Vec<&str> = catalog::names().chain(functions).collect();
        names.sort_unstable();
        names.dedup();
        Self::names(names)
    }

    fn names(names: impl IntoIterator<Item = &'static str>) -> Self {
        let rows = names.into_iter().map(|name| vec![Value::from_text(name)]);
        Self(rows.collect::<Vec<_>>().into_iter())
    }

    /// Returns the engine's rows, adjusted to match SQLite's.
    fn of(
        function: &Function,
        connection: &Arc<Connection>,
        requested: &Arguments,
    ) -> Result<Self> {
        let about = match &requested.about {
            None if function.needs_argument => return Ok(Self(Vec::new().into_iter())),
            about => about.as_deref().unwrap_or_default(),
        };
        let qualifier = requested.schema.as_deref();
        let ordinary = match function.needs_argument {
            true => ordinary_tables::rows(function.name, about, qualifier, connection)?,
            false => None,
        };
        if ordinary.is_none() && matches!(function.name, "table_info" | "table_xinfo") {
            let is_any =
                |name: &str, names: &[&str]| names.iter().any(|it| it.eq_ignore_ascii_case(name));
            // The engine finds this table in every database.
            if is_any(about, &["sqlite_temp_schema", "sqlite_temp_master"])
                && requested
                    .schema
                    .as_deref()
                    .is_some_and(|it| !is_any(it, &["temp"]))
            {
                return Ok(Self(Vec::new().into_iter()));
            }
            ferrolite_sql_corrections::compat::expand_views::check_view_size(
                connection,
                requested.schema.as_deref(),
                about,
            )?;
        }
        if integrity_check::is_check(function.name) {
            let schema = requested.schema.as_deref();
            let rows = integrity_check::run(connection, function.name, about, schema)?;
            return Ok(Self(rows.into_iter()));
        }
        let mut rows = match ordinary {
            Some(rows) => rows,
            None => run_pragma(connection, function.name, about, qualifier)?,
        };
        let database = names::database(requested.schema.as_deref(), about);
        match function.name {
            "table_info" | "table_xinfo" => {
                let owner = requested.schema.as_deref().unwrap_or(database);
                if let Some(table) =
                    ferrolite_sql_runtime::virtual_tables::find(connection, owner, about)
                {
                    let rows = virtual_tables::columns(&table, function.name == "table_xinfo");
                    return Ok(Self(rows.into_iter()));
                }
                super::view_columns::replace(
                    &mut rows,
                    function.name,
                    database,
                    about,
                    connection,
                )?;
                let text = defaults::table_text(connection, about, requested.schema.as_deref())?;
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
                if function.name == "table_xinfo" {
                    names::show_not_null(&mut rows, database, about, connection);
                }
            }
            "foreign_key_list" if !rows.is_empty() => {
                rows = names::keys(database, about, connection)?
            }
            "function_list" => {
                rows.retain(|row| {
                    row.first().map(ToString::to_string).is_some_and(|name| {
                        function_exists(&name)
                            || library::exists(&name)
                            || application::find(&name).is_some()
                    })
                });
                // The engine does not list these.
                let model = Value::build_text("vector32");
                let model = rows.iter().find(|row| row.first() == Some(&model)).cloned();
                let vectors = [("vector16", 1), ("vectorb16", 1)];
                for (name, arguments) in library::scalars().chain(vectors) {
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
            "index_info" | "index_xinfo" => {
                let is_extended = function.name == "index_xinfo";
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
        Ok(Self(rows.into_iter()))
    }
}

/// Runs a PRAGMA in the engine and returns its rows.
pub(super) fn run_pragma(
    connection: &Arc<Connection>,
    name: &str,
    about: &str,
    schema: Option<&str>,
) -> Result<Vec<Vec<Value>>> {
    let schema = schema.map(|schema| format!("{}.", literal::identifier(schema)));
    let schema = schema.unwrap_or_default();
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
    let is_made = |origin: &Value| matches!(origin, Value::Text(text) if text.as_str() == "c");
    rows.sort_by_cached_key(|row| {
        let place = row
            .get(1)
            .and_then(|name| Some(stored.get(name.to_text()?)?.position));
        let is_made = row.get(3).is_some_and(is_made);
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
    if let Value::Text(own) = declared {
        let own = own.as_str();
        let standard = STANDARD_TYPES
            .iter()
            .find(|one| one.eq_ignore_ascii_case(own));
        if let Some(standard) = standard {
            *declared = Value::from_text(*standard);
        }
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
