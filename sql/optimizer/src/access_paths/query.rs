//! Analysis of a query: its tables, the conditions that an index can serve, and the order that it needs.
//!
//! Names need not be qualified. The analysis borrows the statement, and copies only its subqueries.

mod conditions;
mod keys;
mod names;

use std::cell::Cell;
use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_syntax::ast::patterns::is_one_of;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::{Scope, Source};
use ferrolite_sql_syntax::ast::{clauses, properties};
use limbo_core::schema::{Index, Schema, Table};
use turso_parser::ast::{
    Expr, FromClause, Indexed, OneSelect, ResultColumn, Select, SelectTable, SortedColumn,
    UnaryOperator, WindowDef,
};

use super::cost::Estimate;
use super::statistics;
pub(crate) use crate::conditions::comparisons::Test;
pub(crate) use conditions::{Choice, Conjunct, Term};
pub(crate) use keys::Key;
pub(crate) use names::Operand;

/// A bit set of the tables of a query, by their written position. The engine joins at most 63.
pub(crate) type Set = u64;

/// Returns the bit of a conjunct in a set. The last bit stands for all further conjuncts.
pub(super) fn bit(conjunct: usize) -> u64 {
    1 << conjunct.min(u64::BITS as usize - 1)
}

/// The parts of a query, an UPDATE or a DELETE that are analysed.
#[derive(Clone, Copy, Default)]
pub(crate) struct Clauses<'a> {
    pub(crate) columns: &'a [ResultColumn],
    pub(crate) from: Option<&'a FromClause>,
    /// The table that the statement changes. It follows those of FROM.
    pub(crate) target: Option<Target<'a>>,
    pub(crate) condition: Option<&'a Expr>,
    pub(crate) group_by: &'a [Box<Expr>],
    having: Option<&'a Expr>,
    windows: &'a [WindowDef],
    pub(crate) order_by: &'a [SortedColumn],
    pub(crate) demand: Demand,
}

/// Which of the rows of a query are read.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Demand {
    #[default]
    All,
    /// Those up to a LIMIT.
    First,
    /// Those that a [merge](crate::compounds::merge_compound) with LIMIT asks for. `LIMIT (-1)` marks its arms.
    Merged,
}

