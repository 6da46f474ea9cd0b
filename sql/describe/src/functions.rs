//! The results of SQL functions.
//!
//! A scalar function counts as nullable even where it is not, as in sqlx's driver for SQLite, so that programs see the same types.

use turso_parser::ast::{Expr, FunctionTail, Over};

use crate::Inferred;
use crate::expression::{Grouping, Scope};
use crate::select::Result;

/// The scalar functions whose result has a fixed type.
const SCALAR_TYPES: [(&str, &str); 4] = [
    (
        "INTEGER",
        "changes glob instr json_array_length json_valid last_insert_rowid length like octet_length random regexp sign \
         total_changes unicode unixepoch",
    ),
    (
        "REAL",
        "acos asin atan atan2 bm25 cos degrees exp julianday ln log log10 log2 pi pow power radians rand round sin sqrt tan",
    ),
    (
        "TEXT",
        "char concat concat_ws date datetime format hex highlight json json_array json_insert json_object json_patch json_quote \
         json_remove json_replace json_set json_type lower ltrim printf quote regexp_replace replace rtrim snippet sqlite_version \
         strftime time timediff trim typeof upper",
    ),
    ("BLOB", "jsonb randomblob unhex zeroblob"),
];
/// Scalar functions that never return NULL if they have no arguments.
const CONSTANTS: &str = "date datetime julianday last_insert_rowid time";

fn is_listed(names: &str, name: &str) -> bool {
    names.split_whitespace().any(|listed| listed == name)
}

impl Scope<'_> {
    pub(crate) fn call(
        &self,
        name: &str,
        arguments: &[Box<Expr>],
        tail: &FunctionTail,
    ) -> Result<Inferred> {
        let name = name.to_ascii_lowercase();
        let arguments = arguments.iter().map(|it| self.infer(it));
        let arguments = arguments.collect::<Result<Vec<_>>>()?;
        let is_window = tail.over_clause.is_some();
        let has_rows =
            self.grouping == Grouping::Groups && !is_window && tail.filter_clause.is_none();
        if let Some(result) = aggregate(&name, &arguments, has_rows) {
            self.has_aggregate
                .set(self.has_aggregate.get() || !is_window);
            return Ok(result);
        }
        if name == "last_value" && is_window && has_default_frame(tail) {
            // The frame ends with the peers of the current row, so it is never empty.
            return Ok(arguments.into_iter().next().unwrap_or(Inferred::UNKNOWN));
        }
        Ok(scalar(&name, &arguments).unwrap_or(Inferred::UNKNOWN))
    }
}

fn has_default_frame(tail: &FunctionTail) -> bool {
    matches!(tail.over_clause.as_deref(), Some(Over::Window(window)) if window.base.is_none() && window.frame_clause.is_none())
}

/// `has_rows` means that the function sees at least one row.
fn aggregate(name: &str, arguments: &[Inferred], has_rows: bool) -> Option<Inferred> {
    let first = arguments.first().cloned().unwrap_or(Inferred::UNKNOWN);
    let first = first.nullable_if(!has_rows);
    Some(match name {
        "count" => Inferred::new("INTEGER", false),
        "total" => Inferred::new("REAL", false),
        "json_group_array" | "json_group_object" => Inferred::new("TEXT", false),
        "sum" if first.is_integer() => Inferred::new("INTEGER", first.is_nullable),
        "sum" | "avg" => Inferred::new("REAL", first.is_nullable),
        "group_concat" | "string_agg" => Inferred::new("TEXT", first.is_nullable),
        "min" | "max" | "any_value" if arguments.len() == 1 => first,
        "bit_and" | "bit_or" | "bit_xor" => Inferred::new("INTEGER", true),
        "median" | "percentile" | "percentile_cont" | "percentile_disc" | "stddev"
        | "stddev_pop" | "stddev_samp" | "var_pop" | "var_samp" | "variance" => {
            Inferred::new("REAL", true)
        }
        _ => return None,
    })
}

/// Scalar and window functions.
fn scalar(name: &str, arguments: &[Inferred]) -> Option<Inferred> {
    let first = arguments.first().cloned().unwrap_or(Inferred::UNKNOWN);
    let any = |skipped| arguments.iter().skip(skipped).cloned().reduce(Inferred::or);
    Some(match name {
        "row_number" | "rank" | "dense_rank" | "ntile" => Inferred::new("INTEGER", false),
        "percent_rank" | "cume_dist" => Inferred::new("REAL", false),
        "coalesce" | "ifnull" => Inferred {
            is_nullable: arguments.iter().all(|it| it.is_nullable),
            ..any(0)?
        },
        "iif" | "if" if arguments.len() == 3 => any(1)?,
        "min" | "max" => any(0)?.nullable_if(true),
        "lag" | "lead" if let Some(default) = arguments.get(2) => {
            first.or(default.clone()).nullable_if(true)
        }
        "abs" | "ceil" | "ceiling" | "first_value" | "floor" | "lag" | "last_value" | "lead"
        | "nth_value" | "nullif" | "substr" | "substring" | "trunc" => first.nullable_if(true),
        _ => {
            let (type_name, _) = SCALAR_TYPES.iter().find(|it| is_listed(it.1, name))?;
            let is_constant = arguments.is_empty() && is_listed(CONSTANTS, name);
            Inferred::new(type_name, !is_constant)
        }
    })
}
