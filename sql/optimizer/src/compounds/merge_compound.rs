//! Merge of a compound query whose arms are [sorted](super::arms): it needs no ephemeral index and no further sort, and
//! reads each arm only as far as its own rows are read.
//!
//! ```sql
//! SELECT a FROM (SELECT a FROM t ORDER BY 1 LIMIT -1)
//!     EXCEPT SELECT b AS "ferrolite_merge:e" FROM (SELECT b FROM u ORDER BY 1 LIMIT -1) ORDER BY 1 LIMIT 5
//! ```
//!
//! The alias in the last arm [marks](marker) such a query and lists its operators. The engine gives that name to a column
//! of the index in which it collects the rows. It compiles each subquery to a coroutine. The edit adds a
//! [coroutine for each operator](emit), and makes the output loop of the final sort read the last of them. A program
//! that does not have the expected [layout] remains unchanged, and returns the same rows.
//!
//! An arm of INTERSECT or EXCEPT that skips many rows [seeks](seek) past them, if it reads an index in order.
//!
//! Of rows that are equal but not identical, such as 1 and 1.0, the merge returns the same one as SQLite's does.

mod emit;
mod layout;
mod seek;

use ferrolite_sql_bytecode::instructions::{copy, numbered};
use ferrolite_sql_bytecode::programs::{self, goto};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{CompoundOperator, Name};

use emit::Source;
use layout::Compound;

const MARKER: &str = "ferrolite_merge:";

/// The operators, and their letters in a marker.
const OPERATORS: [(CompoundOperator, char); 4] = [
    (CompoundOperator::UnionAll, 'a'),
    (CompoundOperator::Union, 'u'),
    (CompoundOperator::Intersect, 'i'),
    (CompoundOperator::Except, 'e'),
];

/// Returns the alias for the first column of the last arm.
pub(super) fn marker(operators: impl Iterator<Item = CompoundOperator>) -> Name {
    let known = operators.filter_map(|operator| OPERATORS.iter().find(|it| it.0 == operator));
    let letters: String = known.map(|it| it.1).collect();
    Name::exact(format!("{MARKER}{letters}"))
}

/// Returns the operators that a marker lists.
fn operators(marker: &str) -> Option<Vec<CompoundOperator>> {
    let letters = marker.strip_prefix(MARKER)?.chars();
    let operator = |letter| OPERATORS.iter().find(|it| it.1 == letter).map(|it| it.0);
    letters.map(operator).collect()
}

fn compounds(program: &PreparedProgram) -> impl Iterator<Item = Compound> {
    numbered(program).filter_map(|(address, _)| Compound::starting_at(program, address))
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    compounds(program).next().is_some()
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    for compound in compounds(program).collect::<Vec<_>>() {
        let Some(rows) = Source::of(program, &compound) else {
            continue;
        };
        let output = &compound.output;
        let edits = [
            (compound.start, goto(output.start)),
            (output.open, rows.restart()),
            (output.first, rows.resume(output.next + 1)),
            (
                output.read.start,
                copy(rows.columns, output.columns, compound.width),
            ),
            (
                output.read.start + 1,
                match output.read.len() {
                    2 => Insn::Noop,
                    _ => goto(output.read.end),
                },
            ),
            (output.next, goto(output.first)),
        ];
        for (address, instruction) in edits {
            programs::replace(program, address, instruction)?;
        }
    }
    Ok(())
}
