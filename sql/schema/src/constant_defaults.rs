//! Constant defaults: the value of a column in the records that predate ADD COLUMN.
//!
//! ```sql
//! CREATE TABLE t(a, b DEFAULT -'5', c DEFAULT (CAST('7' AS INT)))
//! CREATE TABLE t(a, b DEFAULT -5, c DEFAULT 7)
//! ```
//!
//! SQLite evaluates literals, signs and casts for such a record. The engine ignores the sign of a string or blob, reads
//! the smallest integer as a REAL, takes a cast for NULL, and misreads some strings with an extreme exponent. It
//! therefore receives the value as a literal. The stored text is unchanged.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_bytecode::affinity::{ParsedNumber, try_for_float};
use ferrolite_sql_functions::last_edits::exact_reals::{Extent, extreme};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_text::lexer::Scanner;
use ferrolite_sql_text::literal;
use limbo_core::{Numeric, Value};
use turso_parser::ast::{
    ColumnConstraint, CreateTableBody, Expr, Literal, Stmt, UnaryOperator, blob_literal_bytes,
};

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

/// Whether a default negates a string such as `'3.0'`. SQLite stores a REAL for it, but reads an INTEGER from a record
/// that lacks the column.
pub fn has_two_values(default: &Expr) -> bool {
    match unwrapped(default) {
        Expr::Unary(UnaryOperator::Negative, operand)
            if matches!(value(operand), Some(Value::Text(_) | Value::Blob(_))) =>
        {
            matches!(value(default), Some(Value::Numeric(Numeric::Float(real))) if f64::from(real).fract() == 0.0)
        }
        Expr::Unary(_, operand) | Expr::Cast { expr: operand, .. } => has_two_values(operand),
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
        let is_numeric = !is_any && Affinity::affinity(declared).is_numeric();
        column
            .constraints
            .iter_mut()
            .map(move |it| (it, is_numeric))
    });
    for (own, is_numeric) in constraints {
        let ColumnConstraint::Default(default) = &mut own.constraint else {
            continue;
        };
        if is_numeric && let Some(exact) = misread_string(default) {
            **default = exact;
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
