//! The tables and columns of a query that an expression refers to.

use ferrolite_sql_bytecode::CollationSeq;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::equivalence::{is_same, operands};
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::row_values::{core, unwrapped};
use ferrolite_sql_syntax::ast::scope::{ROWID, ResolvedColumn, Scope, Source};
use ferrolite_sql_syntax::ast::visit::{self, Mode};
use limbo_core::schema::{Column, EXPR_INDEX_SENTINEL, Index, IndexColumn};
use turso_parser::ast::{Expr, Over, Select};

use super::{Member, Query, Set};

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

/// What expressions contain.
#[derive(Clone, Copy, Default)]
pub(super) struct Uses<'a> {
    /// The tables that they refer to. A name that cannot be resolved may refer to all.
    pub(super) tables: Set,
    /// They refer to a table of an enclosing query. NEW and OLD are constants.
    pub(super) is_outer: bool,
    /// A subquery refers to this query or an enclosing one.
    pub(super) has_correlated_query: bool,
    pub(super) has_aggregate: bool,
    /// The first window.
    pub(super) window: Option<&'a Over>,
}

/// The last bit stands for all further columns.
pub(super) fn column_bit(at: usize) -> u64 {
    1 << at.min(u64::BITS as usize - 1)
}

impl<'a> Member<'a> {
    pub(crate) fn column(&self, operand: Operand<'_>) -> Option<&'a Column> {
        match operand {
            Operand::Column(at) => self.table?.columns().get(at),
            Operand::Rowid | Operand::Expr(_) => None,
        }
    }

    /// Returns what a column of one of its indexes contains.
    pub(crate) fn operand(&self, key: &'a IndexColumn) -> Operand<'a> {
        match (&key.expr, key.pos_in_table) {
            (Some(expr), EXPR_INDEX_SENTINEL) => Operand::Expr(core(expr)),
            (_, at) => self.operand_at(Some(at)),
        }
    }

    fn operand_at(&self, column: Option<usize>) -> Operand<'a> {
        let operand = column.map_or(Operand::Rowid, Operand::Column);
        match self.column(operand).is_some_and(Column::is_rowid_alias) {
            true => Operand::Rowid,
            false => operand,
        }
    }

    /// Whether an operand is the rowid or any column of an index.
    pub(crate) fn is_indexed(&self, operand: Operand<'_>) -> bool {
        let mut keys = self.indexes.iter().flat_map(|it| &it.columns);
        operand == Operand::Rowid || keys.any(|key| self.operand(key) == operand)
    }

    /// Whether an index has all columns of the table that the query reads.
    pub(crate) fn is_covered_by(&self, index: &Index) -> bool {
        let positions = index.columns.iter().map(|it| it.pos_in_table);
        let early = positions.filter(|at| *at < u64::BITS as usize - 1);
        self.used.get() & !early.fold(0, |all, at| all | column_bit(at)) == 0
    }

    pub(super) fn use_column(&self, column: Option<usize>) {
        if let Operand::Column(at) = self.operand_at(column) {
            self.used.set(self.used.get() | column_bit(at));
        }
    }
}

impl<'a> Query<'a> {
    /// Returns the table of an expression that refers to exactly one, and what it is of that table.
    pub(super) fn operand(&self, expr: &'a Expr) -> Option<(usize, Operand<'a>)> {
        if let Some(column) = self.scope.column(expr) {
            let at = self.position(column.source)?;
            return Some((at, self.tables.get(at)?.operand_at(column.column)));
        }
        if let Some(at) = self.hidden_rowid(expr) {
            return Some((at, Operand::Rowid));
        }
        let tables = Some(expr)
            .filter(|it| !is_column(it))
            .map(|it| self.uses(it).tables)?;
        (tables.is_power_of_two()).then(|| (tables.ilog2() as usize, Operand::Expr(expr)))
    }

