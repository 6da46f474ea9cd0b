//! Rules that let an index serve the conditions of WHERE and ON.
//!
//! The engine searches an index by equalities and one range, or by one IN on its first column, and only if the column is
//! written without decoration. The rules on the AST bring a condition into that form, or add a condition that it
//! implies. [`seek_past_rejected_rows`] then edits the program, so that the remaining conditions on the columns of the
//! index skip rows instead of testing each.
//!
//! A condition accepts the same rows after each rewrite. Its value may change between NULL and false.

pub(crate) mod comparisons;
pub(crate) mod keyset_bound;
pub(crate) mod long_in_list;
pub(crate) mod normalize_conditions;
pub(crate) mod or_to_in;
pub(crate) mod partial_index_condition;
pub(crate) mod pattern_range;
pub(crate) mod row_in_subquery;
pub(crate) mod row_value_conditions;
pub(crate) mod seek_past_rejected_rows;
pub(crate) mod stream_or_branches;

pub(crate) use ferrolite_sql_syntax::ast::properties::conjuncts;

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions::Case;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::patterns::is_literal_or_parameter;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties, bracketed};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::{Origin, ResolvedColumn, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::ast::{chains, clauses, from_clause, work_limit};
use ferrolite_sql_syntax::edits::build::number;
use limbo_core::schema::{Index, IndexColumn, Schema};
use turso_parser::ast::{
    Expr, FromClause, JoinConstraint, Literal, Name, Operator, SelectTable, Stmt, UnaryOperator,
    Update,
};

/// A larger operand is not copied.
const MAX_COPIED_TERMS: usize = 100;
/// The characters that begin a wildcard of LIKE or GLOB.
const WILDCARDS: [char; 5] = ['%', '_', '*', '?', '['];

/// The constructs in a statement that these rules look for.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Usage {
    /// A spelling that may hide a comparison from the engine.
    pub(crate) spelling: bool,
    /// LIKE or GLOB.
    pub(crate) pattern: bool,
    pub(crate) or: bool,
    pub(crate) long_list: bool,
    /// An inequality or BETWEEN.
    pub(crate) range: bool,
    /// The number of comparisons of any kind.
    comparisons: usize,
}

impl Usage {
    pub(crate) fn add(&mut self, expr: &Expr) {
        self.spelling |= normalize_conditions::may_apply(expr);
        self.range |= matches!(expr, Expr::Between { .. })
            || matches!(expr, Expr::Binary(_, operator, _) if is_inequality(*operator));
        match expr {
            Expr::Binary(_, Operator::Or, _) => self.or = true,
            Expr::Binary(_, operator, _) if operator.is_comparison() => self.comparisons += 1,
            Expr::Between { .. } | Expr::InSelect { .. } | Expr::IsNull(_) | Expr::NotNull(_) => {
                self.comparisons += 1
            }
            Expr::InList { rhs, .. } => {
                self.comparisons += 1;
                self.long_list |= rhs.len() >= long_in_list::MIN_VALUES;
            }
            Expr::Like { not: false, .. } => {
                self.comparisons += 1;
                self.pattern = true;
            }
            _ => {}
        }
    }

    /// Whether the statement has a comparison other than the one that finds its row by the rowid.
    pub(crate) fn searches(&self, stmt: &Stmt, schema: &Schema) -> bool {
        self.comparisons > 1 || self.comparisons == 1 && is_rowid_lookup(stmt, schema).is_none()
    }
}

/// Adds the ranges that keysets and patterns imply, for the choice of a join order. Their rules skip those that have one
/// when they run again. A range in NOCASE order is valid however LIKE compares letters.
pub(crate) fn add_ranges(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let mut usage = Usage::default();
    visit::all_exprs(stmt, scope, Mode::SYNTAX, |it, _| usage.add(it))?;
    if usage.or {
        keyset_bound::rewrite(stmt, scope)?;
    }
    if usage.pattern {
        pattern_range::rewrite(stmt, scope, Case::Ignored)?;
    }
    Ok(())
}