impl Demand {
    /// Returns the demand for each arm of a query.
    pub(crate) fn of(select: &Select) -> Self {
        match select.limit.as_ref().map(|it| &*it.expr) {
            _ if !select.body.compounds.is_empty() && !select.order_by.is_empty() => Self::All,
            None | Some(Expr::Unary(UnaryOperator::Negative, _)) => Self::All,
            Some(count) if matches!(unwrapped(count), Expr::Unary(UnaryOperator::Negative, _)) => {
                Self::Merged
            }
            Some(_) => Self::First,
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    pub(crate) hint: Option<&'a Indexed>,
    pub(crate) accepts_hint: bool,
}

impl<'a> Clauses<'a> {
    /// Returns `None` for an arm without FROM.
    pub(crate) fn of(
        one: &'a OneSelect,
        order_by: &'a [SortedColumn],
        demand: Demand,
    ) -> Option<Self> {
        let OneSelect::Select {
            columns,
            from: Some(from),
            where_clause,
            group_by,
            window_clause,
            ..
        } = one
        else {
            return None;
        };
        Some(Self {
            columns,
            group_by: group_by.as_ref().map_or(&[], |it| &it.exprs),
            having: group_by.as_ref().and_then(|it| it.having.as_deref()),
            windows: window_clause,
            order_by,
            demand,
            ..Self::filter(Some(from), where_clause.as_deref())
        })
    }

    pub(crate) fn filter(from: Option<&'a FromClause>, condition: Option<&'a Expr>) -> Self {
        Self {
            from,
            condition,
            ..Self::default()
        }
    }
}

/// Whether a LIMIT may end the arms of a query early.
pub(crate) fn has_limit(select: &Select) -> bool {
    Demand::of(select) != Demand::All
}

/// Returns what `decide` concludes about a query with a single arm.
pub(crate) fn analyse<T>(
    select: &Select,
    outer: &Scope<'_>,
    decide: impl FnOnce(&Query<'_>) -> Option<T>,
) -> Option<T> {
    let only = Some(&select.body.select).filter(|_| select.body.compounds.is_empty())?;
    let clauses = Clauses::of(only, &select.order_by, Demand::of(select))?;
    let around = Scope::for_query(select, outer);
    decide(&Query::of(
        clauses,
        &Scope::for_from(clauses.from, &around),
    )?)
}

pub(crate) struct Query<'a> {
    pub(crate) schema: &'a Schema,
    pub(crate) clauses: Clauses<'a>,
    pub(crate) tables: Vec<Member<'a>>,
    /// The conjuncts of WHERE, followed by those of each ON.
    pub(crate) conjuncts: Vec<Conjunct<'a>>,
    /// The leading terms of the order in which the rows are needed, as far as each belongs to one table.
    pub(crate) keys: Vec<Key<'a>>,
    /// The number of all terms of that order.
    pub(crate) key_count: usize,
    /// LIMIT applies to the rows or groups, and not to the result of a window function or of an aggregate of all rows.
    pub(crate) is_limited: bool,
    /// Only the first rows in that order are needed.
    pub(crate) stops_early: bool,
    scope: &'a Scope<'a>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Table,
    /// A subquery or a common table expression.
    Subquery,
    /// A common table expression within its own recursive step.
    Recursive,
    /// `json_each` or `json_tree`.
    Function,
    /// Any other virtual table, or a table whose indexes are unknown.
    Other,
}

/// A table, subquery or table-valued function of a query.
pub(crate) struct Member<'a> {
    pub(crate) kind: Kind,
    /// `None` for the table that a statement changes.
    pub(crate) written: Option<&'a SelectTable>,
    /// `None` unless its kind is [`Table`](Kind::Table).
    pub(crate) table: Option<&'a Table>,
    pub(crate) indexes: Vec<&'a Index>,
    pub(crate) hint: Option<&'a Indexed>,
    /// It is the right side of a LEFT JOIN, and no condition rejects its row of NULLs.
    pub(crate) is_left: bool,
    /// The tables that must be read before it.
    pub(crate) follows: Set,
    /// The estimate for reading all of its rows.
    pub(crate) whole: Estimate,
    /// ANALYZE has counted its rows.
    pub(crate) is_counted: bool,
    /// It is a subquery that materializes nothing, and may therefore run for many rows.
    pub(crate) is_of_tables: bool,
    /// The conditions by which its rows can be found: those of its ON if it [`is_left`](Self::is_left).
    pub(crate) terms: Vec<Term<'a>>,
    pub(crate) choices: Vec<Choice<'a>>,
    /// The [bits](names::column_bit) of the columns that the query reads.
    used: Cell<u64>,
}

impl<'a> Query<'a> {
    /// Analyses a query whose tables are those of `scope`, unless it has a RIGHT, FULL or parenthesized join, USING or NATURAL.
    pub(crate) fn of(clauses: Clauses<'a>, scope: &'a Scope<'a>) -> Option<Self> {
        let mut query = Self {
            schema: scope.schema,
            clauses,
            tables: Vec::with_capacity(scope.sources.len()),
            conjuncts: Vec::new(),
            keys: Vec::new(),
            key_count: 0,
            is_limited: false,
            stops_early: false,
            scope,
        };
        query.add_tables()?;
        query.add_conditions()?;
        query.add_order();
        Some(query)
    }

    /// Whether the tables can be read only in their written order.
    pub(crate) fn is_fixed(&self) -> bool {
        let mut tables = self.tables.iter().enumerate();
        tables.all(|(at, table)| table.follows == (1 << at) - 1)
    }

