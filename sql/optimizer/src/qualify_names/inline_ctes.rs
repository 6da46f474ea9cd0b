//! Inlining of common table expressions: each becomes a subquery at every reference, or is left in its WITH.

use std::cell::{Cell, OnceCell};

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{CommonTableExpr, Materialized, Name, QualifiedName, Select, With};

use super::{ColumnNaming, Names, RenamingScope, ambiguous};

/// The maximum number of inlined copies in one statement.
const MAX_COPIES: usize = 512;

/// A common table expression.
pub(super) struct Definition {
    pub(super) text: CommonTableExpr,
    /// Its new name, if it is not inlined.
    pub(super) kept: Option<Name>,
    /// It, or a table that it may read, is nondeterministic.
    is_volatile: bool,
    columns: OnceCell<Vec<String>>,
    /// It is being processed; reaching it again indicates a cycle.
    is_open: Cell<bool>,
}

impl Names<'_> {
    /// Registers the common table expressions of a WITH. Those that are not inlined are qualified and left in it.
    /// `around` counts the references in its query.
    pub(super) fn define(
        &mut self,
        with: &mut Option<With>,
        around: &TableReferences,
        frame: &mut RenamingScope<'_>,
    ) -> Result {
        let Some(With {
            recursive,
            mut ctes,
        }) = with.take()
        else {
            return Ok(());
        };
        let mut inside = Vec::with_capacity(ctes.len());
        let mut is_volatile = false;
        for text in &mut ctes {
            is_volatile |= ExprProperties::inside(&mut text.select, self.schema)?.volatile;
            inside.push(TableReferences::within(&mut text.select, self.schema)?);
        }
        // An outer WITH has not counted the copies of these tables.
        let reads_volatile = inside.iter().flat_map(TableReferences::names).any(|name| {
            let outer = frame.cte(&QualifiedName::single(Name::exact(name.to_owned())));
            outer.is_some_and(|(definition, _)| definition.is_volatile)
        });
        // A table that another one refers to is used as often as that one is built.
        let mut built = vec![1; ctes.len()];
        let mut used = Vec::new();
        for (at, text) in ctes.iter_mut().enumerate().rev() {
            let name = &text.tbl_name;
            let of_others = inside.iter().zip(&built).enumerate();
            let of_others = of_others.filter(|(other, _)| *other != at);
            let of_others = of_others.map(|(_, (mentions, built))| mentions.of(name) * built);
            let uses = around.of(name) + of_others.sum::<usize>();
            let is_recursive = inside.get(at).is_some_and(|own| own.of(name) > 0);
            if uses == 0 {
                // SQLite ignores an unused table too.
                continue;
            }
            let stays = is_recursive
                || text.materialized == Materialized::Yes
                || uses > 1
                    && (reads_volatile || !properties::is_plain(&mut text.select, self.schema)?);
            if let Some(built) = built.get_mut(at)
                && !stays
            {
                *built = uses.min(MAX_COPIES);
            }
            let kept = stays.then(|| {
                let mut name = self.unique(&text.tbl_name);
                let of_schema = |name: &Name| self.schema.get_table(MAIN, name.as_str());
                while of_schema(&name).is_some() {
                    name = self.unique(&name);
                }
                name
            });
            used.push(Definition {
                text: text.clone(),
                kept,
                is_volatile: is_volatile || reads_volatile,
                columns: OnceCell::new(),
                is_open: Cell::new(false),
            });
        }
        for definition in used.into_iter().rev() {
            let name = definition.text.tbl_name.as_str().to_owned();
            frame.ctes.bind(name, definition);
        }
        let mut kept = Vec::new();
        for definition in frame.ctes.values() {
            let Some(name) = &definition.kept else {
                continue;
            };
            let mut text = definition.text.clone();
            self.select(&mut text.select, frame, ColumnNaming::Unique(&text.columns))?;
            text.tbl_name = name.clone();
            kept.push(text);
        }
        if !kept.is_empty() {
            *with = Some(With {
                recursive,
                ctes: kept,
            });
        }
        Ok(())
    }

    /// Returns the qualified query of a common table expression, and its columns.
    pub(super) fn definition(
        &mut self,
        definition: &Definition,
        frame: &RenamingScope<'_>,
        mut select: Select,
    ) -> Result<(Select, Vec<String>)> {
        self.copies += 1;
        if self.copies > MAX_COPIES || definition.is_open.replace(true) {
            return ambiguous();
        }
        let shown = ColumnNaming::Unique(&definition.text.columns);
        let columns = self.select(&mut select, frame, shown)?;
        definition.is_open.set(false);
        Ok((select, columns))
    }

    /// Returns the columns of a common table expression that is not inlined.
    pub(super) fn columns_of(
        &mut self,
        definition: &Definition,
        frame: &RenamingScope<'_>,
    ) -> Result<Vec<String>> {
        if let Some(columns) = definition.columns.get() {
            return Ok(columns.clone());
        }
        // The first arm determines them. It cannot be recursive.
        let mut first = definition.text.select.clone();
        first.body.compounds.clear();
        first.order_by.clear();
        first.limit = None;
        let (_, columns) = self.definition(definition, frame, first)?;
        Ok(definition.columns.get_or_init(|| columns).clone())
    }
}