/// Returns `Some` if the WHERE of a statement on a single table is an equality on the alias of its rowid.
fn is_rowid_lookup(stmt: &Stmt, schema: &Schema) -> Option<()> {
    let (table, condition) = match stmt {
        Stmt::Select(select) => {
            let (from, condition) = clauses::filtered(&select.body.select)?;
            (clauses::only_table(from)?.0, condition)
        }
        _ => clauses::filtered_target(stmt)?,
    };
    let (Expr::Id(name) | Expr::Qualified(_, name), _) = properties::sides(condition)? else {
        return None;
    };
    let table = schema.get_table(MAIN, table.name.as_str())?;
    let (_, column) = table.get_column_by_name(name.as_str())?;
    column.is_rowid_alias().then_some(())
}

/// A rewrite of the conjuncts of one WHERE or ON. The scope's own tables are those that the condition filters.
pub(crate) type Rewrite<'r> = dyn FnMut(&mut Vec<Expr>, &Scope<'_>) -> Result + 'r;

/// Applies a rewrite to each WHERE and ON of a statement.
pub(crate) fn each_filter(stmt: &mut Stmt, outer: &Scope<'_>, rewrite: &mut Rewrite<'_>) -> Result {
    visit::selects_done(stmt, outer, Mode::NAMES, |select, outer| {
        let around = Scope::for_query(select, outer);
        for (_, from, condition) in from_clause::arms(select) {
            rewrite_filters(Some(from), condition, Scope::within(&around), rewrite)?;
        }
        Ok(())
    })?;
    let (with, table, from, condition) = match stmt {
        Stmt::Update(Update {
            with,
            tbl_name,
            from,
            where_clause,
            ..
        }) => (with, tbl_name, from.as_mut(), where_clause),
        Stmt::Delete {
            with,
            tbl_name,
            where_clause,
            ..
        } => (with, tbl_name, None, where_clause),
        _ => return Ok(()),
    };
    let mut scope = Scope::for_with(with.as_ref(), outer);
    scope.add_target(table);
    rewrite_filters(from, condition, scope, rewrite)
}

/// Applies a rewrite to each ON of a FROM clause, and then to WHERE.
fn rewrite_filters(
    from: Option<&mut FromClause>,
    condition: &mut Option<Box<Expr>>,
    mut scope: Scope<'_>,
    rewrite: &mut Rewrite<'_>,
) -> Result {
    let mut conditions = Vec::new();
    if let Some(from) = from {
        scope.add_from(from);
        add_on(from, &mut conditions);
    }
    for condition in conditions.into_iter().chain(condition.as_deref_mut()) {
        work_limit::step()?;
        let written = conjuncts(condition);
        let mut terms: Vec<Expr> = written.iter().copied().cloned().collect();
        rewrite(&mut terms, &scope)?;
        if !terms.iter().eq(written) {
            set_conjuncts(condition, terms);
        }
    }
    Ok(())
}

/// Appends the ON conditions of a FROM clause, including those in parenthesized joins.
fn add_on<'f>(from: &'f mut FromClause, conditions: &mut Vec<&'f mut Expr>) {
    let mut tables = vec![&mut from.select];
    for join in &mut from.joins {
        tables.push(&mut join.table);
        if let Some(JoinConstraint::On(on)) = &mut join.constraint {
            conditions.push(on);
        }
    }
    for table in tables {
        if let SelectTable::Sub(inner, None) = &mut **table {
            add_on(inner, conditions);
        }
    }
}

/// Like [`conjuncts`], for a clause that may be absent.
pub(crate) fn conjuncts_of(clause: Option<&Expr>) -> Vec<&Expr> {
    clause.map(conjuncts).unwrap_or_default()
}

