//! Builds the join that looks up each row of a subquery in an index.
//!
//! It must not read a row of the table many times. The searched columns are therefore unique in the table, or the
//! subquery groups by them, or they are all of its columns and duplicates are removed.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_syntax::ast::chains::chain;
use ferrolite_sql_syntax::ast::clauses;
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::properties::{self, CROSS, ExprProperties, alone, plain};
use ferrolite_sql_syntax::ast::scope::{ROWID, ResolvedColumn, Scope, Source, aliased_in};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::edits::build::{self, from_subquery, name, number, qualified, shown};
use limbo_core::schema::{Index, IndexColumn};
use turso_parser::ast::{
    As, Distinctness, Expr, Indexed, OneSelect, Operator, QualifiedName, ResultColumn, Select,
    SelectTable, Type,
};

use super::Row;
use crate::conditions::{compare, is_value, own_column};
use crate::subqueries::columns::References;

/// The aliases of the subquery and of the table in the join.
const QUERY: &str = "ferrolite_rows";
const TABLE: &str = "ferrolite_found";

/// Returns the condition on the rowid that is equivalent to `row IN (query)` wherever `terms` hold.
pub(super) fn condition(
    row: &Row,
    query: &Select,
    terms: &[Expr],
    scope: &Scope<'_>,
) -> Result<Option<Expr>> {
    let Some(lookup) = Lookup::of(row, query, terms, scope) else {
        return Ok(None);
    };
    let mut whole = Expr::Exists(Box::new(query.clone()));
    let names = References::of(&mut whole, scope)?;
    // A COLLATE takes precedence over the collation of the table's column only within IN.
    let collates = ExprProperties::at([&mut whole], scope.schema)?.collates;
    Ok(match names.own || names.unknown || collates {
        true => None,
        false => lookup.build(query.clone(), scope),
    })
}

struct Lookup<'a> {
    source: &'a Source,
    /// The columns of the row.
    columns: Vec<ResolvedColumn<'a>>,
    key: Key<'a>,
}

/// The leading columns of an index by which the table is searched.
struct Key<'a> {
    /// `None` is the rowid.
    index: Option<&'a Index>,
    /// Their positions in the row.
    positions: Vec<usize>,
    /// Those that another condition equates with a value, by name.
    fixed: Vec<(&'a str, &'a Expr)>,
    /// The lookups read no row of the table many times, even with the subquery's duplicates.
    is_selective: bool,
}

impl<'a> Lookup<'a> {
    fn of(row: &Row, query: &Select, terms: &'a [Expr], scope: &'a Scope<'a>) -> Option<Self> {
        let columns = row.iter().map(|it| own_column(it, scope));
        let columns: Vec<ResolvedColumn<'a>> = columns.collect::<Option<_>>()?;
        let source = columns.first()?.source;
        let table = source.table()?.btree().filter(|it| it.has_rowid)?;
        let affinities = affinities(query, scope).filter(|it| it.len() == row.len())?;
        if !columns.iter().all(|it| std::ptr::eq(it.source, source)) {
            return None;
        }
        // An index on text cannot find the values that equal a number.
        let searchable = columns.iter().zip(affinities).enumerate();
        let searchable = searchable.filter_map(|(at, (column, affinity))| {
            (column.affinity()?.is_numeric() || !affinity.is_numeric()).then_some((at, column))
        });
        let searchable: Vec<_> = searchable.collect();
        let rowid = searchable.iter().find(|(_, it)| it.is_rowid());
        let rowid = rowid.map(|(at, _)| Key {
            index: None,
            positions: vec![*at],
            fixed: Vec::new(),
            is_selective: true,
        });
        let indexes = scope.schema.get_indices(MAIN, &table.name);
        let keys = indexes.filter(|it| it.where_clause.is_none()).map(|index| {
            let (mut positions, mut fixed) = (Vec::new(), Vec::new());
            for key in &index.columns {
                let declared = table.columns().get(key.pos_in_table);
                if key.expr.is_some() || declared.is_none_or(|it| it.collation() != key.collation) {
                    break;
                }
                let mut in_row = searchable.iter();
                match in_row.find(|(_, it)| it.column == Some(key.pos_in_table)) {
                    Some((at, _)) => positions.push(*at),
                    None => match fixed_value(key, source, terms, scope) {
                        Some(value) => fixed.push((key.name.as_str(), value)),
                        None => break,
                    },
                }
            }
            let is_unique = index.unique && positions.len() + fixed.len() == index.columns.len();
            Key {
                index: Some(&**index),
                is_selective: is_unique || is_unique_by(query, &positions),
                positions,
                fixed,
            }
        });
        let keys = keys.filter(|it| {
            !it.positions.is_empty() && (it.is_selective || it.positions.len() == row.len())
        });
        let key = rowid.or_else(|| keys.max_by_key(|it| (it.positions.len(), it.is_selective)))?;
        Some(Self {
            source,
            columns,
            key,
        })
    }

