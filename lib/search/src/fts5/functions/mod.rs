//! The auxiliary functions.

mod bm25;
mod highlight;
mod snippet;

use super::row::Row;
use crate::{Error, Result, Store, Value, ValueRef};

pub(super) const NAMES: &[&str] = &["bm25", "highlight", "snippet"];

#[derive(Clone, Copy)]
pub(super) enum Function {
    Bm25,
    Highlight,
    Snippet,
}

impl Function {
    pub fn named(name: &str) -> Result<Self> {
        let mut all = NAMES
            .iter()
            .zip([Self::Bm25, Self::Highlight, Self::Snippet]);
        let found =
            all.find_map(|(it, function)| it.eq_ignore_ascii_case(name).then_some(function));
        found.ok_or_else(|| Error::invalid(format!("no such function: {name}")))
    }
}

/// The state that the functions keep for the duration of a query.
#[derive(Default)]
pub(super) struct Functions {
    statistics: Option<bm25::Statistics>,
}

impl Functions {
    pub fn call(
        &mut self,
        store: &dyn Store,
        row: &mut Row,
        function: Function,
        arguments: &[ValueRef<'_>],
    ) -> Result<Value> {
        match function {
            Function::Bm25 if row.phrases.is_empty() => Ok(Value::Real(-0.0)),
            Function::Bm25 => {
                let statistics = match &mut self.statistics {
                    Some(statistics) => statistics,
                    empty => empty.insert(bm25::Statistics::read(store, row)?),
                };
                statistics.score(store, row, arguments)
            }
            Function::Highlight => {
                highlight::highlight(store, row, exactly("highlight", arguments)?)
            }
            Function::Snippet => snippet::snippet(store, row, exactly("snippet", arguments)?),
        }
    }
}

fn exactly<'a, const N: usize>(
    name: &str,
    arguments: &[ValueRef<'a>],
) -> Result<[ValueRef<'a>; N]> {
    let error = |_| Error::invalid(format!("wrong number of arguments to function {name}()"));
    arguments.try_into().map_err(error)
}
