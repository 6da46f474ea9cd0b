//! The text of a query, divided into statements, and the argument that each parameter takes.

use std::sync::{Arc, OnceLock};

use ferrolite_client::Value;
use ferrolite_client::driver::{Sql, run};
use ferrolite_sql_text::{Parameters, statements};
use sqlx_core::{Error, Result};

use crate::row::Header;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Script {
    pub(crate) steps: Vec<Step>,
    /// The number of arguments that it takes.
    pub(crate) arguments: usize,
    /// It is one statement that takes each argument once, in order.
    is_plain: bool,
}

/// One statement.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) sql: Sql,
    /// The index of each parameter's argument, or the name of a parameter that cannot have one.
    sources: Vec<std::result::Result<usize, String>>,
    /// The header of its first result, which later results usually have too.
    header: OnceLock<Arc<Header>>,
}

impl Script {
    /// `?N` and `$N` take the Nth argument. Each plain `?` takes the next one, throughout the script.
    pub(crate) fn new(text: &str) -> Self {
        let mut next = 0..;
        let mut step = |statement: &str| {
            let parameters = Parameters::of(statement);
            let source = |number| match parameters.name(number) {
                None => Ok(next.next().unwrap_or_default()),
                Some(name) => (name.strip_prefix(['?', '$']))
                    .and_then(|digits| digits.parse::<usize>().ok()?.checked_sub(1))
                    .ok_or_else(|| name.to_owned()),
            };
            Step {
                sql: Sql::new(statement),
                sources: (1..=parameters.count()).map(source).collect(),
                header: OnceLock::new(),
            }
        };
        let steps: Vec<Step> = statements(text).map(&mut step).collect();
        let sources = || steps.iter().flat_map(|step| &step.sources);
        Self {
            arguments: sources().flatten().max().map_or(0, |last| last + 1),
            is_plain: steps.len() == 1 && sources().zip(0..).all(|(it, n)| *it == Ok(n)),
            steps,
        }
    }

    /// Returns the values of a step's parameters. As with SQLite's driver, a parameter without an argument is NULL.
    pub(crate) fn bind(&self, step: &Step, arguments: &mut Vec<Value>) -> Result<Vec<Value>> {
        if self.is_plain {
            arguments.resize(self.arguments, Value::Null);
            return Ok(std::mem::take(arguments));
        }
        let value = |source: &std::result::Result<usize, String>| match source {
            Ok(index) => Ok(arguments.get(*index).cloned().unwrap_or_default()),
            Err(name) => Err(Error::InvalidArgument(format!(
                "the parameter {name} is not supported; use ?, ?1 or $1"
            ))),
        };
        step.sources.iter().map(value).collect()
    }
}

impl Step {
    pub(crate) fn header(&self, columns: Vec<run::Column>) -> Arc<Header> {
        match self.header.get() {
            Some(first) if first.received == columns => Arc::clone(first),
            Some(_) => Arc::new(Header::new(columns)),
            None => Arc::clone(self.header.get_or_init(|| Arc::new(Header::new(columns)))),
        }
    }
}