/// Returns the conjuncts of WHERE, followed by those of each ON.
pub(crate) fn all_conjuncts<'e>(from: &'e FromClause, condition: &'e Expr) -> Vec<&'e Expr> {
    let mut found = conjuncts(condition);
    for join in &from.joins {
        if let Some(JoinConstraint::On(on)) = &join.constraint {
            properties::parts(on, &mut found);
        }
    }
    found
}

/// Calls `act` for each conjunct of a condition, which it may change in place.
pub(crate) fn each_conjunct(
    condition: &mut Expr,
    act: &mut dyn FnMut(&mut Expr) -> Result,
) -> Result {
    match condition {
        Expr::Binary(left, Operator::And, right) => {
            each_conjunct(left, act)?;
            each_conjunct(right, act)
        }
        Expr::Parenthesized(inner) if inner.len() == 1 => {
            inner.iter_mut().try_for_each(|it| each_conjunct(it, act))
        }
        term => act(term),
    }
}

/// Replaces a condition with the conjunction of `terms`, unless there are none.
pub(crate) fn set_conjuncts(condition: &mut Expr, terms: Vec<Expr>) {
    if let Some(conjunction) = chains::chain(terms, Operator::And) {
        *condition = conjunction;
    }
}

/// Returns the disjuncts of a condition, without their parentheses.
pub(crate) fn disjuncts(condition: &Expr) -> Vec<&Expr> {
    let (mut rest, mut found) = (vec![condition], Vec::new());
    while let Some(next) = rest.pop() {
        match unwrapped(next) {
            Expr::Binary(left, Operator::Or, right) => rest.extend([&**right, &**left]),
            term => found.push(term),
        }
    }
    found
}

/// Whether a pattern is a concatenation of parameters and strings that does not begin with a written wildcard.
fn may_have_prefix(pattern: &Expr) -> bool {
    let is_given = |part: &Expr| matches!(part, Expr::Variable(_)) || string(part).is_some();
    let mut first = unwrapped(pattern);
    while let Expr::Binary(left, Operator::Concat, right) = first
        && is_given(unwrapped(right))
    {
        first = unwrapped(left);
    }
    is_given(first) && !string(first).is_some_and(|it| it.starts_with(WILDCARDS))
}

/// Returns the value of a string literal.
fn string(expr: &Expr) -> Option<String> {
    let Expr::Literal(Literal::String(quoted)) = unwrapped(expr) else {
        return None;
    };
    let text = quoted.strip_prefix('\'')?.strip_suffix('\'')?;
    Some(text.replace("''", "'"))
}

/// Replaces each conjunct by the conjuncts that `replacement` returns for it, if any. A conjunct of the WHERE of a
/// partial index remains, because the engine recognizes it only in that spelling.
fn replace_terms(
    terms: &mut Vec<Expr>,
    scope: &Scope<'_>,
    mut replacement: impl FnMut(&Expr) -> Result<Option<Vec<Expr>>>,
) -> Result {
    let selects_index = |term: &Expr| {
        let indexes = scope.sources.iter().filter_map(|source| source.table());
        let indexes = indexes.flat_map(|table| scope.schema.get_indices(MAIN, table.get_name()));
        let mut conditions = indexes.filter_map(|index| index.where_clause.as_deref());
        conditions.any(|it| conjuncts(it).into_iter().any(|it| is_same(it, term)))
    };
    for term in std::mem::take(terms) {
        match replacement(&term)? {
            Some(new) if !selects_index(&term) => terms.extend(new),
            _ => terms.push(term),
        }
    }
    Ok(())
}

/// Resolves a reference to a column of one of the tables that the condition filters.
fn own_column<'s>(expr: &Expr, scope: &'s Scope<'_>) -> Option<ResolvedColumn<'s>> {
    let column = scope.column(expr).filter(|it| it.depth == 0)?;
    scope.coalesced(column.name()).is_none().then_some(column)
}

