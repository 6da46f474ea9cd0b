//! The order in which a query needs its rows: for GROUP BY, a window, ORDER BY, or `min()` and `max()`.

use ferrolite_sql_bytecode::CollationSeq;
use ferrolite_sql_syntax::ast::equivalence::operands;
use ferrolite_sql_syntax::ast::row_values::core;
use ferrolite_sql_syntax::ast::scope::aliased_in;
use ferrolite_sql_syntax::ast::{clauses, patterns};
use limbo_core::schema::Column;
use turso_parser::ast::{Expr, NullsOrder, Over, ResultColumn, SortOrder, SortedColumn};

use super::names::explicit_collation;
use super::{Demand, Operand, Query};
use crate::top_n_sort;

/// A sort key that depends on one table.
#[derive(Clone, Copy)]
pub(crate) struct Key<'a> {
    pub(crate) table: usize,
    pub(crate) operand: Operand<'a>,
    /// The key without COLLATE.
    pub(crate) expr: &'a Expr,
    pub(crate) collation: CollationSeq,
    pub(crate) descends: bool,
    /// NULLS FIRST or NULLS LAST differs from the default, and the key can be NULL.
    pub(crate) moves_nulls: bool,
}

impl Key<'_> {
    pub(crate) fn is(&self, other: &Self) -> bool {
        self.table == other.table && self.operand == other.operand
    }
}

