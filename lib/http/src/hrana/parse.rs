//! Reads Hrana requests. A missing field is equivalent to null, and unknown fields are ignored.

use std::sync::Arc;

use base64::Engine;
use ferrolite_wire::Value;

use super::model::{BASE64, Batch, Condition, Cursor, Pipeline, Request, Sql, Step, Stmt, Text};
use crate::execution::named_parameters::Arguments;
use crate::execution::working_memory;
use crate::json::{self, Error, Reader, Token};
use crate::memory::OVERHEAD_BYTES;

/// Reads an object of which only one field matters.
pub(crate) fn only<'a, T>(
    reader: &mut Reader<'a>,
    name: &'static str,
    mut read: impl FnMut(&mut Reader<'a>) -> Result<T, Error>,
) -> Result<T, Error> {
    let mut found = None;
    reader.fields(|reader, field| match field == name {
        true => read(reader).map(|value| found = Some(value)),
        false => reader.skip(),
    })?;
    found.ok_or(Error::Missing(name))
}

/// Reads an object with a baton and one other field.
fn with_baton<'a, T>(
    reader: &mut Reader<'a>,
    name: &'static str,
    mut read: impl FnMut(&mut Reader<'a>) -> Result<T, Error>,
) -> Result<(Option<String>, T), Error> {
    let (mut baton, mut found) = (None, None);
    reader.fields(|reader, field| match field {
        "baton" => reader.string().map(|it| baton = Some(it)),
        _ if field == name => read(reader).map(|it| found = Some(it)),
        _ => reader.skip(),
    })?;
    Ok((baton, found.ok_or(Error::Missing(name))?))
}

pub(crate) fn pipeline(reader: &mut Reader<'_>) -> Result<Pipeline, Error> {
    let (baton, requests) = with_baton(reader, "requests", |reader| {
        reader.list(|reader| {
            let kind = reader.find("type", Reader::name)?;
            request(reader, &kind)
        })
    })?;
    Ok(Pipeline { baton, requests })
}

pub(crate) fn cursor(reader: &mut Reader<'_>) -> Result<Cursor, Error> {
    let (baton, batch) = with_baton(reader, "batch", batch)?;
    Ok(Cursor { baton, batch })
}

/// Reads the body of `/v1/execute`.
pub(crate) fn single(reader: &mut Reader<'_>) -> Result<Stmt, Error> {
    only(reader, "stmt", |reader| stmt(reader, None))
}

/// Reads a request of the type `kind`.
pub(crate) fn request(reader: &mut Reader<'_>, kind: &str) -> Result<Request, Error> {
    Ok(match kind {
        "execute" => Request::Execute {
            stmt: single(reader)?,
        },
        "batch" => Request::Batch {
            batch: only(reader, "batch", batch)?,
        },
        "sequence" => Request::Sequence(text(reader)?),
        "describe" => Request::Describe(text(reader)?),
        "store_sql" => {
            let Text { sql, sql_id } = text(reader)?;
            Request::StoreSql {
                sql_id: sql_id.ok_or(Error::Missing("sql_id"))?,
                sql: sql.ok_or(Error::Missing("sql"))?,
            }
        }
        "close_sql" => Request::CloseSql {
            sql_id: only(reader, "sql_id", Reader::integer)?,
        },
        "get_autocommit" => reader.skip().map(|()| Request::GetAutocommit)?,
        "close" => reader.skip().map(|()| Request::Close)?,
        _ => return Err(reader.expected("a request of a known type")),
    })
}

/// Reads SQL, and shares it with the `previous` step if it is the same.
fn sql(reader: &mut Reader<'_>, previous: Option<&Sql>) -> Result<Sql, Error> {
    let text = reader.text()?;
    reader.inspect(text, |reader, sql| {
        if let Some(same) = previous.filter(|it| *it.0 == *sql) {
            return Ok(same.clone());
        }
        reader.memory.grow(sql.len() + 2 * OVERHEAD_BYTES)?;
        Ok(Sql(Arc::from(sql)))
    })
}

fn text(reader: &mut Reader<'_>) -> Result<Text, Error> {
    let mut text = Text::default();
    reader.fields(|reader, field| match field {
        "sql" => sql(reader, None).map(|it| text.sql = Some(it)),
        "sql_id" => reader.integer().map(|it| text.sql_id = Some(it)),
        _ => reader.skip(),
    })?;
    reader.reserve_working(text.sql.as_deref().map_or(0, working_memory::of_sql))?;
    Ok(text)
}

fn stmt(reader: &mut Reader<'_>, previous: Option<&Sql>) -> Result<Stmt, Error> {
    let (mut text, mut arguments, mut want_rows) = (Text::default(), Arguments::default(), true);
    reader.fields(|reader, field| match field {
        "sql" => sql(reader, previous).map(|it| text.sql = Some(it)),
        "sql_id" => reader.integer().map(|it| text.sql_id = Some(it)),
        "args" => reader.list(value).map(|it| arguments.positional = it),
        "named_args" => reader.list(named).map(|it| arguments.named = it),
        "want_rows" => reader.boolean().map(|it| want_rows = it),
        _ => reader.skip(),
    })?;
    let sql_bytes = text.sql.as_deref().map_or(0, working_memory::of_sql);
    reader.reserve_working(sql_bytes + working_memory::of_arguments(&arguments))?;
    Ok(Stmt {
        text,
        arguments,
        want_rows,
    })
}

