//! ALTER TABLE … RENAME TO in the query of a temporary view, which the engine leaves unchanged when the table is permanent.

use turso_parser::ast::{Expr, Name, OneSelect, QualifiedName, ResultColumn, Select, SelectTable};

use crate::ast::scope::{EMPTY_SCHEMA, Scope};
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::ast::{from_clause, properties};

/// Renames a table of the main schema in a query. `is_hidden` is set if the unqualified name refers to a temporary object.
pub(crate) fn rename_table(select: &mut Select, old: &str, new: &Name, is_hidden: bool) -> Result {
    let mut renamed = Renamed {
        old,
        new,
        is_hidden,
        qualifies: Vec::new(),
    };
    visit::select(select, &Scope::of(&EMPTY_SCHEMA), &mut renamed)
}

struct Renamed<'a> {
    old: &'a str,
    new: &'a Name,
    is_hidden: bool,
    /// For each enclosing query, whether the old name refers to the renamed table when it qualifies a column.
    qualifies: Vec<bool>,
}

impl Renamed<'_> {
    fn qualifies(&self) -> bool {
        self.qualifies.last() == Some(&true)
    }

    fn is_old(&self, name: &Name) -> bool {
        name.as_str().eq_ignore_ascii_case(self.old)
    }

    /// Renames a reference to the table, and returns whether it was one.
    fn table(&self, name: &mut QualifiedName, scope: &Scope<'_>) -> bool {
        let is_main = |database: &Name| database.as_str().eq_ignore_ascii_case("main");
        let database = name.namespace.as_ref();
        let is_it = self.is_old(&name.name)
            && database.map_or(!self.is_hidden, is_main)
            && scope.cte(name).is_none();
        if is_it {
            name.name = self.new.clone();
        }
        is_it
    }

    fn qualifier(&self, name: &mut Name) {
        if self.qualifies() && self.is_old(name) {
            *name = self.new.clone();
        }
    }
}

impl Visitor for Renamed<'_> {
    const NEEDS_NAMES: bool = false;
    const NEEDS_CTE_NAMES: bool = true;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match expr {
            Expr::Qualified(table, _) => self.qualifier(table),
            Expr::InTable { rhs, .. } => {
                self.table(rhs, scope);
            }
            _ => {}
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let mut scope = Scope::within(outer);
        if let Some(with) = &select.with {
            scope.declare(with);
        }
        let mut qualifies = self.qualifies();
        for from in from_clause::froms(select) {
            from_clause::tables(from, &mut |table| {
                let is_called_so = properties::called(table).is_some_and(|name| self.is_old(name));
                let is_renamed = match table {
                    SelectTable::Table(name, alias, _) => {
                        self.table(name, &scope) && alias.is_none()
                    }
                    _ => false,
                };
                if is_called_so {
                    qualifies = is_renamed;
                }
            });
        }
        self.qualifies.push(qualifies);
        for member in properties::members(select) {
            if let OneSelect::Select { columns, .. } = member {
                for column in columns {
                    if let ResultColumn::TableStar(table) = column {
                        self.qualifier(table);
                    }
                }
            }
        }
        Ok(())
    }

    fn select_done(&mut self, _: &mut Select, _: &Scope<'_>) -> Result {
        self.qualifies.pop();
        Ok(())
    }
}