    pub(crate) fn sources(&self) -> &'a [Source] {
        &self.scope.sources
    }

    fn add_tables(&mut self) -> Option<()> {
        let mut sources = Some(self.sources())
            .filter(|it| it.len() < Set::BITS as usize)?
            .iter();
        let joins = || self.clauses.from.into_iter().flat_map(clauses::tables);
        for (at, (written, operator)) in joins().enumerate() {
            let source = sources.next().filter(|it| it.merged.is_empty())?;
            if properties::is_right(operator) || properties::is_natural(operator) {
                return None;
            }
            let mut member = self.member(source, Some(written));
            member.is_left = properties::is_left(operator);
            let is_lateral = match written {
                SelectTable::Table(_, _, hint) => {
                    member.hint = hint.as_ref();
                    false
                }
                SelectTable::Select { lateral, .. } => *lateral,
                SelectTable::TableCall(name, arguments, _) => {
                    if is_one_of(name.name.as_str(), &["json_each", "json_tree"])
                        && !arguments.is_empty()
                    {
                        (member.kind, member.whole) = (Kind::Function, Estimate::CALL);
                    }
                    false
                }
                SelectTable::Sub(..) => return None,
            };
            if is_lateral || properties::is_cross(operator) {
                member.follows = (1 << at) - 1;
            }
            self.tables.push(member);
        }
        if let Some(target) = self.clauses.target {
            let member = self.member(sources.next()?, None);
            self.tables.push(Member {
                hint: target.hint,
                ..member
            });
        }
        for (at, (written, _)) in joins().enumerate() {
            if let SelectTable::TableCall(_, arguments, _) = written {
                let needs = self.uses_all(arguments.iter().map(|it| &**it)).tables;
                let member = self.tables.get_mut(at)?;
                member.follows |= needs & ((1 << at) - 1);
                if needs >> at != 0 {
                    member.kind = Kind::Other;
                }
            }
        }
        Some(())
    }

    fn member(&self, source: &'a Source, written: Option<&'a SelectTable>) -> Member<'a> {
        let mut member = Member {
            kind: Kind::Other,
            written,
            table: None,
            indexes: Vec::new(),
            hint: None,
            is_left: false,
            follows: 0,
            whole: Estimate::SOME,
            is_counted: false,
            is_of_tables: false,
            terms: Vec::new(),
            choices: Vec::new(),
            used: Cell::new(0),
        };
        let Some(table) = source.table() else {
            member.kind = Kind::Subquery;
            return member;
        };
        let name = table.get_name();
        let indexes: Vec<&Index> = self
            .schema
            .get_indices(MAIN, name)
            .map(|it| &**it)
            .collect();
        // The name of a hidden table leads to the indexes of the temporary one.
        let is_hidden = temporary::has_any(self.schema)
            && !(self.schema.get_table(MAIN, name)).is_some_and(|it| Arc::ptr_eq(&it, table));
        let is_stored = matches!(&**table, Table::BTree(it) if it.has_rowid);
        if is_stored && !is_hidden && indexes.iter().all(|it| it.index_method.is_none()) {
            let count = statistics::row_count(name, self.schema);
            (member.kind, member.table, member.indexes) = (Kind::Table, Some(&**table), indexes);
            member.whole = count.map_or(Estimate::UNKNOWN, Estimate::read);
            member.is_counted = count.is_some();
        }
        member
    }
}

/// Whether the first term of ORDER BY is known not to be in any index, in a query with LIMIT.
pub(crate) fn lacks_index(select: &Select, outer: &Scope<'_>) -> bool {
    let lacks = |query: &Query<'_>| {
        let first = query.sort_terms().next().filter(|_| query.is_limited)??;
        let table = query
            .tables
            .get(first.table)
            .filter(|it| it.kind == Kind::Table)?;
        Some(!table.is_indexed(first.operand))
    };
    has_limit(select) && analyse(select, outer, lacks) == Some(true)
}
