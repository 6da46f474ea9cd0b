//! Statements and subqueries that read a single table, for the rules that choose its index.

use std::collections::HashSet;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::clauses::{self, Change};
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::{ResolvedColumn, Scope, aliased_in};
use ferrolite_sql_syntax::ast::tables::keys_of;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::ast::{from_clause, patterns, properties};
use limbo_core::schema::Index;
use turso_parser::ast::{
    Expr, Indexed, Literal, OneSelect, Operator, ResultColumn, SelectTable, SortedColumn, Stmt,
};

use super::{conjuncts, in_operand, keys_on, own_column};

/// A query, UPDATE or DELETE with one table and a WHERE, for which no index has been chosen.
pub(crate) struct SingleTable<'a> {
    pub(super) scope: &'a Scope<'a>,
    pub(super) condition: &'a Expr,
    /// `None` in UPDATE and DELETE.
    query: Option<(&'a OneSelect, &'a [SortedColumn])>,
    pub(super) has_limit: bool,
}

pub(crate) type Choose = fn(&SingleTable<'_>) -> Result<Option<Indexed>>;

/// Adds the INDEXED BY or NOT INDEXED that `choose` returns to each such table.
pub(crate) fn choose_indexes(stmt: &mut Stmt, outer: &Scope<'_>, choose: Choose) -> Result {
    visit::selects_done(stmt, outer, Mode::NAMES, |select, outer| {
        let around = Scope::for_query(select, outer);
        let has_limit = select.limit.is_some();
        for (member, order_by) in contents::arms(select) {
            let Some((from, condition)) = clauses::filtered(member) else {
                continue;
            };
            let Some((_, None)) = clauses::only_table(from) else {
                continue;
            };
            let chosen = choose(&SingleTable {
                scope: &Scope::for_from(Some(from), &around),
                condition,
                query: Some((&*member, &*order_by)),
                has_limit,
            })?;
            if let Some((_, from, _)) = from_clause::of_arm(member)
                && let SelectTable::Table(_, _, indexed) = &mut *from.select
            {
                *indexed = chosen;
            }
        }
        Ok(())
    })?;
    if let Some(change) = Change::in_any_order(stmt).filter(|it| it.with.is_none()) {
        let scope = change.scope(outer);
        *change.indexed = choose(&SingleTable::changed(&scope, change.condition))?;
    }
    Ok(())
}

/// A conjunct by which an index on a column could be searched.
pub(super) struct Constraint<'a> {
    pub(super) column: ResolvedColumn<'a>,
    /// The name of the comparison's collation.
    collation: String,
    pub(super) has_lower_bound: bool,
    pub(super) has_upper_bound: bool,
}

impl<'a> Constraint<'a> {
    pub(super) fn is_equality(&self) -> bool {
        !self.has_lower_bound && !self.has_upper_bound
    }

    /// Returns the indexes on all rows that have the column at a position, with the collation of the comparison.
    pub(super) fn indexes(
        &self,
        position: usize,
        scope: &Scope<'a>,
    ) -> impl Iterator<Item = &'a Index> {
        let keys = keys_on(&self.column, scope.schema).into_iter();
        keys.filter_map(move |(index, at, key)| {
            let is_served =
                at == position && key.collation.name().eq_ignore_ascii_case(&self.collation);
            (is_served && index.where_clause.is_none()).then_some(index)
        })
    }
}

impl<'a> SingleTable<'a> {
    /// The table of an UPDATE or DELETE.
    pub(super) fn changed(scope: &'a Scope<'a>, condition: &'a Expr) -> Self {
        Self {
            scope,
            condition,
            query: None,
            has_limit: false,
        }
    }

