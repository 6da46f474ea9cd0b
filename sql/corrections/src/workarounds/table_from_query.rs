//! The columns of CREATE TABLE AS have the [names](ferrolite_sql_syntax::ast::description) and the
//! [affinities](ferrolite_sql_syntax::ast::scope::affinity) of the query as it was written.
//!
//! ```sql
//! CREATE TABLE n AS SELECT DISTINCT(name), likely(id) FROM t
//! CREATE TABLE n(name TEXT, id)
//! ```
//!
//! The engine derives the definition from the rewritten query, and fills the table by position. In a compound query it
//! also takes `->` and LIKE for numbers, and a subquery for any value. The names and types are replaced in the text that
//! its program stores, from which it then loads the table, and the affinities in the instruction that builds each row.

use ferrolite_sql_bytecode::instructions::{at_mut, numbered};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Affinity, Insn, PreparedProgram};
use ferrolite_sql_schema::create_table_text::{Edits, TableText};
use ferrolite_sql_syntax::ast::description::Described;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::scope::affinity::compares_like;
use ferrolite_sql_text::literal;
use turso_parser::ast::{CreateTableBody, Stmt};

/// The position of `sql` among the columns of `sqlite_schema`.
const SQL_COLUMN: usize = 4;

/// A column of the new table.
#[derive(Debug)]
pub struct Created {
    name: String,
    /// `None` if it is unknown, in which case the engine's is kept.
    affinity: Option<Affinity>,
}

/// Adds the affinities to the description of a CREATE TABLE AS that no rule has changed yet.
pub fn columns(stmt: &Stmt, described: Vec<Described>, scope: &Scope<'_>) -> Option<Vec<Created>> {
    let Stmt::CreateTable {
        body: CreateTableBody::AsSelect(query),
        ..
    } = stmt
    else {
        return None;
    };
    let (arms, outputs) = (scope.arms(query), scope.outputs(query));
    let is_known = outputs.len() == described.len() && !outputs.iter().any(|it| it.is_unknown);
    let merged = scope.merging_recursion().outputs(query);
    let affinity = |at: usize| {
        let all = outputs.get(at).filter(|_| is_known)?.value?.affinity;
        // The column must not convert what a recursive SELECT returns.
        if merged
            .get(at)?
            .value
            .is_some_and(|it| it.affinity == Affinity::Blob)
        {
            return Some(Affinity::Blob);
        }
        // A CAST in the first arm determines the numeric type.
        let first = arms.first()?.get(at)?.value?.affinity;
        Some(if compares_like(first, all) {
            first
        } else {
            all
        })
    };
    let columns = described.into_iter().enumerate().map(|(at, it)| Created {
        name: it.name,
        affinity: affinity(at),
    });
    Some(columns.collect())
}

/// Sets the names and types of the columns of the table that a program creates.
pub(crate) fn edit(program: &mut PreparedProgram, columns: &[Created]) -> Recognition {
    // With IF NOT EXISTS, the program may do nothing.
    if !numbered(program).any(|(_, it)| matches!(it, Insn::CreateBtree { .. })) {
        return Recognition::Complete;
    }
    redefine(program, columns).map_or(Recognition::Failed, |()| Recognition::Complete)
}

fn redefine(program: &mut PreparedProgram, columns: &[Created]) -> Option<()> {
    let (text, row) = (text_address(program)?, row_address(program)?);
    let Insn::String8 { value, .. } = at_mut(program, text)? else {
        return None;
    };
    let (definition, affinities) = redefined(value, columns)?;
    *value = definition;
    let Insn::MakeRecord {
        affinity_str: Some(applied),
        ..
    } = at_mut(program, row)?
    else {
        return None;
    };
    (applied.len() == affinities.len()).then(|| *applied = affinities)
}

/// Returns the address of the instruction that builds a row of the new table.
fn row_address(program: &PreparedProgram) -> Option<usize> {
    let pairs = numbered(program).zip(numbered(program).skip(1));
    let mut rows = pairs.filter(|((_, one), (_, next))| {
        matches!(
            (one, next),
            (Insn::MakeRecord { .. }, Insn::NewRowid { .. })
        )
    });
    rows.next_back().map(|((address, _), _)| address)
}

/// Returns the address of the instruction that loads the definition.
fn text_address(program: &PreparedProgram) -> Option<usize> {
    let creation = numbered(program).take_while(|(_, it)| !matches!(it, Insn::ParseSchema { .. }));
    let rows = creation.filter_map(|(_, it)| match it {
        Insn::MakeRecord { start_reg, .. } => usize::try_from(*start_reg).ok(),
        _ => None,
    });
    let register = rows.last()? + SQL_COLUMN;
    let mut all = numbered(program);
    let found = all.find(|(_, it)| matches!(it, Insn::String8 { dest, .. } if *dest == register));
    Some(found?.0)
}

/// Returns the corrected definition, and its affinities as `MakeRecord` takes them.
fn redefined(definition: &str, columns: &[Created]) -> Option<(String, String)> {
    let table = TableText::of(definition).filter(|it| it.columns.len() == columns.len())?;
    let mut edits = Edits::default();
    let mut affinities = String::new();
    for (part, column) in table.columns.iter().zip(columns) {
        let name = part.outer().next()?;
        if name.value() != column.name {
            edits.replace(name.start..name.end(), literal::identifier(&column.name));
        }
        let type_text = name.end()..part.range().end;
        let declared = match table.text(type_text.clone()).trim() {
            "" => Affinity::Blob,
            written => Affinity::of_written_type(written),
        };
        let affinity = match column.affinity {
            None => declared,
            Some(Affinity::None) => Affinity::Blob,
            // The same CAST, in a compound query that the statement reads as a table.
            Some(Affinity::Numeric) if declared.is_numeric() => declared,
            Some(affinity) => affinity,
        };
        if affinity != declared {
            let written = format!(" {}", affinity.short_type_name());
            edits.replace(type_text, written.trim_end());
        }
        affinities.push(affinity.aff_mask());
    }
    Some((edits.apply(definition), affinities))
}