/// Returns the indexes that contain a column of a table, each with the position and the definition of that key.
fn keys_on<'s>(
    column: &ResolvedColumn<'_>,
    schema: &'s Schema,
) -> Vec<(&'s Index, usize, &'s IndexColumn)> {
    let Some(table) = column.source.table() else {
        return Vec::new();
    };
    let indexes = schema.get_indices(MAIN, table.get_name());
    let keys = indexes.filter_map(|index| {
        let mut keys = index.columns.iter().enumerate();
        let (at, key) = keys.find(|(_, key)| Some(key.pos_in_table) == column.column)?;
        Some((&**index, at, key))
    });
    keys.collect()
}

/// Whether an expression is a literal or a parameter, possibly with a sign. It has no affinity and no collation.
pub(crate) fn is_value(expr: &Expr) -> bool {
    match unwrapped(expr) {
        Expr::Unary(UnaryOperator::Negative, operand) => is_literal_or_parameter(operand),
        expr => is_literal_or_parameter(expr),
    }
}

/// Whether an operator is `<`, `<=`, `>` or `>=`.
pub(crate) fn is_inequality(operator: Operator) -> bool {
    use Operator::{Greater, GreaterEquals, Less, LessEquals};
    matches!(operator, Less | LessEquals | Greater | GreaterEquals)
}

/// Splits an equality between a column of the table `called` and one of another table, in this order.
pub(crate) fn own_side<'e>(condition: &'e Expr, called: &str) -> Option<(&'e Expr, &'e Expr)> {
    let (one @ Expr::Qualified(left, _), other @ Expr::Qualified(right, _)) =
        properties::sides(condition)?
    else {
        return None;
    };
    match (left.as_str() == called, right.as_str() == called) {
        (true, false) => Some((one, other)),
        (false, true) => Some((other, one)),
        _ => None,
    }
}

/// Returns the left side of an IN with a list or a subquery, but not that of NOT IN.
pub(crate) fn in_operand(condition: &Expr) -> Option<&Expr> {
    match condition {
        Expr::InList { lhs, not, .. } | Expr::InSelect { lhs, not, .. } if !not => Some(lhs),
        _ => None,
    }
}

/// Returns the operand of IS NOT NULL.
pub(crate) fn not_null_operand(condition: &Expr) -> Option<&Expr> {
    match condition {
        Expr::NotNull(operand) => Some(unwrapped(operand)),
        Expr::Binary(operand, Operator::IsNot, null) if **null == Expr::Literal(Literal::Null) => {
            Some(unwrapped(operand))
        }
        _ => None,
    }
}

/// Returns the lowest value that a column can contain, unless it cannot contain NULL.
pub(crate) fn lower_bound(origin: &Origin) -> Option<Expr> {
    let column = origin.table.columns().get(origin.column?)?;
    if column.notnull() || column.is_rowid_alias() || column.is_generated() {
        return None;
    }
    Some(match column.affinity() {
        Affinity::Text => Expr::Literal(Literal::String("''".to_owned())),
        _ => Expr::Unary(UnaryOperator::Negative, Box::new(number("9e999"))),
    })
}

/// Whether an operand may be evaluated once more.
fn is_copyable(operand: &Expr, schema: &Schema) -> Result<bool> {
    let properties = ExprProperties::at([&mut operand.clone()], schema)?;
    Ok(!properties.volatile && properties.size <= MAX_COPIED_TERMS)
}

pub(crate) fn compare(left: &Expr, operator: Operator, right: &Expr) -> Expr {
    Expr::Binary(bracketed(left.clone()), operator, bracketed(right.clone()))
}

fn collate(operand: Expr, collation: &str) -> Expr {
    Expr::Collate(bracketed(operand), Name::exact(collation.to_owned()))
}

/// Builds a disjunction that the engine tests on each row. It would otherwise search an index for each disjunct, and
/// collect all rowids before it returns the first row.
fn filtering_or(disjuncts: impl IntoIterator<Item = Expr>) -> Option<Expr> {
    let terms = std::iter::once(properties::nothing()).chain(disjuncts);
    chains::chain(terms.collect(), Operator::Or)
}
