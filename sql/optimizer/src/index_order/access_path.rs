//! Access paths: the part of a table that each of its indexes would read, and the order that it provides.
//!
//! Without statistics the estimates are those that SQLite documents: all tables are equally large, one value in an
//! index has ten rows, and a bound leaves a quarter of the rows.

use ferrolite_sql_bytecode::CollationSeq;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::row_values::core;
use limbo_core::schema::{Column, EXPR_INDEX_SENTINEL, Index, Schema, Table};
use turso_parser::ast::{Expr, Indexed, Name, SortOrder};

use super::query::{Conditions, Key, Operand, Query, Set, Term, Test};
use crate::access_paths::statistics;
use crate::conditions::{conjuncts, not_null_operand};

const TABLE_ROWS: f64 = 1e6;
const EQUAL_ROWS: f64 = 10.0;
/// The factor by which each further equality reduces the rows.
const FURTHER_EQUALITY: f64 = 0.4;
const ONE_BOUND: f64 = 1.0 / 4.0;
const TWO_BOUNDS: f64 = 1.0 / 64.0;
/// Statistics do not count NULLs, and a column that has any often has many.
const NULLS: f64 = 1.0 / 2.0;
/// The cost of skipping to the next value of a column, in rows.
const SKIP: f64 = 10.0;
const PARTIAL_INDEX: f64 = 1.0 / 2.0;

/// A way to read a table: by an index, or by rowid.
pub(super) struct AccessPath<'a> {
    pub(super) index: Option<&'a Index>,
    /// The columns by which its entries are ordered, ending with the rowid.
    columns: Vec<PathColumn<'a>>,
    /// The number of leading columns that conditions fix.
    pub(super) equal: usize,
    /// The tables that those conditions refer to.
    pub(super) needs: Set,
    /// The estimated fraction of the table that it reads.
    pub(super) fraction: f64,
    /// It finds at most one row.
    pub(super) is_unique: bool,
    /// Equalities and lists fix all columns of a unique key.
    pub(super) is_whole_key: bool,
    pub(super) uses_list: bool,
    pub(super) starts_with_list: bool,
    pub(super) finds_null: bool,
    /// The column after the fixed ones has a bound.
    pub(super) is_bounded: bool,
}

struct PathColumn<'a> {
    operand: Operand<'a>,
    collation: CollationSeq,
    descends: bool,
}

/// How far an access path provides the order of a query.
#[derive(Clone, Copy)]
pub(super) struct Order {
    /// The number of leading sort keys.
    pub(super) keys: usize,
    /// The engine needs no sort if this path is the outermost loop.
    pub(super) is_complete: bool,
}

impl PathColumn<'_> {
    fn is(&self, operand: Operand<'_>, collation: CollationSeq) -> bool {
        self.operand == operand && (operand == Operand::Rowid || self.collation == collation)
    }
}