    pub(super) fn indexes(&self) -> impl Iterator<Item = &'a Index> {
        let tables = self.scope.sources.iter().filter_map(|it| it.table());
        let schema = self.scope.schema;
        tables.flat_map(move |table| schema.get_indices(MAIN, table.get_name()).map(|it| &**it))
    }

    /// Returns the constraints, or `None` if the engine may find the rows by other means: by an equality on the rowid or
    /// on the first column of an index, a partial or expression index, or a multi-index OR.
    pub(super) fn constraints(&self) -> Result<Option<Vec<Constraint<'a>>>> {
        let mut found = Vec::new();
        for term in conjuncts(self.condition) {
            if self.has_other_index(term)? {
                return Ok(None);
            }
            let readings = match term {
                Expr::Binary(left, operator, right) => {
                    let (lower, upper) = match operator {
                        Operator::Equals | Operator::Is => (false, false),
                        Operator::Greater | Operator::GreaterEquals => (true, false),
                        Operator::Less | Operator::LessEquals => (false, true),
                        _ => continue,
                    };
                    vec![
                        (&**left, vec![&**right], lower, upper),
                        (&**right, vec![&**left], upper, lower),
                    ]
                }
                Expr::Between {
                    lhs,
                    not: false,
                    start,
                    end,
                } => vec![(&**lhs, vec![&**start, &**end], true, true)],
                _ => Vec::from_iter(in_operand(term).map(|it| (it, Vec::new(), false, false))),
            };
            for (operand, values, has_lower_bound, has_upper_bound) in readings {
                if let Some(column) = own_column(operand, self.scope)
                    && let Some(collation) = self.collation(&column, &values)?
                {
                    found.push(Constraint {
                        column,
                        collation,
                        has_lower_bound,
                        has_upper_bound,
                    });
                }
            }
        }
        let is_sought = |it: &Constraint<'_>| it.is_equality() && self.leads_index(&it.column);
        Ok((!found.iter().any(is_sought)).then_some(found))
    }

    /// Whether a column is the rowid or the first column of any index.
    pub(super) fn leads_index(&self, column: &ResolvedColumn<'_>) -> bool {
        column.is_rowid()
            || keys_on(column, self.scope.schema)
                .iter()
                .any(|(_, at, _)| *at == 0)
    }

    fn has_other_index(&self, term: &Expr) -> Result<bool> {
        let partial = self.indexes().filter_map(|it| it.where_clause.as_deref());
        if partial.flat_map(conjuncts).any(|it| is_same(it, term)) {
            return Ok(true);
        }
        let operands = match term {
            Expr::Binary(_, Operator::Or, _) => {
                let terms = super::disjuncts(term);
                let mut is_searched = true;
                for disjunct in &terms {
                    let used = self.columns_of([*disjunct])?;
                    let mut first_keys = self.indexes().filter_map(|it| it.columns.first());
                    is_searched &= used.contains(&None)
                        || first_keys
                            .any(|it| it.expr.is_some() || used.contains(&Some(it.pos_in_table)));
                }
                return Ok(is_searched && terms.first() != Some(&&properties::nothing()));
            }
            Expr::Binary(left, _, right) => vec![left, right],
            Expr::Between { lhs, .. } => vec![lhs],
            _ => Vec::new(),
        };
        let tables = self.scope.sources.iter().filter_map(|it| it.table());
        let mut keys = tables.flat_map(|it| keys_of(it.get_name(), self.scope.schema));
        Ok(keys.any(|key| operands.iter().any(|it| is_same(key, it))))
    }

    /// Returns the collation by which a column is compared with values, if a search can use them.
    fn collation(&self, column: &ResolvedColumn<'_>, values: &[&Expr]) -> Result<Option<String>> {
        let (Some(table), Some(affinity)) = (column.source.table(), column.affinity()) else {
            return Ok(None);
        };
        let declared = column.column.and_then(|at| table.columns().get(at));
        let mut collation = declared.map(|it| it.collation().name()).unwrap_or_default();
        for value in values {
            let is_numeric = self.scope.affinity(value).is_none_or(|it| it.is_numeric());
            if is_numeric && !affinity.is_numeric() || !self.columns_of([*value])?.is_empty() {
                return Ok(None);
            }
            if let Expr::Collate(_, name) = unwrapped(value) {
                name.as_str().clone_into(&mut collation);
            }
        }
        Ok(Some(collation))
    }

    /// Returns the column by which the query groups or sorts first, or of which it returns only `min()` or `max()`.
    pub(super) fn first_sorted(&self) -> Option<ResolvedColumn<'a>> {
        let (one, order_by) = self.query?;
        let (columns, group_by) = (clauses::columns(one), clauses::group_by(one));
        if let ([ResultColumn::Expr(only, _)], None) = (columns, group_by)
            && let Expr::FunctionCall { args, .. } = &**only
            && patterns::extreme(only).is_some()
        {
            return own_column(args.first()?, self.scope);
        }
        let grouped = group_by.and_then(|it| it.exprs.first());
        let term = unwrapped(grouped.or(order_by.first().map(|it| &it.expr))?);
        let term = match term {
            Expr::Id(name) => aliased_in(columns, name.as_str()).unwrap_or(term),
            Expr::Literal(Literal::Numeric(_)) => {
                clauses::column(clauses::numbered(term, columns)?)?
            }
            _ => term,
        };
        own_column(properties::without_collation(term), self.scope)
    }

    /// Returns a test for whether an index has all the columns that the statement reads.
    pub(super) fn covering(&self) -> Result<impl Fn(&Index) -> bool + use<>> {
        let mut used = self.columns_of([self.condition])?;
        if let Some((query @ OneSelect::Select { columns, .. }, order_by)) = self.query {
            used.extend(self.columns_of(order_by.iter().map(|it| &*it.expr))?);
            properties::each(&mut query.clone(), &mut |expr, _| {
                used.extend(self.columns_of([&*expr])?);
                Ok(())
            })?;
            if contents::has_star(columns) {
                let tables = self.scope.sources.iter().filter_map(|it| it.table());
                let all = tables.flat_map(|it| it.columns().iter().enumerate());
                used.extend(all.map(|(at, it)| (!it.is_rowid_alias()).then_some(at)));
            }
        }
        Ok(move |index: &Index| {
            let mut columns = used.iter().flatten();
            columns.all(|at| index.column_table_pos_to_index_pos(*at).is_some())
        })
    }

    /// Returns the positions of the table's columns that expressions refer to. The rowid is `None`.
    fn columns_of<'e>(
        &self,
        exprs: impl IntoIterator<Item = &'e Expr>,
    ) -> Result<HashSet<Option<usize>>> {
        let (sources, mut used) = (&self.scope.sources, HashSet::new());
        for expr in exprs {
            visit::all_exprs(&mut expr.clone(), self.scope, Mode::NAMES, |expr, scope| {
                if let Some(column) = scope.column(expr)
                    && sources.iter().any(|it| it.contains(column.source))
                {
                    used.insert(column.column.filter(|_| !column.is_rowid()));
                }
            })?;
        }
        Ok(used)
    }
}