impl<'a> Query<'a> {
    /// Returns the key of each term of ORDER BY, if it has one.
    pub(crate) fn sort_terms(&self) -> impl Iterator<Item = Option<Key<'a>>> {
        self.clauses.order_by.iter().map(|it| self.sorted(it))
    }

    /// Returns the key of each term of GROUP BY, if it has one.
    pub(crate) fn group_terms(&self) -> impl Iterator<Item = Option<Key<'a>>> {
        // Here a column takes precedence over an alias.
        let terms = self.clauses.group_by.iter();
        terms.map(|term| {
            self.key(term, false, None)
                .filter(|_| !self.may_use_alias(term))
        })
    }

    /// Whether no two rows of a table tie in all of these keys.
    pub(crate) fn is_unique(&self, at: usize, keys: &[Key<'_>]) -> bool {
        let keys = || keys.iter().filter(|key| key.table == at);
        let Some(table) = self.tables.get(at).filter(|it| it.table.is_some()) else {
            return false;
        };
        let mut unique = table
            .indexes
            .iter()
            .filter(|it| it.unique && it.where_clause.is_none());
        keys().any(|key| key.operand == Operand::Rowid)
            || unique.any(|index| {
                index.columns.iter().all(|column| {
                    let operand = table.operand(column);
                    table.column(operand).is_some_and(Column::notnull)
                        && keys()
                            .any(|key| key.operand == operand && key.collation == column.collation)
                })
            })
    }

    pub(super) fn add_order(&mut self) {
        let clauses = self.clauses;
        for (table, source) in self.tables.iter().zip(self.sources()) {
            let is_shown = |it: &ResultColumn| match it {
                ResultColumn::TableStar(name) => name.as_str().eq_ignore_ascii_case(&source.name),
                it => *it == ResultColumn::Star,
            };
            if let Some(stored) = table.table.filter(|_| clauses.columns.iter().any(is_shown)) {
                (0..stored.columns().len()).for_each(|at| table.use_column(Some(at)));
            }
        }
        let shown = clauses.columns.iter().filter_map(clauses::column);
        let sorted = clauses.order_by.iter().map(|it| &*it.expr);
        let grouped = clauses.group_by.iter().map(|it| &**it);
        let uses = self.uses_all(shown.chain(sorted).chain(grouped).chain(clauses.having));
        let is_grouped = !clauses.group_by.is_empty();
        let is_total = !is_grouped && (uses.has_aggregate || clauses.having.is_some());
        self.is_limited = clauses.demand != Demand::All && uses.window.is_none() && !is_total;
        self.stops_early = self.is_limited;
        let mut keys: Vec<_> = self.sort_terms().collect();
        if is_grouped {
            // The groups are formed in the order of ORDER BY, or else all of them are sorted afterwards.
            let mut groups: Vec<_> = self.group_terms().collect();
            let has = |all: &[Option<Key<'a>>], key: &Option<Key<'a>>| {
                key.is_some_and(|key| all.iter().flatten().any(|it| it.is(&key)))
            };
            if !keys.iter().all(|it| has(&groups, it)) {
                self.stops_early = false;
                keys.clear();
            }
            groups.retain(|it| !has(&keys, it));
            keys.append(&mut groups);
        } else if is_total {
            keys = Vec::from_iter(self.extreme().map(|it| self.key(it, false, None)));
            self.stops_early = !keys.is_empty();
        } else if let Some(over) = uses.window {
            keys = self.window_keys(over).unwrap_or(vec![None]);
        }
        self.key_count = keys.len();
        for key in keys.into_iter().map_while(|it| it) {
            // The engine omits a repeated key, which changes the positions of the later ones.
            if self.keys.iter().any(|earlier| earlier.is(&key)) {
                break;
            }
            self.keys.push(key);
        }
    }

    /// Returns the argument of `min()` or `max()`. The engine stops at the first row only if the call is the whole
    /// result of a query on one table.
    fn extreme(&self) -> Option<&'a Expr> {
        match (self.clauses.columns, self.tables.len()) {
            ([ResultColumn::Expr(call, _)], 1) if let Expr::FunctionCall { args, .. } = &**call => {
                patterns::extreme(call).and(args.first().map(|it| &**it))
            }
            _ => None,
        }
    }

    fn window_keys(&self, over: &'a Over) -> Option<Vec<Option<Key<'a>>>> {
        let window = match over {
            Over::Window(window) => window,
            Over::Name(name) => {
                let mut all = self.clauses.windows.iter();
                &all.find(|it| it.name.as_str().eq_ignore_ascii_case(name.as_str()))?
                    .window
            }
        };
        let parts = window
            .partition_by
            .iter()
            .map(|it| self.key(it, false, None));
        Some(
            parts
                .chain(window.order_by.iter().map(|it| self.sorted(it)))
                .collect(),
        )
    }

    fn sorted(&self, term: &'a SortedColumn) -> Option<Key<'a>> {
        self.key(&term.expr, term.order == Some(SortOrder::Desc), term.nulls)
    }

    fn key(&self, term: &'a Expr, descends: bool, nulls: Option<NullsOrder>) -> Option<Key<'a>> {
        let shown = top_n_sort::shown(core(term), self.clauses.columns)?;
        // Whether such a name refers to the alias or to the column depends on the clause.
        let expr = Some(core(shown)).filter(|it| !self.may_use_alias(it))?;
        let (table, operand) = self.operand(expr)?;
        self.uses(expr);
        let column = self.tables.get(table)?.column(operand);
        let may_be_null = operand != Operand::Rowid && column.is_none_or(|it| !it.notnull());
        let moved = match descends {
            true => NullsOrder::First,
            false => NullsOrder::Last,
        };
        let collation = [term, shown].into_iter().find_map(explicit_collation);
        Some(Key {
            table,
            operand,
            expr,
            collation: collation
                .or(column.map(Column::collation))
                .unwrap_or(CollationSeq::Binary),
            descends,
            moves_nulls: may_be_null && nulls == Some(moved),
        })
    }

    /// Whether an unqualified name in an expression is also the alias of something other than that column.
    fn may_use_alias(&self, expr: &'a Expr) -> bool {
        match expr {
            Expr::Id(name) | Expr::Name(name) => aliased_in(self.clauses.columns, name.as_str())
                .is_some_and(|aliased| {
                    self.operand(aliased)
                        .is_none_or(|it| Some(it) != self.operand(expr))
                }),
            _ => {
                let mut operands = operands(expr).into_iter();
                operands.any(|it| self.may_use_alias(it))
            }
        }
    }
}