impl AccessPath<'_> {
    /// Returns the clause that makes the engine use this path. There is none for a partial index, because the engine
    /// fails if it cannot prove that the index has all rows.
    pub(super) fn hint(&self) -> Option<Indexed> {
        match self.index {
            None => Some(Indexed::NotIndexed),
            Some(index) if index.where_clause.is_some() => None,
            Some(index) => Some(Indexed::IndexedBy(Name::exact(index.name.clone()))),
        }
    }

    /// Returns the number of the index's columns that narrow the search.
    pub(super) fn searched(&self) -> usize {
        let declared = self.index.map_or(1, |it| it.columns.len());
        declared.min(self.equal + usize::from(self.is_bounded))
    }

    /// Returns the rows that it reads if it skips through the values of its next column to an equality on the one after
    /// that. ANALYZE must have found few such values.
    pub(super) fn rows_with_skip(&self, terms: &[&Term<'_>], schema: &Schema) -> Option<f64> {
        let next = self.columns.get(self.equal + 1)?;
        let mut equalities = terms.iter().filter(|it| it.test == Test::Equal);
        let is_served = equalities.any(|it| next.is(it.operand, it.collation));
        let index = self.index.filter(|_| is_served && !self.uses_list)?;
        let rows: Vec<f64> = statistics::entries(index, schema)
            .into_iter()
            .chain(statistics::rows_per_value(index, schema))
            .collect();
        let [searched, skipped, found, ..] = *rows.get(self.equal..)? else {
            return None;
        };
        (skipped >= statistics::MIN_SKIPPED_ROWS).then_some(searched / skipped * (found + SKIP))
    }

    /// Whether it has the operand of a term among its columns.
    pub(super) fn contains(&self, term: &Term<'_>) -> bool {
        self.columns.iter().any(|it| it.operand == term.operand)
    }

    /// Whether a term is an equality on its first column.
    pub(super) fn begins_with(&self, term: &Term<'_>) -> bool {
        let first = self.columns.first();
        term.test == Test::Equal && first.is_some_and(|it| it.is(term.operand, term.collation))
    }

    /// Whether both paths have the same first column.
    pub(super) fn begins_like(&self, other: &Self) -> bool {
        let firsts = self.columns.first().zip(other.columns.first());
        firsts.is_some_and(|(own, other)| own.is(other.operand, other.collation))
    }

    /// Whether it searches by all columns that another path does, and by more. It then never reads more rows, whatever
    /// the estimates are.
    pub(super) fn extends(&self, other: &Self) -> bool {
        let own = || self.columns.iter().take(self.searched());
        let mut others = other.columns.iter().take(other.searched());
        self.searched() > other.searched()
            && other.index.is_none_or(|it| it.where_clause.is_none())
            && others.all(|it| own().any(|own| own.is(it.operand, it.collation)))
    }

    /// Returns the position of a key among the columns of the path.
    pub(super) fn position(&self, key: &Key<'_>) -> Option<usize> {
        let mut columns = self.columns.iter();
        columns.position(|column| column.is(key.operand, key.collation))
    }

    /// Returns `None` unless the path provides the order of the first sort key. `sorted` are the leading ones of
    /// `count` keys.
    pub(super) fn order(&self, sorted: &[Key<'_>], count: usize) -> Option<Order> {
        let table = sorted.first()?.table;
        let (fixed, varying) = self.columns.split_at_checked(self.equal)?;
        let (mut keys, mut used, mut is_reversed, mut is_complete) = (0, 0, None, true);
        for key in sorted.iter().take_while(|key| key.table == table) {
            let is_key = |column: &&PathColumn<'_>| column.is(key.operand, key.collation);
            if !fixed.iter().any(|column| is_key(&column)) {
                let Some(column) = varying.get(used).filter(is_key) else {
                    break;
                };
                let reverses = column.descends != key.descends;
                if *is_reversed.get_or_insert(reverses) != reverses || key.moves_nulls && used > 0 {
                    break;
                }
                is_complete &= !key.moves_nulls;
                used += 1;
            }
            is_complete &= !key.has_plus;
            keys += 1;
        }
        let is_whole = keys == count;
        (used > 0 || is_whole || self.uses_list && keys > 0).then_some(Order {
            keys,
            is_complete: is_complete && is_whole && !self.uses_list && self.needs == 0,
        })
    }
}

impl<'a> Query<'a> {
    /// Whether a key is the rowid or a column of an index.
    pub(super) fn is_indexed(&self, key: &Key<'_>) -> bool {
        let Some(table) = self.tables.get(key.table).and_then(|it| it.table) else {
            return false;
        };
        let mut indexes = self.schema.get_indices(MAIN, table.get_name());
        key.operand == Operand::Rowid
            || indexes.any(|it| columns(table, Some(it)).any(|it| it.operand == key.operand))
    }

    /// Whether no two rows of a table tie in all of these keys.
    pub(super) fn is_unique(&self, at: usize, keys: &[Key<'_>]) -> bool {
        let Some(table) = self.tables.get(at).and_then(|it| it.table) else {
            return false;
        };
        let keys = || keys.iter().filter(|key| key.table == at);
        let is_key = |column: PathColumn<'_>| {
            keys().any(|key| column.is(key.operand, key.collation))
                && matches!(column.operand, Operand::Column(at) if table.columns().get(at).is_some_and(Column::notnull))
        };
        let mut indexes = self.schema.get_indices(MAIN, table.get_name());
        keys().any(|key| key.operand == Operand::Rowid)
            || indexes.any(|index| {
                let mut columns = columns(table, Some(index)).take(index.columns.len());
                index.unique && index.where_clause.is_none() && columns.all(is_key)
            })
    }

    /// Returns the number of rows of a table, if it has statistics.
    pub(super) fn rows(&self, at: usize) -> Option<f64> {
        let name = self.tables.get(at)?.table?.get_name();
        statistics::row_count(name, self.schema)
    }

    /// Returns the access paths of a table, given the terms that `is_usable` accepts.
    pub(super) fn paths(
        &self,
        at: usize,
        conditions: &Conditions<'_>,
        is_usable: impl Fn(&Term<'_>) -> bool,
    ) -> Vec<AccessPath<'a>> {
        let Some((Some(table), hint)) = self.tables.get(at).map(|it| (it.table, it.hint)) else {
            return Vec::new();
        };
        let terms: Vec<_> = conditions.terms.iter().filter(|it| is_usable(it)).collect();
        let indexes = self.schema.get_indices(MAIN, table.get_name());
        let indexes = indexes.filter(|index| {
            let predicate = index.where_clause.as_deref();
            index.index_method.is_none() && predicate.is_none_or(|it| implies(conditions, it))
        });
        let all = std::iter::once(None).chain(indexes.map(|index| Some(&**index)));
        let allowed = all.filter(|index| match hint {
            Some(Indexed::IndexedBy(name)) => {
                index.is_some_and(|it| it.name.eq_ignore_ascii_case(name.as_str()))
            }
            Some(Indexed::NotIndexed) => index.is_none(),
            None => true,
        });
        allowed
            .map(|index| self.path(table, self.rows(at), index, &terms))
            .collect()
    }

    /// Returns the smallest fraction of a table that its indexes leave before any other table is read.
    pub(super) fn filtered(&self, at: usize, conditions: &Conditions<'_>) -> f64 {
        // On the right side of a LEFT JOIN, IS NULL selects the rows without a match.
        let is_left = self.tables.get(at).is_some_and(|it| it.is_left);
        let is_usable = |term: &Term<'_>| term.needs == 0 && !(is_left && term.test == Test::Null);
        let paths = self.paths(at, conditions, is_usable);
        let choices = conditions.choices.iter();
        let unions = choices.map(|sides| sides.iter().map(|it| self.filtered(at, it)).sum());
        let fractions = paths.iter().map(|path| path.fraction).chain(unions);
        fractions.fold(1.0, f64::min)
    }

    fn path(
        &self,
        table: &'a Table,
        rows: Option<f64>,
        index: Option<&'a Index>,
        terms: &[&Term<'_>],
    ) -> AccessPath<'a> {
        let columns: Vec<_> = columns(table, index).collect();
        let statistics = self
            .schema
            .analyze_stats
            .table_stats(MAIN, table.get_name());
        let statistics = statistics.zip(index);
        let statistics = statistics.and_then(|(all, index)| all.index_stats.get(&index.name));
        let all = rows.unwrap_or(TABLE_ROWS);
        let mut found = match statistics.and_then(|it| it.total_rows) {
            Some(entries) => entries as f64,
            None if index.is_some_and(|it| it.where_clause.is_some()) => all * PARTIAL_INDEX,
            None => all,
        };
        let (mut equal, mut needs, mut seeks) = (0, 0, 1.0);
        let (mut uses_list, mut finds_null, mut is_unique) = (false, false, false);
        let (mut starts_with_list, mut is_bounded) = (false, false);
        for column in &columns {
            let about = || {
                terms
                    .iter()
                    .filter(|it| column.is(it.operand, it.collation))
            };
            let fixing = about().filter_map(|term| match term.test {
                Test::Equal | Test::Null => Some((0, term)),
                Test::List(values) => Some((values.max(1), term)),
                Test::Above | Test::Below => None,
            });
            let Some((values, term)) = fixing.min_by_key(|(values, it)| (*values, it.needs)) else {
                let bounds = [Test::Above, Test::Below].map(|it| about().any(|t| t.test == it));
                is_bounded = bounds.contains(&true);
                found *= match bounds {
                    [true, true] => TWO_BOUNDS,
                    [false, false] => 1.0,
                    _ => ONE_BOUND,
                };
                break;
            };
            let measured = statistics.and_then(|it| it.avg_rows_per_distinct_prefix.get(equal));
            let measured = measured.map(|average| *average as f64).or_else(|| {
                statistics::rows_per_first_value(index.filter(|_| equal == 0)?, self.schema)
            });
            found = match measured {
                Some(_) if term.test == Test::Null => found * NULLS,
                Some(average) => average,
                None => (found * FURTHER_EQUALITY).min(EQUAL_ROWS),
            };
            starts_with_list |= equal == 0 && values > 0;
            equal += 1;
            needs |= term.needs;
            seeks *= f64::from(values.max(1));
            uses_list |= values > 0;
            finds_null |= term.test == Test::Null;
            is_unique = column.operand == Operand::Rowid
                || !finds_null && index.is_some_and(|it| it.unique && equal == it.columns.len());
            if is_unique {
                found = 1.0;
                break;
            }
        }
        AccessPath {
            index,
            columns,
            equal,
            needs,
            fraction: (seeks * found.max(1.0) / all).min(1.0),
            is_unique: is_unique && !uses_list,
            is_whole_key: is_unique,
            uses_list,
            starts_with_list,
            finds_null,
            is_bounded,
        }
    }
}

/// Returns the columns of an index, followed by the rowid.
fn columns<'a>(table: &'a Table, index: Option<&'a Index>) -> impl Iterator<Item = PathColumn<'a>> {
    let indexed = index.into_iter().flat_map(|index| &index.columns);
    let indexed = indexed.map(|column| PathColumn {
        operand: match (&column.expr, column.pos_in_table) {
            (Some(expr), EXPR_INDEX_SENTINEL) => Operand::Expr(core(expr)),
            (_, at)
                if table
                    .columns()
                    .get(at)
                    .is_some_and(|it| it.is_rowid_alias()) =>
            {
                Operand::Rowid
            }
            (_, at) => Operand::Column(at),
        },
        collation: column.collation,
        descends: column.order == SortOrder::Desc,
    });
    indexed.chain([PathColumn {
        operand: Operand::Rowid,
        collation: CollationSeq::Binary,
        descends: false,
    }])
}

/// Whether conditions appear to imply the predicate of a partial index. The engine decides whether they do.
fn implies(conditions: &Conditions<'_>, predicate: &Expr) -> bool {
    conjuncts(predicate).into_iter().all(|part| {
        let not_null = not_null_operand(part);
        conditions.written.iter().any(|written| {
            let sides = properties::sides(written);
            is_same(written, part)
                || sides.is_some_and(|(left, right)| {
                    not_null.is_some_and(|it| is_same(it, left) || is_same(it, right))
                        || properties::sides(part)
                            .is_some_and(|it| is_same(it.0, right) && is_same(it.1, left))
                })
        })
    })
}