    fn build(&self, mut query: Select, scope: &Scope<'_>) -> Option<Expr> {
        let table = self.source.table()?;
        let table_name = QualifiedName::single(name(table.get_name()));
        if scope.cte(&table_name).is_some()
            || scope.candidates(Some(&self.source.name)).count() != 1
            || temporary::hides_tables(scope.schema)
        {
            return None;
        }
        let mut unused = ROWID.into_iter();
        let unused = unused.find(|it| self.source.position(it).is_none());
        let rowid = self.source.rowid_alias().or(unused.map(str::to_owned))?;
        let names = name_columns(&mut query, scope)?;
        if !self.key.is_selective {
            query = without_duplicates(query, &names);
        }
        let pairs = self.columns.iter().zip(&names).map(|(column, value)| {
            let own = column.column.map_or(rowid.as_str(), |_| column.name());
            (own, qualified(QUERY, value))
        });
        let fixed = self.key.fixed.iter().map(|&(own, it)| (own, it.clone()));
        let equalities = pairs.chain(fixed);
        let equalities =
            equalities.map(|(own, it)| compare(&qualified(TABLE, own), Operator::Equals, &it));
        let indexed = match self.key.index {
            Some(index) => Indexed::IndexedBy(name(&index.name)),
            None => Indexed::NotIndexed,
        };
        let found = SelectTable::Table(table_name, Some(As::As(name(TABLE))), Some(indexed));
        let mut from = from_subquery(query, name(QUERY));
        from.joins.push(build::join(CROSS, found));
        let condition = chain(equalities.collect(), Operator::And).map(Box::new);
        let join = build::filtered(vec![shown(qualified(TABLE, &rowid))], Some(from), condition);
        let own = qualified(&self.source.name, &rowid);
        Some(Expr::in_select(own, false, alone(join)))
    }
}

/// Returns the affinities of a query's columns, if all arms have the same. IN and FROM take them from different arms.
fn affinities(query: &Select, scope: &Scope<'_>) -> Option<Vec<Affinity>> {
    let arms = scope.arms(query);
    let mut arms = arms.iter().map(|arm| {
        let affinities = arm.iter().map(|output| Some(output.value?.affinity));
        affinities.collect::<Option<Vec<_>>>()
    });
    let first = arms.next()??;
    arms.all(|it| it.as_ref() == Some(&first)).then_some(first)
}

/// Returns the literal or parameter that a conjunct equates a column of an index with.
fn fixed_value<'t>(
    key: &IndexColumn,
    source: &Source,
    terms: &'t [Expr],
    scope: &Scope<'_>,
) -> Option<&'t Expr> {
    let is_key = |operand: &Expr| {
        own_column(operand, scope).is_some_and(|it| {
            std::ptr::eq(it.source, source) && it.column == Some(key.pos_in_table)
        })
    };
    let equalities = terms.iter().filter_map(properties::sides);
    let mut readings = equalities.flat_map(|(left, right)| [(left, right), (right, left)]);
    readings.find_map(|(column, value)| (is_key(column) && is_value(value)).then_some(value))
}

/// Whether a query has a single row, or groups by nothing but its columns at these positions. Only speed depends on it.
fn is_unique_by(query: &Select, positions: &[usize]) -> bool {
    let one = &query.body.select;
    let OneSelect::Select { columns, from, .. } = one else {
        return false;
    };
    let is_at = |term: &Expr, at: usize| {
        let term = match term {
            Expr::Id(name) => aliased_in(columns, name.as_str()).unwrap_or(term),
            _ => term,
        };
        matches!(columns.get(at), Some(ResultColumn::Expr(shown, _)) if is_same(shown, term))
            || *term == number(at + 1)
    };
    let is_key = |term: &Expr| positions.iter().any(|at| is_at(term, *at));
    let is_grouped = clauses::group_by(one).is_some_and(|it| it.exprs.iter().all(|it| is_key(it)));
    query.body.compounds.is_empty() && (from.is_none() || is_grouped)
}

/// Gives the columns of a query aliases where they have none, and returns their names if those are distinct.
fn name_columns(query: &mut Select, scope: &Scope<'_>) -> Option<Vec<String>> {
    // The ORDER BY of a compound query refers to the present names.
    let is_sorted_by_name = !query.body.compounds.is_empty() && !query.order_by.is_empty();
    let columns = clauses::columns_mut(&mut query.body.select);
    for (at, column) in columns.iter_mut().enumerate() {
        if let ResultColumn::Expr(_, alias) = column
            && !alias.as_ref().is_some_and(As::is_explicit)
        {
            if is_sorted_by_name {
                return None;
            }
            *alias = Some(As::As(name(&format!("ferrolite_{}", at + 1))));
        }
    }
    let outputs = scope.outputs(query);
    let names: Vec<String> = outputs.iter().map(|it| it.name.clone()).collect();
    let count = |name: &str| {
        let same = names.iter().filter(|it| it.eq_ignore_ascii_case(name));
        same.count()
    };
    let are_distinct = names.iter().all(|it| count(it) == 1);
    are_distinct.then_some(names)
}

/// Removes the rows of a query that repeat another one exactly. The casts tell apart what only its collations, or only a
/// comparison of numbers, take for equal.
fn without_duplicates(query: Select, names: &[String]) -> Select {
    let values = names.iter().map(|it| qualified(QUERY, it));
    let bytes = values.clone().map(|value| Expr::Cast {
        expr: Box::new(value),
        type_name: Some(Type {
            name: "BLOB".to_owned(),
            size: None,
            array_dimensions: 0,
        }),
    });
    let columns = values.chain(bytes).map(shown).collect();
    let mut select = plain(columns, Some(from_subquery(query, name(QUERY))));
    if let OneSelect::Select { distinctness, .. } = &mut select {
        *distinctness = Some(Distinctness::Distinct);
    }
    alone(select)
}
