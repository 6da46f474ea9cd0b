//! The tables and columns of a query that an expression refers to.

use ferrolite_sql_bytecode::CollationSeq;
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::{ResolvedColumn, Scope, Source, aliased_in};
use ferrolite_sql_syntax::ast::visit::{self, Mode};
use ferrolite_sql_syntax::ast::{clauses, patterns};
use limbo_core::schema::{Column, Index};
use turso_parser::ast::Expr;

use super::{Query, Set};

/// A value of a row that an index may contain.
#[derive(Clone, Copy)]
pub(crate) enum Operand<'a> {
    Rowid,
    Column(usize),
    Expr(&'a Expr),
}

impl PartialEq for Operand<'_> {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Rowid, Self::Rowid) => true,
            (Self::Column(one), Self::Column(other)) => one == other,
            (Self::Expr(one), Self::Expr(other)) => is_same(one, other),
            _ => false,
        }
    }
}

impl<'a> Query<'a> {
    /// Returns the table of an expression that refers to `tables`, if that is exactly one.
    pub(super) fn operand(&self, expr: &'a Expr, tables: Set) -> Option<(usize, Operand<'a>)> {
        let column = self.scope.column(expr);
        let operand = column.map_or(Operand::Expr(expr), |it| operand_of(&it));
        (tables.is_power_of_two()).then(|| (tables.ilog2() as usize, operand))
    }

    pub(super) fn column(&self, table: usize, operand: Operand<'_>) -> Option<&'a Column> {
        match operand {
            Operand::Column(at) => self.tables.get(table)?.table?.columns().get(at),
            Operand::Rowid | Operand::Expr(_) => None,
        }
    }

    pub(super) fn position(&self, source: &Source) -> Option<usize> {
        let mut sources = self.scope.sources.iter();
        sources.position(|it| std::ptr::eq(it, source))
    }

    /// Whether an index has the columns of a table that the result and WHERE refer to.
    pub(crate) fn is_covered_by(&self, table: usize, index: &Index) -> bool {
        let has = |at: usize| index.column_table_pos_to_index_pos(at).is_some();
        let covers = |expr: &Expr| {
            let used = self.uses(expr).into_iter().flat_map(|it| it.columns);
            used.filter(|(of, _)| *of == table).all(|(_, at)| has(at))
        };
        let declared = self.tables.get(table).and_then(|it| it.table);
        let declared = declared.map_or(&[][..], |it| it.columns());
        let mut all = declared.iter().enumerate();
        let has_all = all.all(|(at, column)| column.is_rowid_alias() || has(at));
        let mut columns = self.clauses.columns.iter().map(clauses::column);
        self.clauses.condition.is_none_or(covers) && columns.all(|it| it.map_or(has_all, covers))
    }

    /// Returns what an expression refers to, or `None` if one of its names is not a column.
    pub(super) fn uses(&self, expr: &Expr) -> Option<Uses<'_>> {
        let mut uses = Uses {
            query: self,
            tables: 0,
            columns: Vec::new(),
            may_use_alias: false,
            is_unresolved: false,
        };
        if patterns::is_column(expr) {
            uses.add(expr, self.scope);
        } else if !patterns::is_literal_or_parameter(expr) {
            let add = |it: &mut Expr, scope: &Scope<'_>| {
                if patterns::is_column(it) {
                    uses.add(it, scope);
                }
            };
            visit::all_exprs(&mut expr.clone(), self.scope, Mode::NAMES, add).ok()?;
        }
        (!uses.is_unresolved).then_some(uses)
    }
}

/// The names in an expression.
pub(super) struct Uses<'q> {
    query: &'q Query<'q>,
    pub(super) tables: Set,
    /// The positions of the table and of the column, for each column other than the rowid.
    columns: Vec<(usize, usize)>,
    /// An unqualified name is also the alias of another expression.
    pub(super) may_use_alias: bool,
    is_unresolved: bool,
}

impl Uses<'_> {
    fn add(&mut self, name: &Expr, scope: &Scope<'_>) {
        let Some(column) = scope.column(name) else {
            self.is_unresolved |= std::ptr::addr_eq(scope, self.query.scope);
            return;
        };
        if let Some(table) = self.query.position(column.source) {
            self.tables |= 1 << table;
            if let Operand::Column(at) = operand_of(&column) {
                self.columns.push((table, at));
            }
        }
        if let Expr::Id(name) | Expr::Name(name) = name
            && let Some(aliased) = aliased_in(self.query.clauses.columns, name.as_str())
        {
            self.may_use_alias |= scope.column(aliased).is_none_or(|other| {
                !std::ptr::eq(other.source, column.source) || other.column != column.column
            });
        }
    }
}

pub(super) fn explicit_collation(expr: &Expr) -> Option<CollationSeq> {
    match unwrapped(expr) {
        Expr::Collate(_, name) => CollationSeq::new(name.as_str()).ok(),
        _ => None,
    }
}

pub(super) fn collation_of(column: &ResolvedColumn<'_>) -> Option<CollationSeq> {
    let origin = column.origin()?;
    Some(origin.table.columns().get(origin.column?)?.collation())
}

pub(super) fn operand_of<'a>(column: &ResolvedColumn<'_>) -> Operand<'a> {
    match column.column {
        Some(at) if !column.is_rowid() => Operand::Column(at),
        _ => Operand::Rowid,
    }
}
