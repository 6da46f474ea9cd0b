//! Constant defaults: the value of a column in the records that predate ADD COLUMN.
//!
//! ```sql
//! CREATE TABLE t(a, b DEFAULT -'5', c DEFAULT (CAST('7' AS INT)), d INT DEFAULT '5.00', e DEFAULT "false")
//! CREATE TABLE t(a, b DEFAULT -5, c DEFAULT 7, d INT DEFAULT ((5)), e DEFAULT (('false')))
//! ```
//!
//! SQLite evaluates literals, signs and casts for such a record, and applies the column's affinity. The engine ignores the
//! sign of a string or blob, reads the smallest integer as a REAL, takes a cast for NULL, misreads some strings with an
//! extreme exponent, and leaves a whole number a REAL. It therefore receives the value as a literal. Its parser also
//! takes a quoted `true` or `false` for the constant. The stored text is unchanged.

use std::borrow::Cow;

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_bytecode::affinity::{ParsedNumber, try_for_float};
use ferrolite_sql_functions::last_edits::exact_reals::{Extent, extreme};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_text::lexer::Scanner;
use ferrolite_sql_text::literal;
use limbo_core::schema::Column;
use limbo_core::{Numeric, Value, ValueRef};
use turso_parser::ast::{
    ColumnConstraint, CreateTableBody, Expr, Literal, Stmt, UnaryOperator, blob_literal_bytes,
};

use super::create_table_text::{Edits, TableText};
use super::exact_numbers;

/// Returns the value of a default, or `None` if SQLite does not consider it constant.
pub fn value(default: &Expr) -> Option<Value> {
    match default {
        Expr::Literal(Literal::Numeric(digits)) => number(digits),
        Expr::Literal(Literal::String(text)) => Some(Value::build_text(
            Scanner::new(text).next()?.value().into_owned(),
        )),
        Expr::Literal(Literal::Blob(blob)) => {
            Value::from_slice(&blob_literal_bytes(blob).collect::<Vec<u8>>()).ok()
        }
        Expr::Literal(Literal::Null) => Some(Value::Null),
        Expr::Literal(Literal::True) => Some(Value::from_i64(1)),
        Expr::Literal(Literal::False) => Some(Value::from_i64(0)),
        Expr::Id(name) => Some(Value::build_text(name.as_str().to_owned())),
        Expr::Parenthesized(list) if list.len() == 1 => value(list.first()?),
        Expr::Unary(UnaryOperator::Positive, operand) => value(operand),
        Expr::Unary(UnaryOperator::Negative, operand) => match unwrapped(operand) {
            Expr::Literal(Literal::Numeric(digits)) if !digits.contains(['x', 'X']) => {
                number(&format!("-{digits}"))
            }
            operand => {
                let operand = Extent::Prefix.convert(&value(operand)?);
                Some(Value::from_i64(0).exec_subtract(&operand))
            }
        },
        Expr::Cast { expr, type_name } => {
            let declared = type_name.as_ref().map_or("NUMERIC", |it| it.name.as_str());
            let operand = match Affinity::affinity(declared) {
                Affinity::Real => Extent::Prefix.convert(&value(expr)?),
                _ => value(expr)?,
            };
            operand.exec_cast(declared).ok()
        }
        _ => None,
    }
}

/// Returns the value of a column of a [folded](fold) table in a record that lacks it.
pub fn of_column(column: &Column) -> Value {
    let value = column.default.as_deref().and_then(value);
    converted(value.unwrap_or(Value::Null), column.affinity())
}

/// Applies an affinity as the engine does to a default.
fn converted(value: Value, affinity: Affinity) -> Value {
    let converted = affinity.convert(&value).and_then(|it| {
        it.either(
            |it| match it {
                ValueRef::Numeric(number) => Some(Value::Numeric(number)),
                _ => None,
            },
            Some,
        )
    });
    converted.unwrap_or(value)
}

/// Returns the integer to which a numeric affinity converts a REAL.
fn whole(value: &Value) -> Option<i64> {
    let Value::Numeric(Numeric::Float(real)) = *value else {
        return None;
    };
    let real = f64::from(real);
    (real.fract() == 0.0 && real.abs() < 2_f64.powi(63))
        .then(|| value.exec_cast("INTEGER").ok()?.as_int())?
}

