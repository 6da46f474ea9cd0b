//! Sends the literals of a dump's rows as parameters. The server then compiles one short statement instead of all rows.

use ferrolite_wire::Value;

use crate::shell::batch_inserts::head;
use crate::sql::{Statement, literal};

/// The text of a statement with this many parameters is short enough for the server to keep it compiled.
const MAX_PARAMETERS: usize = 2000;
/// With fewer statements, the additional round trips cost more than the compilation.
const MIN_STATEMENTS: usize = 100;

/// Returns the statements and parameters that insert the rows of a batch. Each of its statements must have one row of plain literals.
pub(super) fn of(statements: &[Statement]) -> Option<Vec<(String, Vec<Value>)>> {
    let head = head(&statements.get(MIN_STATEMENTS - 1)?.text)?;
    let mut first = Vec::new();
    read_row(statements.first()?.text.strip_prefix(head)?, &mut first)?;
    let (width, row) = (first.len(), vec!["?"; first.len()].join(","));
    let parts = statements
        .chunks((MAX_PARAMETERS / width).max(1))
        .map(|part| {
            let mut values = Vec::with_capacity(part.len() * width);
            for (statement, count) in part.iter().zip(1..) {
                read_row(statement.text.strip_prefix(head)?, &mut values)?;
                (values.len() == count * width).then_some(())?;
            }
            let rows = vec![&*row; part.len()].join("),(");
            Some((format!("{head}({rows})"), values))
        });
    parts.collect()
}

/// Reads `(1,'a');`.
fn read_row(row: &str, values: &mut Vec<Value>) -> Option<()> {
    let mut rest = row.trim_ascii_start().strip_prefix('(')?;
    loop {
        let (value, after) = read_value(rest.trim_ascii_start())?;
        values.push(value);
        match after.strip_prefix(',') {
            Some(next) => rest = next,
            None => return (after == ");").then_some(()),
        }
    }
}

/// Returns the value of the literal with which a text begins, and the text after it.
fn read_value(text: &str) -> Option<(Value, &str)> {
    if let Some(inside) = text.strip_prefix('\'') {
        let (first, mut rest) = inside.split_once('\'')?;
        let mut string = first.to_owned();
        while let Some(inside) = rest.strip_prefix('\'') {
            let (next, after) = inside.split_once('\'')?;
            string.extend(["'", next]);
            rest = after;
        }
        return Some((Value::Text(string), rest));
    }
    let (word, rest) = text.split_at(text.bytes().position(|it| matches!(it, b',' | b')'))?);
    let value = if word == "NULL" {
        Value::Null
    } else if let Some(digits) = word.strip_prefix("X'") {
        Value::Blob(literal::decode_hex(digits.strip_suffix('\'')?)?.into())
    } else if let Ok(integer) = word.parse() {
        Value::Integer(integer)
    } else {
        // SQLite may round another spelling differently.
        let is_exact = |real: &f64| real.is_finite() && literal::real_in_script(*real) == word;
        Value::Float(word.parse().ok().filter(is_exact)?)
    };
    Some((value, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bound(first: &str, others: &str) -> Option<Vec<(String, Vec<Value>)>> {
        let rows = [first].into_iter().chain([others; MIN_STATEMENTS - 1]);
        let statement = |row| Statement {
            text: format!("INSERT INTO t VALUES{row};"),
            line: 1,
        };
        of(&rows.map(statement).collect::<Vec<_>>())
    }

    #[test]
    fn plain_literals_become_parameters() {
        let row = "(-7, 'it''s),',NULL,X'00ff',19.99,'')";
        let values = [
            Value::Integer(-7),
            "it's),".into(),
            Value::Null,
            Value::Blob(vec![0, 255].into()),
            Value::Float(19.99),
            "".into(),
        ];
        let rows = ["(?,?,?,?,?,?)"; MIN_STATEMENTS].join(",");
        let all = std::iter::repeat_n(values, MIN_STATEMENTS).flatten();
        let expected = (format!("INSERT INTO t VALUES{rows}"), all.collect());
        assert_eq!(bound(row, row), Some(vec![expected]));
    }

    #[test]
    fn other_rows_remain_text() {
        assert!(bound("(2)", "(1)").is_some());
        for row in [
            "(1,2)",
            "(1),(2)",
            "(1+1)",
            "(9223372036854775808)",
            "(0.10000000000000000555)",
            "(9.0e+999)",
            "(char(10))",
            "(TRUE)",
            "()",
        ] {
            assert_eq!(bound(row, "(1)"), None, "{row}");
        }
    }
}
