//! `json_group_array()` and `json_group_object()` accumulate text. The engine would convert each value to JSONB, and all of them back.
//!
//! A window keeps the engine's functions, which can also remove a row.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use ferrolite_sql_bytecode::instructions::{copy, numbered};
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use ferrolite_sql_runtime::budget::admit_value;
use limbo_core::json::{self, Conv};
use limbo_core::native_ext::{Aggregate, AggregateFunction};
use limbo_core::types::{IOResultOr, Text};
use limbo_core::{
    ConnectOpts, Database, ExternalFunc, IOResult, MemoryIO, OpenFlags, OpenOptions, SqliteDialect,
    Value,
};

use super::{SHORT_BYTES, embedded_size, write};
use crate::arguments::{Arguments, Result, bytes, check_size, sum};
use crate::invalid_text::{check_documents, is_binary, refuse_blob};

/// Replaces the functions in a program.
pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    let is_window = |it: &Insn| matches!(it, Insn::AggValue { .. } | Insn::AggInverse { .. });
    // The steps of the `jsonb_` functions have the same names.
    let ends = programs::instructions(program).filter_map(|it| match it {
        Insn::AggFinal { register, func } => match func.as_str() {
            "json_group_array" => Some((*register, false)),
            "json_group_object" => Some((*register, true)),
            _ => None,
        },
        _ => None,
    });
    let accumulators: BTreeMap<_, _> = ends.collect();
    if accumulators.is_empty() || programs::instructions(program).any(is_window) {
        return Ok(());
    }
    let calls = numbered(program).filter_map(|(address, it)| match it {
        Insn::AggStep { data } => Some((address, *accumulators.get(&data.acc_reg)?)),
        Insn::AggFinal { register, .. } => Some((address, *accumulators.get(register)?)),
        _ => None,
    });
    for (address, is_object) in calls.collect::<Vec<_>>() {
        let Some(Insn::AggFinal { func: own, .. }) = templates()?.get(usize::from(is_object))
        else {
            return crate::refuse("an aggregate compiles to no function");
        };
        let mut call = programs::replace(program, address, Insn::Noop)?;
        let mut copies = Vec::new();
        match &mut call {
            Insn::AggFinal { func, .. } => func.clone_from(own),
            Insn::AggStep { data } => {
                data.func.clone_from(own);
                // An added aggregate has its arguments in consecutive registers.
                if is_object && data.delimiter != data.col + 1 {
                    let pair = programs::allocate(program, 2);
                    copies = vec![copy(data.col, pair, 1), copy(data.delimiter, pair + 1, 1)];
                    (data.col, data.delimiter) = (pair, pair + 1);
                }
            }
            _ => {}
        }
        programs::replace(program, address, call)?;
        if !copies.is_empty() {
            programs::insert_before(program, address, copies)?;
        }
    }
    Ok(())
}

/// The instructions that end the two aggregates. Only the engine can build them, because their types have no public names.
fn templates() -> Result<&'static [Insn]> {
    static TEMPLATES: OnceLock<Vec<Insn>> = OnceLock::new();

    if let Some(templates) = TEMPLATES.get() {
        return Ok(templates);
    }
    let mut options = OpenOptions::new(Arc::new(SqliteDialect)).flags(OpenFlags::Create);
    for (name, count, is_object) in [("elements", 1, false), ("members", 2, true)] {
        let function = Function { is_object };
        let function = ExternalFunc::new_native_aggregate(name.to_owned(), count, function)?;
        options = options.extension_function(function);
    }
    let engine = Database::do_open(Arc::new(MemoryIO::new()), ":memory:", options)?;
    let connection = engine.connect(ConnectOpts::new())?;
    let statement = connection.prepare("SELECT elements(1), members(1, 1)")?;
    let all = programs::instructions(statement.get_program().prepared());
    let ends = all.filter(|it| matches!(it, Insn::AggFinal { .. }));
    Ok(TEMPLATES.get_or_init(|| ends.cloned().collect()))
}

#[derive(Debug)]
struct Function {
    is_object: bool,
}

impl AggregateFunction for Function {
    type Accumulator = Container;

    fn create_accumulator(&self) -> Result<Container> {
        let mut text = String::with_capacity(128);
        text.push(if self.is_object { '{' } else { '[' });
        Ok(Container(text))
    }
}

/// The result so far, without its closing bracket.
#[derive(Debug)]
struct Container(String);

impl Aggregate for Container {
    fn step(&mut self, arguments: &[Value]) -> IOResultOr<()> {
        let (key, value) = match arguments {
            [Value::Null, _] | [] => return Ok(IOResult::Done(())),
            [value] => (None, value),
            [key, value, ..] => (Some(key), value),
        };
        refuse_blob(key.is_some_and(is_binary))?;
        check_documents(Arguments::Values(std::slice::from_ref(value)))?;
        let text = &mut self.0;
        if arguments.iter().any(|it| bytes(it).len() >= SHORT_BYTES) {
            admit_value(sum(arguments.iter().map(embedded_size).chain([text.len()])))?;
        }
        if text.len() > 1 {
            text.push(',');
        }
        if let Some(key) = key {
            match key.to_text() {
                Some(key) => write::string(text, key),
                None => {
                    let label = json::convert_dbtype_to_raw_jsonb(key, Conv::ToString)?;
                    write::value(text, &write::document(label, 0)?)?;
                }
            }
            text.push(':');
        }
        write::value(text, value)?;
        Ok(IOResult::Done(check_size(text.len() + 1)?))
    }

    fn finalize(&mut self) -> IOResultOr<Value> {
        // The next instructions may copy the result before the statement is measured again.
        admit_value(self.0.len())?;
        let mut text = std::mem::take(&mut self.0);
        text.push(if text.starts_with('{') { '}' } else { ']' });
        Ok(IOResult::Done(Value::Text(Text::json(text))))
    }
}
