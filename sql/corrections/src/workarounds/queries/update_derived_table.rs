//! In an UPDATE, a derived table that a correlated subquery searches is computed once, before any row changes.
//!
//! ```sql
//! UPDATE t SET a = a - (SELECT m FROM (SELECT k, min(a) AS m FROM t GROUP BY k) AS g WHERE g.k = t.k)
//! UPDATE t SET a = a - (SELECT m FROM (SELECT 0) CROSS JOIN (SELECT k, min(a) AS m FROM t GROUP BY k) AS g WHERE g.k = t.k)
//! ```
//!
//! SQLite builds an automatic index on a derived table that it cannot flatten. The engine assumes that the subquery of
//! an UPDATE runs once, so it computes the table again for each row, from the rows that have changed by then. It does
//! build the index for the second table of a join, but not for IS; that table is materialized and scanned instead.
//!
//! SQLite expects the subquery to be repeated only if it changes the rows in the pass that finds them. Otherwise, and
//! in RETURNING, it builds no index either.

use std::collections::HashMap;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_schema::foreign_keys::parent_affinity::is_internal;
use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties, all_of};
use ferrolite_sql_syntax::ast::scope::{Relation, Scope};
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::tables::has_rowid;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result, Visitor};
use ferrolite_sql_syntax::edits::build;
use limbo_core::schema::Schema;
use turso_parser::ast::{
    As, CommonTableExpr, CompoundOperator, Expr, FromClause, Materialized, Name, Operator,
    QualifiedName, ResolveType, ResultColumn, Select, SelectTable, Stmt, TriggerEvent, Update,
    With,
};

use crate::workarounds::changed_table::{is_correlated, reads_changed_column};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, enforces_keys: bool) -> Result {
    let keeps_sets = matches!(stmt, Stmt::Update(it) if has_two_passes(it, scope, enforces_keys))
        && reads_changed_column(stmt, scope)?;
    let Stmt::Update(update) = stmt else {
        return Ok(());
    };
    let returning = std::mem::take(&mut update.returning);
    let sets = keeps_sets.then(|| std::mem::take(&mut update.sets));
    let done = rewrite_all(stmt, scope);
    if let Stmt::Update(update) = stmt {
        update.returning = returning;
        update.sets.extend(sets.into_iter().flatten());
    }
    done
}

/// Whether every version of SQLite collects the rowids before it evaluates SET for the first row.
pub(crate) fn has_two_passes(update: &Update, scope: &Scope<'_>, enforces_keys: bool) -> bool {
    let table = scope.table(&update.tbl_name).and_then(|it| it.btree());
    let Some(table) = table.filter(|_| update.from.is_none()) else {
        return false;
    };
    let (schema, name) = (scope.schema, &*table.name);
    let assigned = || update.sets.iter().flat_map(|set| &set.col_names);
    let assigns = |column: &str| assigned().any(|it| it.as_str().eq_ignore_ascii_case(column));
    let mut triggers = schema.get_triggers_for_table(MAIN, name);
    let fires_trigger = triggers.any(|it| match &it.event {
        _ if is_internal(it) => false,
        TriggerEvent::UpdateOf(columns) => columns.iter().any(|it| assigns(it.as_str())),
        event => *event == TriggerEvent::Update,
    });
    let changes_row_key = assigned().any(|it| {
        let column = table.get_column(it.as_str());
        column.is_none_or(|(_, it)| it.is_rowid_alias())
            || !has_rowid(&table)
                && ferrolite_sql_schema::composite_key::contains(&table, it.as_str())
    });
    let children = ferrolite_sql_schema::foreign_keys::keys_to(schema, name);
    let parent_keys = children.iter().flat_map(|it| it.parent_cols.iter());
    let child_keys = table
        .foreign_keys
        .iter()
        .flat_map(|it| it.child_columns.iter());
    let replaces = schema.get_indices(MAIN, name).any(|index| {
        update.or_conflict.or(index.on_conflict) == Some(ResolveType::Replace)
            && index.columns.iter().any(|it| assigns(&it.name))
    });
    !update.returning.is_empty()
        || fires_trigger
        || changes_row_key
        || replaces
        || enforces_keys && parent_keys.chain(child_keys).any(|it| assigns(it))
}

fn rewrite_all(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let mut rule = DerivedTables::default();
    if let Some(with) = properties::with_of(stmt) {
        rule.add(with.as_mut(), scope.schema)?;
    }
    visit::statement(stmt, scope, &mut rule)
}

#[derive(Default)]
struct DerivedTables {
    /// For each lowercase name, whether SQLite materializes every common table expression of that name so far.
    ctes: HashMap<String, bool>,
    /// The lowercase names of those that are compound queries.
    unions: Vec<String>,
    /// The lowercase names of those that have a subquery in an expression, or use one that does.
    with_subqueries: Vec<String>,
}

impl Visitor for DerivedTables {
    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        self.add(select.with.as_mut(), outer.schema)
    }

    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        if !is_correlated(select, outer)? {
            return Ok(());
        }
        let around = Scope::for_query(select, outer);
        let is_sorted = !select.order_by.is_empty();
        for member in properties::members(select) {
            // The parts of a UNION ALL are merged only into a query that neither aggregates nor sorts them.
            let keeps_unions =
                is_sorted || !properties::is_plain_part(member, &mut [], outer.schema)?;
            if let Some((columns, from, Some(condition))) = from_clause::of_arm(member)
                && from.joins.is_empty()
                && (self.is_materialized(&mut from.select, &around)?
                    || keeps_unions && self.is_union(&from.select, &around))
            {
                let is_equated = is_searched(from, condition, Operator::Equals, &around)?;
                if is_equated
                    && !self.may_seem_correlated(&from.select, &around)?
                    && qualify_stars(columns, &from.select)
                {
                    let table = std::mem::replace(&mut from.select, Box::new(single_row()));
                    from.joins.push(build::join(properties::CROSS, table));
                } else if is_equated || is_searched(from, condition, Operator::Is, &around)? {
                    *from.select = materialized((*from.select).clone());
                }
            }
        }
        Ok(())
    }
}