    /// Returns the WITHOUT ROWID table whose rowid an expression is. Only the rules can refer to it.
    fn hidden_rowid(&self, expr: &Expr) -> Option<usize> {
        let Expr::Qualified(table, column) = expr else {
            return None;
        };
        let at = self
            .sources()
            .iter()
            .position(|it| it.name.eq_ignore_ascii_case(table.as_str()))?;
        (self.tables.get(at)?.table.is_some() && ROWID.contains(&column.as_str())).then_some(at)
    }

    fn position(&self, source: &Source) -> Option<usize> {
        self.sources()
            .iter()
            .position(|it| std::ptr::eq(it, source))
    }

    /// Returns what an expression contains, and records the columns that it reads.
    pub(super) fn uses(&self, expr: &'a Expr) -> Uses<'a> {
        self.uses_all([expr])
    }

    pub(super) fn uses_all(&self, exprs: impl IntoIterator<Item = &'a Expr>) -> Uses<'a> {
        let mut uses = Uses::default();
        exprs
            .into_iter()
            .for_each(|it| self.add_uses(it, &mut uses));
        uses
    }

    fn add_uses(&self, expr: &'a Expr, uses: &mut Uses<'a>) {
        match expr {
            Expr::Literal(_) | Expr::Variable(_) => {}
            _ if is_column(expr) => match self.scope.column(expr) {
                Some(column) => _ = self.add_column(&column, uses),
                None if let Some(at) = self.hidden_rowid(expr) => uses.tables |= 1 << at,
                // The scope of a LATERAL subquery lacks the tables on its left.
                None if matches!(expr, Expr::Qualified(table, _) if self.scope.lacks_table(table.as_str())) => {
                    uses.is_outer = true
                }
                None => uses.tables |= (1 << self.tables.len()) - 1,
            },
            Expr::Binary(left, _, right) => {
                self.add_uses(left, uses);
                self.add_uses(right, uses);
            }
            Expr::Subquery(query) | Expr::Exists(query) => self.add_query(query, uses),
            Expr::InSelect { lhs, rhs, .. } => {
                self.add_uses(lhs, uses);
                self.add_query(rhs, uses);
            }
            _ => {
                if let Some((.., tail)) = contents::call(expr) {
                    uses.has_aggregate |= contents::is_aggregate(expr);
                    uses.window = uses.window.or(tail.over_clause.as_deref());
                    tail.filter_clause
                        .iter()
                        .for_each(|it| self.add_uses(it, uses));
                }
                match expr {
                    Expr::InTable { lhs, .. } => self.add_uses(lhs, uses),
                    Expr::MergedColumn(parts) => {
                        parts.iter().for_each(|it| self.add_uses(it, uses))
                    }
                    _ => operands(expr)
                        .into_iter()
                        .for_each(|it| self.add_uses(it, uses)),
                }
            }
        }
    }

    fn add_query(&self, query: &Select, uses: &mut Uses<'a>) {
        let add = |expr: &mut Expr, scope: &Scope<'_>| {
            if is_column(expr)
                && let Some(column) = scope.column(expr)
            {
                uses.has_correlated_query |= self.add_column(&column, uses);
            }
        };
        if visit::all_exprs(&mut query.clone(), self.scope, Mode::NAMES, add).is_err() {
            (uses.tables, uses.has_correlated_query) = ((1 << self.tables.len()) - 1, true);
        }
    }

    /// Returns whether the column belongs to this query or an enclosing one.
    fn add_column(&self, column: &ResolvedColumn<'_>, uses: &mut Uses<'a>) -> bool {
        let at = self.position(column.source);
        if let Some((at, table)) = at.and_then(|at| Some((at, self.tables.get(at)?))) {
            uses.tables |= 1 << at;
            table.use_column(column.column);
            return true;
        }
        let is_outer = !column.source.is_row && self.scope.has(column.source);
        uses.is_outer |= is_outer;
        is_outer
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
