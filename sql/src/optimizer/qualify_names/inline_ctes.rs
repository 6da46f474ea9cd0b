//! Inlining of common table expressions: each becomes a subquery at every reference, or is left in its WITH.

use std::cell::{Cell, OnceCell};
use std::collections::HashMap;

use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, Materialized, Name, QualifiedName, Select, SelectTable, With};

use super::scope::{Definition, Frame};
use super::{ColumnNaming, Names, ambiguous};
use crate::ast::from_clause;
use crate::ast::properties::{self, MAIN};
use crate::ast::scope::Scope;
use crate::ast::visit::{self, Descend, Result, Visitor};

/// The maximum number of inlined copies in one statement.
const MAX_COPIES: usize = 512;

/// Counts the references to tables in a query, by lowercase name.
#[derive(Debug, Default, Clone)]
pub(super) struct Mentions {
    counts: HashMap<String, usize>,
    /// Names that are shadowed by an inner WITH, once for each such enclosing WITH.
    hidden: Vec<String>,
}

impl Mentions {
    pub(super) fn within(query: &mut Select, schema: &Schema) -> Result<Self> {
        let mut mentions = Self::default();
        visit::select(query, &Scope::of(schema), &mut mentions)?;
        Ok(mentions)
    }

    fn of(&self, name: &Name) -> usize {
        let name = name.as_str().to_ascii_lowercase();
        self.counts.get(&name).copied().unwrap_or_default()
    }

    fn note(&mut self, name: &QualifiedName) {
        let small = name.name.as_str().to_ascii_lowercase();
        if name.namespace.is_none() && !self.hidden.contains(&small) {
            *self.counts.entry(small).or_default() += 1;
        }
    }
}

impl Visitor for Mentions {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::InTable { rhs, .. } = expr {
            self.note(rhs);
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        for table in select.with.iter().flat_map(|with| &with.ctes) {
            self.hidden
                .push(table.tbl_name.as_str().to_ascii_lowercase());
        }
        for from in from_clause::froms(select) {
            from_clause::tables(from, &mut |table| {
                if let SelectTable::Table(name, ..) = table {
                    self.note(name);
                }
            });
        }
        Ok(())
    }

    fn select_done(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        let own = select.with.as_ref().map_or(0, |with| with.ctes.len());
        self.hidden.truncate(self.hidden.len().saturating_sub(own));
        Ok(())
    }
}

impl Names<'_> {
    /// Registers the common table expressions of a WITH. Those that are not inlined are qualified and left in it.
    /// `around` counts the references in its query.
    pub(super) fn define(
        &mut self,
        with: &mut Option<With>,
        around: &Mentions,
        frame: &mut Frame<'_>,
    ) -> Result {
        let Some(With {
            recursive,
            mut ctes,
        }) = with.take()
        else {
            return Ok(());
        };
        let mut inside = Vec::with_capacity(ctes.len());
        for text in &mut ctes {
            inside.push(Mentions::within(&mut text.select, self.schema)?);
        }
        // A table that another one refers to is used as often as that one is built.
        let mut built = vec![1; ctes.len()];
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
                || uses > 1 && !properties::is_plain(&mut text.select, self.schema)?;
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
            frame.defined.push(Definition {
                text: text.clone(),
                kept,
                columns: OnceCell::new(),
                is_open: Cell::new(false),
            });
        }
        frame.defined.reverse();
        let mut kept = Vec::new();
        for definition in &frame.defined {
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
        frame: &Frame<'_>,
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
        frame: &Frame<'_>,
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