impl DerivedTables {
    fn add(&mut self, with: Option<&mut With>, schema: &Schema) -> Result {
        for cte in with.into_iter().flat_map(|it| &mut it.ctes) {
            let name = cte.tbl_name.as_str().to_ascii_lowercase();
            if !cte.select.body.compounds.is_empty() {
                self.unions.push(name.clone());
            }
            if self.has_subquery(&mut cte.select, schema)? {
                self.with_subqueries.push(name.clone());
            }
            *self.ctes.entry(name).or_insert(true) &= !can_flatten_cte(cte, schema)?;
        }
        Ok(())
    }

    fn has_subquery(&self, query: &mut Select, schema: &Schema) -> Result<bool> {
        let used = TableReferences::within(query, schema)?;
        let mut names = self.with_subqueries.iter();
        Ok(names.any(|it| used.of(&Name::exact(it.clone())) > 0)
            || ExprProperties::inside(query, schema)?.queries)
    }

    /// Whether the engine may build its index again for each row, because the table contains a correlated subquery.
    fn may_seem_correlated(&self, table: &SelectTable, scope: &Scope<'_>) -> Result<bool> {
        self.has_subquery(&mut all_of(table.clone()), scope.schema)
    }

    fn is_union(&self, table: &SelectTable, scope: &Scope<'_>) -> bool {
        match table {
            SelectTable::Select { select, .. } => !select.body.compounds.is_empty(),
            SelectTable::Table(name, ..) if matches!(scope.relation(name), Relation::Cte(..)) => {
                self.unions
                    .contains(&name.name.as_str().to_ascii_lowercase())
            }
            _ => false,
        }
    }

    fn is_materialized(&self, table: &mut SelectTable, scope: &Scope<'_>) -> Result<bool> {
        Ok(match table {
            SelectTable::Select { select, .. } => !can_flatten(select, scope.schema)?,
            SelectTable::Table(name, ..) if matches!(scope.relation(name), Relation::Cte(..)) => {
                self.ctes.get(&name.name.as_str().to_ascii_lowercase()) == Some(&true)
            }
            _ => false,
        })
    }
}

/// Whether SQLite merges a common table expression into the query that uses it. It never does so with a recursive one.
pub(crate) fn can_flatten_cte(cte: &mut CommonTableExpr, schema: &Schema) -> Result<bool> {
    Ok(can_flatten(&mut cte.select, schema)?
        && TableReferences::within(&mut cte.select, schema)?.of(&cte.tbl_name) == 0)
}

/// Whether SQLite can merge a subquery into the query that uses it.
pub(crate) fn can_flatten(query: &mut Select, schema: &Schema) -> Result<bool> {
    let mut operators = query.body.compounds.iter().map(|it| it.operator);
    let mut can = query.limit.is_none() && operators.all(|it| it == CompoundOperator::UnionAll);
    for member in properties::members(query) {
        can &= properties::is_plain_part(member, &mut [], schema)?;
    }
    Ok(can)
}

/// Whether a condition compares a column of the table with a constant or with outer columns by this operator.
fn is_searched(
    from: &FromClause,
    condition: &Expr,
    by: Operator,
    around: &Scope<'_>,
) -> Result<bool> {
    let scope = Scope::for_from(Some(from), around);
    let terms = properties::conjuncts(condition);
    let sides = terms.into_iter().filter_map(|term| match term {
        Expr::Binary(left, operator, right) if *operator == by => Some((&**left, &**right)),
        _ => None,
    });
    for (left, right) in sides {
        for (key, value) in [(left, right), (right, left)] {
            if scope.column(key).is_some_and(|it| it.depth == 0) {
                let (mut value, mut has_other) = (value.clone(), false);
                visit::all_exprs(&mut value, &scope, Mode::NAMES, |expr, scope| {
                    has_other |=
                        is_column(expr) && scope.column(expr).is_none_or(|it| it.depth == 0);
                })?;
                if !has_other {
                    return Ok(true);
                }
            }
        }
    }
    Ok(false)
}

/// Restricts `*` to a table. Returns whether that is possible.
fn qualify_stars(columns: &mut [ResultColumn], table: &SelectTable) -> bool {
    let mut stars = columns.iter_mut().filter(|it| **it == ResultColumn::Star);
    stars.all(|star| {
        let name = properties::called(table).cloned();
        name.map(|it| *star = ResultColumn::TableStar(it)).is_some()
    })
}

/// Builds `(WITH once AS MATERIALIZED (SELECT * FROM table) SELECT * FROM once)`, with the name of the table.
pub(crate) fn materialized(table: SelectTable) -> SelectTable {
    let alias = properties::called(&table).cloned().map(As::As);
    let tbl_name = Name::exact("ferrolite_once".to_owned());
    let name = QualifiedName::single(tbl_name.clone());
    let mut select = all_of(SelectTable::Table(name, None, None));
    select.with = Some(With {
        recursive: false,
        ctes: vec![CommonTableExpr {
            tbl_name,
            columns: Vec::new(),
            materialized: Materialized::Yes,
            select: all_of(table),
        }],
    });
    build::derived(select, alias)
}

fn single_row() -> SelectTable {
    let name = As::As(Name::exact("ferrolite_row".to_owned()));
    let column = ResultColumn::Expr(Box::new(properties::nothing()), Some(name));
    let row = properties::alone(properties::plain(vec![column], None));
    build::derived(row, None)
}
