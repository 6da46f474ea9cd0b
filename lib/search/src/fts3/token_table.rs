//! `fts3tokenize`: the tokens of the text in the constraint `input = …`.

use std::ops::Range;
use std::sync::Arc;

use super::query::visit_tokens;
use super::{logic_error, text_value, until_nul};
use crate::definition::unquote;
use crate::listing::{Source, listing};
use crate::tokenize::Tokenizer;
use crate::{
    Cursor, Definition, Operator, Query, Result, Store, Support, Table, Target, Value, metering,
};

#[derive(Debug)]
pub(crate) struct TokenTable(Arc<Tokenizer>);

impl TokenTable {
    pub fn connect(definition: &Definition) -> Result<Arc<dyn Table>> {
        let arguments: Vec<_> = definition.arguments.iter().map(|it| unquote(it)).collect();
        let source = Self(Arc::new(Tokenizer::fts3(&arguments)?));
        let names = ["input", "token", "start", "end", "position"];
        Ok(listing(source, &names, &[]))
    }
}

impl Source for TokenTable {
    fn support(target: Target, operator: Operator) -> Support {
        match (target, operator) {
            (Target::Column(0), Operator::Equal) => Support::Required,
            _ => Support::None,
        }
    }

    fn search(&self, store: &dyn Store, query: &Query<'_>) -> Result<Box<dyn Cursor>> {
        let (first, others) = query.constraints.split_first().ok_or_else(logic_error)?;
        let input = first
            .value
            .to_bytes()
            .filter(|_| others.iter().all(|it| it.value == first.value));
        let input = metering::copy(store, &input.unwrap_or_default())?;
        Ok(Box::new(Tokens {
            tokenizer: Arc::clone(&self.0),
            input,
            token: Value::Null,
            range: 0..0,
            count: 0,
        }))
    }
}

struct Tokens {
    tokenizer: Arc<Tokenizer>,
    input: Vec<u8>,
    token: Value,
    range: Range<usize>,
    count: i64,
}

impl Cursor for Tokens {
    fn next(&mut self, store: &dyn Store) -> Result<Option<i64>> {
        let start = self.range.end;
        visit_tokens(
            &self.tokenizer,
            store,
            self.input.split_at(start).1,
            |token, range| {
                self.token = metering::term(store, token)?;
                self.range = start + range.start..start + range.end;
                self.count += 1;
                Ok(false)
            },
        )?;
        Ok((self.range.end > start).then_some(self.count))
    }

    fn column(&mut self, store: &dyn Store, column: usize) -> Result<Value> {
        Ok(match column {
            0 => text_value(store, until_nul(&self.input))?,
            1 => metering::owned(store, self.token.as_ref())?,
            2 => Value::Integer(self.range.start as i64),
            3 => Value::Integer(self.range.end as i64),
            _ => Value::Integer(self.count - 1),
        })
    }
}
