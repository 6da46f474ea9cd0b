//! Top-N sort: with ORDER BY and LIMIT, only the rows that can be among the first are computed and sorted.
//!
//! ```sql
//! SELECT name, (SELECT count(*) FROM loan WHERE book = id) FROM book ORDER BY price, name LIMIT 5
//! ```
//!
//! SQLite keeps only N rows while it sorts, where N is LIMIT plus OFFSET. The engine computes, keeps and sorts all rows.
//! This rule edits every [such sort](sort) of a program. Once the sorter has N rows, the last of them is a bound, and a
//! row that does not sort before the bound is skipped. After each batch of further rows, the sorter is
//! [truncated](emit) to its first N rows, which tightens the bound.
//!
//! A row is skipped as soon as its keys are known, before its other columns and their subqueries are
//! evaluated. If the [first key](first_key) is a column, it is also tested before the tables that are joined to its own.
//!
//! Rows that exceed the sorter's buffer are [held in memory](ferrolite_sql_runtime::budget::held_files) as far as the statement's budget
//! allows. Rows that arrive in order are [returned at once](stream).

mod emit;
mod first_key;
mod flow;
mod sort;
mod stream;

use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::programs::instructions;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::clauses;
use ferrolite_sql_syntax::ast::scope::aliased_in;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Expr, Literal, ResultColumn};

use super::index_order::partial_sort::Exit;
use emit::Emitter;
use flow::Flow;
use sort::Sort;
use stream::Stream;

/// Whether a program may have a sort with LIMIT.
pub(crate) fn may_apply(program: &PreparedProgram) -> bool {
    let mut pairs = instructions(program).zip(instructions(program).skip(1));
    pairs.any(|(first, second)| sort::loop_end(first, second).is_some())
}

/// Bounds the sorts of a program. `call` is any function call.
pub(crate) fn edit(program: &mut PreparedProgram, call: &Insn) -> Result {
    if !may_apply(program) {
        return Ok(());
    }
    // All sorts are analyzed first, because the edit of a subquery's sort adds jumps out of the subquery.
    let (flow, exits) = (Flow::of(program), Exit::all(program));
    let sorts = (0..programs::len(program)).filter_map(|address| {
        let sort = Sort::ending_at(&flow, address)?;
        let stream = exits
            .iter()
            .rev()
            .find_map(|exit| Stream::of(&flow, &sort, exit));
        Some((first_key::find(&flow, &sort), stream, sort))
    });
    for (first_key, stream, sort) in sorts.collect::<Vec<_>>() {
        let mut exits = exits.iter().filter(|it| it.sorter == sort.sorter.cursor_id);
        if stream.is_some() || sort.is_unlimited {
            let stream = stream.map(|it| it.edit(program, &sort));
            let kept = stream.transpose()?.flatten();
            exits
                .filter(|it| Some(it.address()) != kept)
                .try_for_each(|it| it.remove(program))?;
            continue;
        }
        let emitter = Emitter::new(program, &sort);
        let has_exit = exits.clone().next().is_some();
        emitter.reset(program, has_exit)?;
        emitter.filter(program, call)?;
        exits.try_for_each(|exit| emitter.end_loop(program, exit))?;
        // A row that is skipped would not reach the exit.
        if let Some(key) = first_key.filter(|_| !has_exit) {
            emitter.filter_first_key(program, key)?;
        }
    }
    Ok(())
}

/// Resolves a term of ORDER BY that is a column position or a result alias. Any other term is returned unchanged.
pub(crate) fn shown<'e>(term: &'e Expr, columns: &'e [ResultColumn]) -> Option<&'e Expr> {
    match term {
        Expr::Literal(Literal::Numeric(place)) => {
            let before = columns.get(..place.parse::<usize>().ok()?)?;
            clauses::column(before.last()?).filter(|_| !contents::has_star(before))
        }
        Expr::Id(name) => aliased_in(columns, name.as_str()).or(Some(term)),
        term => Some(term),
    }
}