fn named(reader: &mut Reader<'_>) -> Result<(String, Value), Error> {
    let (mut name, mut found) = (None, None);
    reader.fields(|reader, field| match field {
        "name" => reader.string().map(|it| name = Some(it)),
        "value" => value(reader).map(|it| found = Some(it)),
        _ => reader.skip(),
    })?;
    let name = name.ok_or(Error::Missing("name"))?;
    Ok((name, found.ok_or(Error::Missing("value"))?))
}

fn value(reader: &mut Reader<'_>) -> Result<Value, Error> {
    let (mut kind, mut content, mut base64) = (None, None, None);
    reader.fields(|reader, field| {
        let target = match field {
            "type" => return reader.name().map(|it| kind = Some(it)),
            "value" => &mut content,
            "base64" => &mut base64,
            _ => return reader.skip(),
        };
        match *target.insert(reader.token()?) {
            Token::Array | Token::Object => reader.skip(),
            _ => Ok(()),
        }
    })?;
    match (&*kind.ok_or(Error::Missing("type"))?, content, base64) {
        ("null", ..) => Ok(Value::Null),
        // Integers are sent as strings, because JavaScript numbers cannot hold 64 bits.
        ("integer", Some(Token::Text(text)), _) => reader.inspect(text, |reader, digits| {
            let integer = digits.parse().map(Value::Integer);
            integer.map_err(|_| reader.expected("a 64-bit integer"))
        }),
        ("float", Some(Token::Number(number)), _) => json::real(number).map(Value::Float),
        ("text", Some(Token::Text(text)), _) => reader.keep(text).map(Value::Text),
        // libSQL's Go client omits the field for an empty blob.
        ("blob", _, None) => Ok(Value::Blob(bytes::Bytes::new())),
        ("blob", _, Some(Token::Text(text))) => reader.inspect(text, |reader, base64| {
            let bytes = base64::decoded_len_estimate(base64.len());
            reader.memory.grow(bytes + 3 * OVERHEAD_BYTES)?;
            let blob = BASE64.decode(base64).map(|it| Value::Blob(it.into()));
            blob.map_err(|_| reader.expected("valid Base64"))
        }),
        ("integer" | "float" | "text", None, _) => Err(Error::Missing("value")),
        ("integer" | "text" | "blob", ..) => Err(reader.expected("a string as the value")),
        ("float", ..) => Err(reader.expected("a number as the value")),
        _ => Err(reader.expected("a value of a known type")),
    }
}

pub(crate) fn batch(reader: &mut Reader<'_>) -> Result<Batch, Error> {
    let mut previous = None;
    let steps = only(reader, "steps", |reader| {
        reader.list(|reader| {
            let step = step(reader, previous.as_ref())?;
            previous.clone_from(&step.stmt.text.sql);
            Ok(step)
        })
    })?;
    // A running batch keeps one byte for the outcome of each step.
    reader.memory.grow(steps.len())?;
    Ok(Batch { steps })
}

fn step(reader: &mut Reader<'_>, previous: Option<&Sql>) -> Result<Step, Error> {
    let (mut condition, mut found) = (None, None);
    reader.fields(|reader, field| match field {
        "condition" => boxed_condition(reader).map(|it| condition = Some(it)),
        "stmt" => stmt(reader, previous).map(|it| found = Some(it)),
        _ => reader.skip(),
    })?;
    let stmt = found.ok_or(Error::Missing("stmt"))?;
    Ok(Step { condition, stmt })
}

fn boxed_condition(reader: &mut Reader<'_>) -> Result<Box<Condition>, Error> {
    (reader.memory).grow(size_of::<Condition>() + OVERHEAD_BYTES)?;
    condition(reader).map(Box::new)
}

/// Conditions nest, so looking ahead to their types would take quadratic time.
fn condition(reader: &mut Reader<'_>) -> Result<Condition, Error> {
    let (mut kind, mut step, mut cond, mut conds) = (None, None, None, None);
    reader.fields(|reader, field| match field {
        "type" => reader.name().map(|it| kind = Some(it)),
        "step" => reader.integer().map(|it| step = Some(it)),
        "cond" => boxed_condition(reader).map(|it| cond = Some(it)),
        "conds" => reader.list(condition).map(|it| conds = Some(it)),
        _ => reader.skip(),
    })?;
    let step = step.ok_or(Error::Missing("step"));
    let cond = cond.ok_or(Error::Missing("cond"));
    let conds = conds.ok_or(Error::Missing("conds"));
    Ok(match &*kind.ok_or(Error::Missing("type"))? {
        "ok" => Condition::Ok { step: step? },
        "error" => Condition::Error { step: step? },
        "not" => Condition::Not { cond: cond? },
        "and" => Condition::And { conds: conds? },
        "or" => Condition::Or { conds: conds? },
        "is_autocommit" => Condition::IsAutocommit,
        _ => return Err(reader.expected("a condition of a known type")),
    })
}
