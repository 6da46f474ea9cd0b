//! All copies of a nondeterministic common table expression have the same rows.
//!
//! ```sql
//! WITH w AS (SELECT abs(random()) % 9 AS n) SELECT n FROM t, w LIMIT (SELECT n FROM w)
//! ```
//!
//! Before such a table is [copied](crate::workarounds::cte_scope), its query is materialized under column names that are unique in the
//! statement. They identify the copies in the program, where all but the first are replaced by a cursor on the first.

use std::collections::{HashMap, HashSet};

use ferrolite_sql_bytecode::instructions::{numbered, table_of};
use ferrolite_sql_bytecode::programs::{self, address, at};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::properties::{self, all_of};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Result, Visitor};
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_syntax::edits::nesting::unique_names;
use turso_parser::ast::{
    IndexedColumn, Materialized, Name, QualifiedName, Select, SelectTable, Stmt, With,
};

const PREFIX: &str = "ferrolite_once:";

/// Marks the tables that are read several times and have one of these lowercase names.
pub(crate) fn mark(stmt: &mut Stmt, scope: &Scope<'_>, names: HashSet<String>) -> Result {
    let mut marker = Marker { names, marked: 0 };
    visit::statement(stmt, scope, &mut marker)?;
    if let Some(mut with) = properties::with_of(stmt).and_then(Option::take) {
        let references = TableReferences::in_statement(stmt, scope.schema)?;
        marker.with(&mut with, references, scope)?;
        if let Some(place) = properties::with_of(stmt) {
            *place = Some(with);
        }
    }
    Ok(())
}

struct Marker {
    names: HashSet<String>,
    marked: usize,
}

impl Visitor for Marker {
    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        if let Some(mut with) = query.with.take() {
            let references = TableReferences::within(query, outer.schema)?;
            self.with(&mut with, references, outer)?;
            query.with = Some(with);
        }
        Ok(())
    }
}

impl Marker {
    fn with(
        &mut self,
        with: &mut With,
        mut references: TableReferences,
        outer: &Scope<'_>,
    ) -> Result {
        let scope = Scope::for_with(Some(with), outer);
        for table in &mut with.ctes {
            references.add(&mut table.select, outer.schema)?;
        }
        for table in &mut with.ctes {
            let name = table.tbl_name.clone();
            let recursions = TableReferences::within(&mut table.select, outer.schema)?.of(&name);
            let outputs = scope.outputs(&rows_of(&name));
            if references.of(&name) < recursions + 2
                || table.materialized == Materialized::No
                || !self.names.contains(&name.as_str().to_ascii_lowercase())
                || outputs.iter().any(|it| it.is_unknown)
            {
                continue;
            }
            self.marked += 1;
            let (mut once, mut ctes) = (table.clone(), Vec::new());
            if recursions > 0 {
                ctes.push(table.clone());
                once.select = rows_of(&name);
            }
            once.tbl_name = Name::exact(format!("{PREFIX}{}", self.marked));
            once.columns = (0..outputs.len())
                .map(|at| column(format!("{PREFIX}{}:{at}", self.marked)))
                .collect();
            once.materialized = Materialized::Yes;
            table.columns = unique_names(&outputs).into_iter().map(column).collect();
            table.select = rows_of(&once.tbl_name);
            ctes.push(once);
            table.select.with = Some(With {
                recursive: recursions > 0,
                ctes,
            });
        }
        Ok(())
    }
}

fn rows_of(table: &Name) -> Select {
    all_of(SelectTable::Table(
        QualifiedName::single(table.clone()),
        None,
        None,
    ))
}

fn column(name: String) -> IndexedColumn {
    build::listed(Name::exact(name))
}

/// A subroutine that fills a marked table. A correlated table has none, and SQLite too computes it for each reference.
#[derive(Clone, Copy)]
struct Fill {
    start: usize,
    end: usize,
    cursor: usize,
    return_reg: usize,
}

fn fills(program: &PreparedProgram) -> impl Iterator<Item = (String, Fill)> {
    numbered(program).filter_map(|(start, instruction)| {
        let (
            &Insn::Once {
                target_pc_when_reentered,
            },
            &Insn::OpenEphemeral {
                cursor_id: cursor, ..
            },
        ) = (instruction, at(program, start + 1)?)
        else {
            return None;
        };
        let name = table_of(program, cursor)?
            .columns()
            .first()?
            .name
            .as_ref()?;
        let end = address(target_pc_when_reentered)?;
        match *at(program, end)? {
            Insn::Return { return_reg, .. } if name.starts_with(PREFIX) => Some((
                name.clone(),
                Fill {
                    start,
                    end,
                    cursor,
                    return_reg,
                },
            )),
            _ => None,
        }
    })
}

pub(crate) fn has_copies(program: &PreparedProgram) -> bool {
    fills(program).nth(1).is_some()
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let mut originals = HashMap::new();
    for (name, copy) in fills(program).collect::<Vec<_>>() {
        let original = *originals.entry(name).or_insert(copy);
        if original.start != copy.start {
            let fill = Insn::Gosub {
                target_pc: programs::target(original.start),
                return_reg: original.return_reg,
            };
            let open = Insn::OpenDup {
                new_cursor_id: copy.cursor,
                original_cursor_id: original.cursor,
            };
            programs::insert_before(
                program,
                copy.start + 1,
                [fill, open, programs::goto(copy.end)],
            )?;
        }
    }
    Ok(Recognition::Complete)
}