/// Whether SQLite reads another value from a record that lacks a column of this affinity than it stores in a new row.
/// Negation gives it an INTEGER for `'3.0'`, and it keeps the digits of an integer that is too large.
pub fn has_two_values(default: &Expr, affinity: Affinity) -> bool {
    match unwrapped(default) {
        _ if affinity.is_numeric() => false,
        Expr::Literal(Literal::Numeric(digits)) => {
            affinity == Affinity::Text
                && digits.bytes().all(|it| it.is_ascii_digit())
                && digits.parse::<i64>().is_err()
        }
        Expr::Unary(UnaryOperator::Negative, _)
            if value(default).and_then(|it| it.as_int()).is_some() =>
        {
            false
        }
        Expr::Unary(UnaryOperator::Negative, operand)
            if matches!(value(operand), Some(Value::Text(_) | Value::Blob(_)))
                || affinity == Affinity::Text
                    && !matches!(unwrapped(operand), Expr::Literal(_)) =>
        {
            value(default).as_ref().and_then(whole).is_some()
        }
        Expr::Unary(_, operand) | Expr::Cast { expr: operand, .. } => {
            has_two_values(operand, affinity)
        }
        _ => false,
    }
}

/// Returns the text of a table in which each default that is a quoted `true` or `false` is a string.
pub fn with_quoted_words(sql: &str) -> Cow<'_, str> {
    let has_quoted = |word: &str| {
        let mut windows = sql.as_bytes().windows(word.len() + 1);
        windows.any(|it| matches!(it, [b'"' | b'`' | b'[', rest @ ..] if rest.eq_ignore_ascii_case(word.as_bytes())))
    };
    let Some(table) = (has_quoted("true") || has_quoted("false"))
        .then(|| TableText::of(sql))
        .flatten()
    else {
        return Cow::Borrowed(sql);
    };
    let mut edits = Edits::default();
    for column in &table.columns {
        for (keyword, word) in column.outer().zip(column.outer().skip(1)) {
            let name = word.value();
            let is_constant =
                name.eq_ignore_ascii_case("true") || name.eq_ignore_ascii_case("false");
            if keyword.is("default") && is_constant && word.text.starts_with(['"', '`', '[']) {
                edits.replace(word.start..word.end(), format!("(('{name}'))"));
            }
        }
    }
    Cow::Owned(edits.apply(sql))
}

/// Returns the value of a column in a record that lacks it, if an index may hold another one: releases up to 0.3 and
/// SQLite 3.40 read some defaults differently. Such a default is [`marked`].
pub fn corrected(column: &Column) -> Option<Value> {
    let is_marked = matches!(column.default.as_deref()?, Expr::Parenthesized(list) if list.iter().all(|it| matches!(**it, Expr::Parenthesized(_))));
    is_marked.then(|| of_column(column))
}

/// Returns the default of a column as a literal, if versions of SQLite read different values from a record that lacks it.
pub fn ambiguous(column: &Column) -> Option<String> {
    match corrected(column).filter(|_| !column.affinity().is_numeric())? {
        Value::Text(text) => Some(literal::text_in_script(text.as_str())),
        Value::Numeric(Numeric::Float(real)) => Some(literal::real_in_script(real.into())),
        _ => None,
    }
}

fn marked(default: Expr) -> Expr {
    Expr::Parenthesized(vec![Box::new(Expr::Parenthesized(vec![Box::new(default)]))])
}

/// Whether SQLite 3.40 reads another value from a record that lacks the column: the spelling of a number for TEXT, and
/// an INTEGER for a whole REAL without an affinity.
fn depends_on_version(default: &Expr, affinity: Affinity) -> bool {
    match (unwrapped(default), affinity) {
        // The text of -0.0 has no sign.
        (Expr::Unary(UnaryOperator::Negative, _), Affinity::Text)
            if value(default).as_ref().and_then(whole) == Some(0) =>
        {
            true
        }
        (Expr::Unary(_, operand), _) => depends_on_version(operand, affinity),
        (Expr::Literal(Literal::True | Literal::False), Affinity::Text) => true,
        (Expr::Literal(Literal::Numeric(digits)), Affinity::Text) => {
            number(digits).is_some_and(|it| converted(it, affinity).to_string() != *digits)
        }
        (Expr::Literal(Literal::Numeric(digits)), Affinity::Blob) => {
            number(digits).as_ref().and_then(whole).is_some()
        }
        _ => false,
    }
}

