//! Chooses the plan for a query's constraints and order, and returns the columns of its rows.

use std::sync::Arc;

use super::Fts5;
use super::config::{Config, Rank};
use super::functions::{Function, Functions};
use super::query::{self, Expression, Matcher};
use super::ranking::Ranking;
use super::row::{Plan, Row};
use crate::content::{RowidRange, Scan};
use crate::limits::{TermCount, check_length};
use crate::{
    Constraint, Cursor, Direction, Error, Operator, Order, Query, Result, Store, Target, Value,
    ValueRef, metering,
};

/// The combined constraints of a query.
struct Filter<'a> {
    expression: Option<Expression>,
    range: RowidRange,
    rank: Option<ValueRef<'a>>,
}

impl<'a> Filter<'a> {
    fn new(table: &Fts5, store: &dyn Store, constraints: &[Constraint<'a>]) -> Result<Self> {
        let options = &table.options;
        let handle = options.fields.len();
        let (mut operands, mut range, mut rank) = (Vec::new(), RowidRange::ALL, None);
        let mut terms = TermCount::default();
        // Of several malformed queries, SQLite reports the last one.
        for &Constraint {
            target,
            operator,
            value,
        } in constraints.iter().rev()
        {
            match (target, operator) {
                (Target::Rowid, _) => range.restrict(operator, value),
                (Target::Column(column), _) if column > handle => rank = Some(value),
                (Target::Column(column), Operator::Like | Operator::Glob) => {
                    operands.extend(query::from_pattern(
                        store, options, &mut terms, operator, value, column,
                    )?);
                }
                (Target::Column(column), _) => {
                    let column = (column < handle).then_some(column);
                    check_length("query", value)?;
                    let text = metering::text(store, value)?;
                    operands.push(query::parse(store, options, &mut terms, &text, column)?);
                }
            }
        }
        operands.reverse();
        let expression = Expression::all(operands);
        Ok(Self {
            expression,
            range,
            rank,
        })
    }
}

pub(super) struct Fts5Cursor {
    row: Row,
    functions: Functions,
    rank: Option<Rank>,
}

impl Fts5Cursor {
    pub fn open(table: Arc<Fts5>, store: &dyn Store, query: &Query<'_>) -> Result<Self> {
        let filter = Filter::new(&table, store, query.constraints)?;
        let direction = match query.order {
            Some(Order::Rowid(direction)) => direction,
            _ => Direction::Ascending,
        };
        let Some(mut expression) = filter.expression else {
            let Some(relation) = table.content.as_ref().or(table.rowids.as_ref()) else {
                return Err(Error::invalid(format!(
                    "{}: table does not support scanning",
                    table.name
                )));
            };
            let plan = Plan::Scan(Scan::new(relation, filter.range, direction));
            return Ok(Self::new(Row::new(store, table, plan, Vec::new()), None));
        };
        let mut rank = Config::load(store, &table.config)?.rank;
        if let Some(value) = filter.rank {
            check_length("rank function", value)?;
            let text = metering::text(store, value)?;
            let malformed = || Error::invalid(format!("parse error in rank function: {text}"));
            rank = Some(Rank::parse(&text).ok_or_else(malformed)?);
        }
        let mut phrases = Vec::new();
        expression.for_each_phrase(&mut |phrase| {
            metering::push(store, &mut phrases, Arc::clone(phrase))
        })?;
        let reader = table.index.reader(store)?;
        let plan = match query.order {
            Some(Order::Rank(direction)) => {
                let is_numeric = matches!(resolve(rank.as_ref())?.0, Function::Bm25);
                Plan::Ranked(Ranking::new(
                    reader,
                    expression,
                    filter.range,
                    direction,
                    is_numeric,
                ))
            }
            _ => Plan::Match(Matcher::new(
                store,
                reader,
                &expression,
                filter.range,
                direction,
            )?),
        };
        let mut cursor = Self::new(Row::new(store, table, plan, phrases), rank);
        cursor.rank_matches(store)?;
        Ok(cursor)
    }

    fn new(row: Row, rank: Option<Rank>) -> Self {
        let functions = Functions::default();
        Self {
            row,
            functions,
            rank,
        }
    }

    /// Makes the next pass of a ranking over the matches, and returns whether one was left.
    fn rank_matches(&mut self, store: &dyn Store) -> Result<bool> {
        let Plan::Ranked(ranking) = &mut self.row.plan else {
            return Ok(false);
        };
        let Some((matcher, mut ranks)) = ranking.begin_pass(store)? else {
            return Ok(false);
        };
        let (function, arguments) = resolve(self.rank.as_ref())?;
        let mut plan = std::mem::replace(&mut self.row.plan, Plan::Match(matcher));
        while let Some(rowid) = self.row.advance(store)? {
            let rank = self
                .functions
                .call(store, &mut self.row, function, &arguments)?;
            ranks.push(store, rank, rowid)?;
        }
        if let Plan::Ranked(ranking) = &mut plan {
            ranking.end_pass(store, ranks)?;
        }
        self.row.plan = plan;
        Ok(true)
    }

    fn rank(&mut self, store: &dyn Store) -> Result<Value> {
        match &self.row.plan {
            Plan::Scan(_) => Ok(Value::Null),
            Plan::Ranked(ranking) if let Some(rank) = ranking.rank() => Ok(Value::Real(rank)),
            _ => {
                let (function, arguments) = resolve(self.rank.as_ref())?;
                self.functions
                    .call(store, &mut self.row, function, &arguments)
            }
        }
    }

    /// A missing shadow row is not damage if the session has just deleted the current row.
    fn null_if_deleted(&self, store: &dyn Store, result: Result<Value>) -> Result<Value> {
        match result {
            Err(Error::Corrupt) if self.row.was_deleted(store)? => Ok(Value::Null),
            other => other,
        }
    }
}

impl Cursor for Fts5Cursor {
    fn next(&mut self, store: &dyn Store) -> Result<Option<i64>> {
        match self.row.advance(store)? {
            None if self.rank_matches(store)? => self.row.advance(store),
            found => Ok(found),
        }
    }

    fn column(&mut self, store: &dyn Store, column: usize) -> Result<Value> {
        let result = match column.checked_sub(self.row.table.options.fields.len()) {
            None => self.row.values(store).and_then(|values| {
                metering::owned(
                    store,
                    values.get(column).map_or(ValueRef::Null, Value::as_ref),
                )
            }),
            Some(0) => Ok(Value::Null),
            Some(_) => self.rank(store),
        };
        self.null_if_deleted(store, result)
    }

    fn call(&mut self, store: &dyn Store, name: &str, arguments: &[ValueRef<'_>]) -> Result<Value> {
        let result = self
            .functions
            .call(store, &mut self.row, Function::named(name)?, arguments);
        self.null_if_deleted(store, result)
    }
}

fn resolve(rank: Option<&Rank>) -> Result<(Function, Vec<ValueRef<'_>>)> {
    let Some(rank) = rank else {
        return Ok((Function::Bm25, Vec::new()));
    };
    let arguments = rank.arguments.iter().map(Value::as_ref);
    Ok((Function::named(&rank.function)?, arguments.collect()))
}
