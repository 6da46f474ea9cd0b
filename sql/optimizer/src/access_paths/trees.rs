//! The B-trees through which a table can be read: the table itself, and its indexes.

use ferrolite_sql_bytecode::CollationSeq;
use ferrolite_sql_syntax::ast::equivalence::is_same;
use limbo_core::schema::{Column, Index};
use turso_parser::ast::{Indexed, SortOrder};

use super::cost::{ENTRY, HALF, MIN_SCANNED_ROWS, TEXT_WIDTH};
use super::query::{Key, Member, Operand, Query, Term, bit};
use super::statistics;
use crate::conditions::conjuncts_of;

/// The table itself, or one of its indexes that has all rows that the query needs.
pub(super) struct Tree<'q> {
    pub(super) index: Option<&'q Index>,
    /// The columns by which its entries are ordered. Those of an index are followed by the rowid.
    pub(super) columns: Vec<TreeColumn<'q>>,
    pub(super) entries: f64,
    /// The average number of rows that agree in the first column, the first two, and so on, as far as it is known.
    pub(super) rows_per_value: Vec<f64>,
    /// The bits of the conjuncts that a partial index stands for.
    pub(super) predicate: u64,
    pub(super) is_covering: bool,
    pub(super) row_cost: f64,
}

#[derive(Clone, Copy)]
pub(super) struct TreeColumn<'q> {
    pub(super) operand: Operand<'q>,
    pub(super) collation: CollationSeq,
    pub(super) descends: bool,
}

impl TreeColumn<'_> {
    fn is(&self, operand: Operand<'_>, collation: CollationSeq) -> bool {
        self.operand == operand && (operand == Operand::Rowid || self.collation == collation)
    }

    pub(super) fn has(&self, term: &Term<'_>) -> bool {
        self.is(term.operand, term.collation)
    }
}

impl Tree<'_> {
    /// Returns the number of its key's columns, without the rowid that follows those of an index.
    pub(super) fn declared(&self) -> usize {
        self.index.map_or(1, |it| it.columns.len())
    }

    pub(super) fn begins_with(&self, term: &Term<'_>) -> bool {
        self.columns.first().is_some_and(|it| it.has(term))
    }

    /// Returns the number of leading `keys` in whose order its entries are if its first columns are `fixed`, and whether the
    /// engine recognizes that.
    pub(super) fn order(&self, fixed: usize, keys: &[Key<'_>]) -> (usize, bool) {
        let (fixed, varying) = self.columns.split_at_checked(fixed).unwrap_or_default();
        let (mut count, mut used, mut is_reversed, mut is_recognized) = (0, 0, None, true);
        for key in keys {
            let is_key = |column: &&TreeColumn<'_>| column.is(key.operand, key.collation);
            if !fixed.iter().any(|column| is_key(&column)) {
                let Some(column) = varying.get(used).filter(is_key) else {
                    break;
                };
                let reverses = column.descends != key.descends;
                if *is_reversed.get_or_insert(reverses) != reverses || key.moves_nulls && used > 0 {
                    break;
                }
                is_recognized &= !key.moves_nulls;
                used += 1;
            }
            count += 1;
        }
        (count, is_recognized)
    }
}

/// Returns `None` if the table's hint excludes the index, or if it is partial and may lack some of the rows. `side` has the terms of
/// one side of an OR, whose rows suffice.
pub(super) fn tree<'q>(
    query: &'q Query<'q>,
    at: usize,
    table: &Member<'q>,
    index: Option<&'q Index>,
    side: &[Term<'q>],
) -> Option<Tree<'q>> {
    let is_allowed = match table.hint {
        Some(Indexed::IndexedBy(name)) => {
            index.is_some_and(|it| it.name.eq_ignore_ascii_case(name.as_str()))
        }
        Some(Indexed::NotIndexed) => index.is_none(),
        None => true,
    };
    let keys = index
        .iter()
        .flat_map(|it| &it.columns)
        .map(|key| TreeColumn {
            operand: table.operand(key),
            collation: key.collation,
            descends: key.order == SortOrder::Desc,
        });
    let rowid = TreeColumn {
        operand: Operand::Rowid,
        collation: CollationSeq::Binary,
        descends: false,
    };
    let mut tree = Tree {
        index,
        columns: Some(keys).filter(|_| is_allowed)?.chain([rowid]).collect(),
        entries: table.whole.rows.max(MIN_SCANNED_ROWS),
        rows_per_value: Vec::new(),
        predicate: 0,
        is_covering: true,
        row_cost: 1.0,
    };
    let Some(index) = index else {
        return Some(tree);
    };
    for part in conjuncts_of(index.where_clause.as_deref()) {
        let own = side.iter().filter(|it| it.needs == 0);
        let mut known = (query.filters(at)).chain(own.map(|it| (it.conjunct, it.condition)));
        tree.predicate |= bit(known.find(|(_, it)| is_same(it, part))?.0);
    }
    if tree.predicate != 0 {
        tree.entries = statistics::entries(index, query.schema).unwrap_or(tree.entries * HALF);
    }
    if table.is_counted {
        tree.rows_per_value
            .extend(statistics::rows_per_value(index, query.schema));
        if tree.rows_per_value.is_empty() {
            tree.rows_per_value
                .extend(statistics::rows_per_first_value(index, query.schema));
        }
    }
    let width = |column: Option<&Column>| match column {
        Some(column) if !column.affinity().is_numeric() => TEXT_WIDTH,
        _ => 1.0,
    };
    let own: f64 = tree
        .columns
        .iter()
        .map(|it| width(table.column(it.operand)))
        .sum();
    let whole: f64 = table
        .table?
        .columns()
        .iter()
        .map(|it| width(Some(it)))
        .sum();
    tree.is_covering = table.is_covered_by(index);
    tree.row_cost = ENTRY + (1.0 - ENTRY) * own / (own + whole) + f64::from(!tree.is_covering);
    Some(tree)
}
