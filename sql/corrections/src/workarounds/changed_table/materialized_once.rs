//! A materialized CTE is computed once, also if it contains a subquery that refers to the CTE's own tables.
//!
//! ```sql
//! WITH r AS MATERIALIZED (SELECT id, (SELECT count(*) FROM t AS x WHERE x.a > y.a) AS n FROM t AS y)
//! UPDATE t SET a = (SELECT n FROM r WHERE r.id = t.id)
//! ```
//!
//! The engine considers such a CTE correlated, and computes it again from the rows that have changed. One rule marks
//! it with a LIMIT that is never reached. A second finds that limit in the program, and guards the code with `Once`.

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::programs::{self, at, instructions};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties, all_of};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{Materialized, Name, OneSelect, Select, Stmt, With};

use super::{Target, cte_scope, is_correlated};

const MARK: i64 = i64::MAX - 0x0F0E_0D0C;

pub(crate) fn mark(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let Some(target) = Target::of(stmt, scope) else {
        return Ok(());
    };
    let name = Name::exact(target.table.name.clone());
    if TableReferences::in_statement(stmt, scope.schema)?.of(&name) == 0 {
        return Ok(());
    }
    visit::selects_done(stmt, scope, Mode::NAMES, |select, outer| {
        let around = Scope::for_query(select, outer);
        let Some(mut with) = select.with.take() else {
            return Ok(());
        };
        let uses = TableReferences::within(select, outer.schema);
        let marked = uses.and_then(|uses| mark_all(&mut with, uses, &around));
        select.with = Some(with);
        marked
    })?;
    let around = cte_scope(stmt, scope);
    let Some(mut with) = properties::with_of(stmt).and_then(Option::take) else {
        return Ok(());
    };
    let uses = TableReferences::in_statement(stmt, scope.schema);
    let marked = uses.and_then(|uses| mark_all(&mut with, uses, &around));
    if let Some(place) = properties::with_of(stmt) {
        *place = Some(with);
    }
    marked
}

/// `uses` are the references outside the WITH. SQLite also materializes a CTE that is used more than once.
fn mark_all(with: &mut With, mut uses: TableReferences, around: &Scope<'_>) -> Result {
    for cte in &mut with.ctes {
        uses.add(&mut cte.select, around.schema)?;
    }
    for cte in &mut with.ctes {
        let is_materialized = match cte.materialized {
            Materialized::Any => uses.of(&cte.tbl_name) > 1,
            Materialized::Yes => true,
            Materialized::No => false,
        };
        if !is_materialized
            || !may_seem_correlated(&mut cte.select, around)?
            || TableReferences::within(&mut cte.select, around.schema)?.of(&cte.tbl_name) > 0
            || is_correlated(&mut cte.select, around)?
        {
            continue;
        }
        let empty = properties::alone(OneSelect::Values(Vec::new()));
        cte.select = limited(std::mem::replace(&mut cte.select, empty), MARK);
        cte.materialized = Materialized::Yes;
    }
    Ok(())
}

/// Whether a query has a subquery in an expression, or uses a CTE that may have one.
fn may_seem_correlated(query: &mut Select, scope: &Scope<'_>) -> Result<bool> {
    let mut uses_cte = false;
    visit::selects(query, scope, Mode::SYNTAX, |select, outer| {
        from_clause::each_name(select, |name| uses_cte |= outer.cte(name).is_some());
        Ok(())
    })?;
    Ok(uses_cte || ExprProperties::inside(query, scope.schema)?.queries)
}

/// Builds `SELECT * FROM (query) LIMIT limit`, which no optimization flattens.
pub(super) fn limited(select: Select, limit: i64) -> Select {
    let mut all = all_of(build::derived(select, None));
    all.limit = Some(build::limit(build::number(limit)));
    all
}

/// Returns the addresses at which a marked limit is set and then tested.
fn marks(program: &PreparedProgram) -> impl Iterator<Item = usize> {
    let marks = numbered(program).filter(|(address, it)| {
        matches!(it, Insn::Integer { value: MARK, dest }
            if matches!(at(program, address + 1), Some(Insn::IfNot { reg, .. }) if reg == dest))
    });
    marks.map(|(address, _)| address)
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    marks(program).next().is_some()
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    for mark in marks(program).collect::<Vec<_>>() {
        let cursor = instructions(program).skip(mark).find_map(|it| match *it {
            Insn::Insert { cursor, .. }
            | Insn::IdxInsert {
                cursor_id: cursor, ..
            } => Some(cursor),
            _ => None,
        });
        let open = instructions(program).take(mark).position(
            |it| matches!(*it, Insn::OpenEphemeral { cursor_id, .. } if Some(cursor_id) == cursor),
        );
        // The test of the limit jumps to the end of the query.
        let (Some(open), Some(&Insn::IfNot { target_pc, .. })) = (open, at(program, mark + 1))
        else {
            return Ok(Recognition::Failed);
        };
        if !matches!(at(program, open.saturating_sub(1)), Some(Insn::Once { .. })) {
            let once = Insn::Once {
                target_pc_when_reentered: target_pc,
            };
            programs::insert_before(program, open, [once])?;
        }
    }
    Ok(Recognition::Complete)
}