fn number(digits: &str) -> Option<Value> {
    let digits = digits.replace('_', "").to_ascii_lowercase();
    if let Some(hex) = digits.strip_prefix("0x") {
        return Some(Value::from_i64(
            u64::from_str_radix(hex, 16).ok()?.cast_signed(),
        ));
    }
    if let Some(real) = exact_numbers::respelled(digits.trim_start_matches('-')) {
        let sign = if digits.starts_with('-') { -1.0 } else { 1.0 };
        return Some(Value::from_f64(sign * real));
    }
    let integer = digits.parse().map(Value::from_i64).ok();
    integer.or_else(|| digits.parse().map(Value::from_f64).ok())
}

/// Whether the engine evaluates a constant default as SQLite does.
pub fn is_plain(default: &Expr) -> bool {
    match default {
        Expr::Parenthesized(list) => list.iter().all(|it| is_plain(it)),
        Expr::Unary(_, operand) => {
            matches!(**operand, Expr::Literal(Literal::Numeric(_)))
                && value(default).and_then(|it| it.as_int()) != Some(i64::MIN)
        }
        other => !matches!(other, Expr::Cast { .. }),
    }
}

/// Returns an exact literal for a default that is a string, if a numeric column would misread it.
fn misread_string(default: &Expr) -> Option<Expr> {
    let Value::Text(text) = value(default)? else {
        return None;
    };
    let text = text.as_str().as_bytes();
    let exact = extreme(text, Extent::Whole)?;
    if matches!(try_for_float(text).1, ParsedNumber::Float(it) if it.to_bits() == exact.to_bits()) {
        return None;
    }
    let number = Expr::Literal(Literal::Numeric(exact_numbers::spelling(exact.abs())?));
    Some(match exact < 0.0 {
        true => Expr::Unary(UnaryOperator::Negative, Box::new(number)),
        false => number,
    })
}

/// Returns the integer that a column stores for a default, if the engine would read a REAL.
fn misread_integer(default: &Expr, affinity: Affinity) -> Option<i64> {
    let value =
        value(default).filter(|_| matches!(affinity, Affinity::Integer | Affinity::Numeric))?;
    whole(&converted(value, affinity))
}

/// Replaces the other constant defaults of a table with their values.
pub fn fold(stmt: &mut Stmt) {
    let Stmt::CreateTable {
        body: CreateTableBody::ColumnsAndConstraints {
            columns, options, ..
        },
        ..
    } = stmt
    else {
        return;
    };
    let constraints = columns.iter_mut().flat_map(|column| {
        let declared = column.col_type.as_ref().map_or("", |it| it.name.as_str());
        let is_any = options.contains_strict() && declared.eq_ignore_ascii_case("any");
        let affinity = if is_any {
            Affinity::Blob
        } else {
            Affinity::affinity(declared)
        };
        column.constraints.iter_mut().map(move |it| (it, affinity))
    });
    for (own, affinity) in constraints {
        let ColumnConstraint::Default(default) = &mut own.constraint else {
            continue;
        };
        if affinity.is_numeric()
            && let Some(exact) = misread_string(default)
        {
            **default = exact;
        } else if let Some(integer) = misread_integer(default, affinity) {
            **default = marked(Expr::Literal(Literal::Numeric(integer.to_string())));
        } else if is_plain(default) && depends_on_version(default, affinity) {
            **default = marked(std::mem::take(&mut **default));
        } else if !is_plain(default)
            && let Some(value) = value(default)
        {
            **default = Expr::Literal(match value {
                Value::Null => Literal::Null,
                Value::Numeric(Numeric::Integer(integer)) => Literal::Numeric(integer.to_string()),
                Value::Numeric(Numeric::Float(real)) => {
                    Literal::Numeric(format!("{:e}", f64::from(real)).replace("inf", "9e999"))
                }
                Value::Text(text) => Literal::String(literal::text(text.as_str())),
                Value::Blob(blob) => Literal::Blob(literal::blob(&blob)),
            });
        }
    }
}
