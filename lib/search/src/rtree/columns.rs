//! The module arguments: the ID, a minimum and a maximum for each dimension, then `+name` for each auxiliary column.
//! Everything after a column's name is ignored.

use ferrolite_sql_text::lexer::{LexemeKind, Scanner};

use super::CoordinateType;
use super::geometry::MAX_DIMENSIONS;
use crate::{Column, Error, Result, Role};

const MAX_COLUMNS: usize = 100;

/// SQLite cannot open a table that has one of these keywords as an unquoted column name.
const RESERVED: &str = "ADD ALL ALTER AND AS AUTOINCREMENT BETWEEN CASE CHECK COLLATE COMMIT CONSTRAINT CREATE DEFAULT \
    DEFERRABLE DELETE DISTINCT DROP ELSE ESCAPE EXCEPT EXISTS FOREIGN FROM GROUP HAVING IN INDEX INSERT INTERSECT INTO \
    IS ISNULL JOIN LIMIT NOT NOTHING NOTNULL NULL ON OR ORDER PRIMARY REFERENCES RETURNING SELECT SET TABLE THEN TO \
    TRANSACTION UNION UNIQUE UPDATE USING VALUES WHEN WHERE";

/// Returns the columns and the number of dimensions.
pub(super) fn parse(arguments: &[String], kind: CoordinateType) -> Result<(Vec<Column>, usize)> {
    let miscounted = |how| Err(Error::invalid(format!("{how} columns for an rtree table")));
    match arguments.len() {
        ..3 => return miscounted("Too few"),
        3..=MAX_COLUMNS => {}
        _ => return miscounted("Too many"),
    }
    let coordinates = arguments
        .iter()
        .skip(1)
        .take_while(|it| !it.starts_with('+'))
        .count();
    let mut columns: Vec<Column> = Vec::new();
    for (index, argument) in arguments.iter().enumerate() {
        let (text, declared_type) = if index > coordinates {
            let misplaced = || Error::invalid("Auxiliary rtree columns must be last");
            (argument.strip_prefix('+').ok_or_else(misplaced)?, "")
        } else if index == 0 || kind == CoordinateType::Integer {
            (argument.as_str(), "INT")
        } else {
            (argument.as_str(), "REAL")
        };
        let name = name(text)?;
        if columns.iter().any(|it| it.name.eq_ignore_ascii_case(&name)) {
            return Err(Error::invalid(format!("duplicate column name: {name}")));
        }
        columns.push(Column {
            name,
            declared_type: declared_type.to_owned(),
            hidden: false,
            role: if index == 0 { Role::Rowid } else { Role::Data },
        });
    }
    match coordinates {
        ..2 => miscounted("Too few"),
        _ if coordinates > 2 * MAX_DIMENSIONS => miscounted("Too many"),
        _ if coordinates % 2 == 1 => miscounted("Wrong number of"),
        _ => Ok((columns, coordinates / 2)),
    }
}

fn name(text: &str) -> Result<String> {
    let syntax_error = |near: &str| Error::invalid(format!("near \"{near}\": syntax error"));
    let token = Scanner::new(text).next().filter(|it| it.start == 0);
    let token = token.ok_or_else(|| syntax_error(")"))?;
    let is_identifier = token.kind == LexemeKind::Word
        && !text.starts_with(|it: char| it.is_ascii_digit() || it == '$')
        && !RESERVED.split(' ').any(|word| token.is(word));
    match is_identifier || token.is_quoted() {
        true => Ok(token.value().into_owned()),
        false => Err(syntax_error(&token.value())),
    }
}
