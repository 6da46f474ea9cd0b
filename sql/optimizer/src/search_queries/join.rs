//! A FROM clause with its conditions, while its virtual tables are planned.

use std::sync::Arc;

use ferrolite_search::{Role, Support, Target};
use ferrolite_sql_functions as functions;
use ferrolite_sql_runtime::engine::packed;
use ferrolite_sql_runtime::virtual_tables::{self, Hosted};
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::chains;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::{ROWID, ResolvedColumn, Scope, Source};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor, refuse};
use ferrolite_sql_syntax::edits::build::qualified;
use ferrolite_sql_syntax::edits::hash_joins::reading;
use turso_parser::ast::{
    Expr, FromClause, Indexed, JoinConstraint, JoinOperator, Operator, QualifiedName, SelectTable,
};

use super::filters::{self, Filter, Kind};
use super::join_order;
use super::normalize;
pub(super) use crate::access_paths::query::Set;

/// The engine rejects a join with more tables than there are bits.
pub(super) fn bit(table: usize) -> Set {
    1 << table.min(Set::BITS as usize - 1)
}

pub(super) struct Join<'a> {
    pub(super) scope: &'a Scope<'a>,
    /// The tables of FROM, followed by the table that an UPDATE changes.
    pub(super) tables: Vec<Member<'a>>,
    pub(super) terms: Vec<Term>,
    /// The join has USING, NATURAL, RIGHT or FULL, so its tables cannot move.
    pub(super) is_fixed: bool,
}

pub(super) struct Member<'a> {
    /// One source, or those of a parenthesized join.
    pub(super) sources: &'a [Source],
    pub(super) operator: JoinOperator,
    pub(super) hosted: Option<(Arc<Hosted>, QualifiedName)>,
    /// The tables that must be read before this one.
    pub(super) follows: Set,
    pub(super) filters: Vec<Filter>,
    pub(super) request: Vec<Expr>,
    /// The request items of its auxiliary functions.
    pub(super) calls: Vec<[Expr; 3]>,
}

/// A conjunct of WHERE or ON.
pub(super) struct Term {
    /// The table whose ON contains it.
    pub(super) on: Option<usize>,
    /// `None` once a virtual table evaluates it.
    pub(super) condition: Option<Expr>,
    /// USING implies it, so the engine evaluates it in any case.
    is_implied: bool,
}

impl Member<'_> {
    pub(super) fn column(&self, name: &str) -> Expr {
        qualified(self.sources.first().map_or("", |it| &it.name), name)
    }

    /// Returns a name of a virtual table's rowid that no column hides.
    pub(super) fn rowid_name(&self) -> Option<&'static str> {
        let source = self.hosted.as_ref().and(self.sources.first())?;
        ROWID.into_iter().find(|it| source.position(it).is_none())
    }

    pub(super) fn rowid(&self) -> Option<Expr> {
        self.rowid_name().map(|name| self.column(name))
    }
}

/// Returns the constraint target and the role of a virtual table's column.
pub(super) fn target(column: &ResolvedColumn<'_>, hosted: &Hosted) -> Option<(Target, Role)> {
    if column.column.is_none() {
        return Some((Target::Rowid, Role::Rowid));
    }
    let mut columns = hosted.table.columns().iter().enumerate();
    let (at, found) = columns.find(|(_, it)| it.name.eq_ignore_ascii_case(column.name()))?;
    Some((target_at(at, found.role), found.role))
}

pub(super) fn target_at(column: usize, role: Role) -> Target {
    match role {
        Role::Rowid => Target::Rowid,
        _ => Target::Column(column),
    }
}

fn source_count(table: &mut SelectTable) -> usize {
    match table {
        SelectTable::Sub(inner, None) => {
            properties::tables(inner).map(|it| source_count(it.0)).sum()
        }
        _ => 1,
    }
}

impl<'a> Join<'a> {
    /// `scope` has the sources of `from`, and possibly the target of an UPDATE after them.
    pub(super) fn new(from: &mut FromClause, scope: &'a Scope<'a>) -> Self {
        let member = |sources, operator, hosted| Member {
            sources,
            operator,
            hosted,
            follows: 0,
            filters: Vec::new(),
            request: Vec::new(),
            calls: Vec::new(),
        };
        let mut rest = scope.sources.as_slice();
        let mut tables = Vec::new();
        for (table, operator) in properties::tables(from) {
            let sources = rest.split_off(..source_count(table)).unwrap_or_default();
            let name = match table {
                SelectTable::TableCall(_, arguments, _) if contents::is_packed(arguments) => None,
                SelectTable::Table(name, ..) | SelectTable::TableCall(name, ..) => {
                    Some(name.clone())
                }
                SelectTable::Select { .. } | SelectTable::Sub(..) => None,
            };
            let hosted = sources
                .first()
                .and_then(|it| virtual_tables::of(it.table()?));
            tables.push(member(sources, operator, hosted.zip(name)));
        }
        if !rest.is_empty() {
            tables.push(member(rest, JoinOperator::Comma, None));
        }
        Self {
            scope,
            tables,
            terms: Vec::new(),
            is_fixed: properties::has_right(from) || properties::all_parts(from, None).is_none(),
        }
    }

    /// Plans the join of an UPDATE, or a parenthesized join, which has no WHERE. The tables remain in their written
    /// order, and the engine finds an order that provides the values of the requests.
    pub(super) fn plan(
        mut self,
        from: &mut FromClause,
        condition: Option<&mut Option<Box<Expr>>>,
    ) -> Result {
        let written = condition.as_ref().and_then(|it| it.as_deref());
        self.analyze(from, written)?;
        let steps = join_order::choose(&self, from, written);
        self.push_filters(&steps);
        let last_on = from
            .joins
            .iter()
            .rposition(|it| matches!(it.constraint, Some(JoinConstraint::On(_))));
        self.prevent_hash_joins(last_on.filter(|_| condition.is_none()).map(|it| it + 1))?;
        self.is_fixed = true;
        self.finish(&steps, from, condition.unwrap_or(&mut None));
        Ok(())
    }

    pub(super) fn has_subqueries(&mut self) -> Result<bool> {
        let remaining = self.terms.iter_mut().filter_map(|it| it.condition.as_mut());
        Ok(ExprProperties::at(remaining, self.scope.schema)?.queries)
    }

    /// Keeps the ordinary tables out of hash joins, with terms in WHERE or in a table's ON. The engine materializes
    /// the tables before a hash join, which loses the rowid and the order of a virtual table.
    pub(super) fn prevent_hash_joins(&mut self, on: Option<usize>) -> Result {
        if self.tables.iter().all(|it| it.hosted.is_none()) {
            return Ok(());
        }
        // A hash join takes two tables, but the engine may add the table of an EXISTS.
        let exempt = usize::from(!self.has_subqueries()?);
        let visible = self.tables.iter().take(on.map_or(usize::MAX, |it| it + 1));
        let sources = visible.flat_map(|it| it.sources);
        let guards: Vec<_> = sources
            .filter_map(|it| reading(it, self.scope))
            .skip(exempt)
            .collect();
        guards.iter().for_each(|it| self.add_terms(on, it, false));
        Ok(())
    }

    pub(super) fn position(&self, source: &Source) -> Option<usize> {
        self.tables
            .iter()
            .position(|table| table.sources.iter().any(|it| it.contains(source)))
    }

    /// Resolves a column of one of the tables, also through a result alias.
    pub(super) fn column(&self, expr: &Expr) -> Option<(usize, ResolvedColumn<'a>)> {
        let expr = match unwrapped(expr) {
            Expr::Id(name) if self.scope.means_alias(name.as_str()) => {
                self.scope.aliases.get(name.as_str())?
            }
            expr => expr,
        };
        if let Expr::Id(name) = unwrapped(expr)
            && (self.scope.is_ambiguous(name.as_str())
                || self.scope.coalesced(name.as_str()).is_some())
        {
            return None;
        }
        let column = self.scope.column(expr)?;
        Some((self.position(column.source)?, column))
    }

    /// Returns the tables that an expression may depend on.
    pub(super) fn needs(&self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Set> {
        let mut needs = Needs {
            join: self,
            found: 0,
            in_alias: false,
        };
        visit::expr(expr, scope, &mut needs)?;
        Ok(needs.found)
    }

    /// Returns whether the rows of a table that violate a term can be omitted.
    pub(super) fn restricts(&self, term: &Term, table: usize) -> bool {
        match term
            .on
            .and_then(|on| Some((on, self.tables.get(on)?.operator)))
        {
            None => true,
            Some((on, operator)) if on == table => !properties::is_right(operator),
            Some((on, operator)) => table < on && !properties::is_left(operator),
        }
    }

    /// Returns whether a term may see the NULLs that an outer join supplies for a table.
    pub(super) fn sees_null_row(&self, on: Option<usize>, table: usize) -> bool {
        let joins = self.tables.iter().take(on.unwrap_or(usize::MAX));
        let mut joins = joins.skip(table).map(|it| it.operator);
        joins.next().is_some_and(properties::is_left) || joins.any(properties::is_right)
    }

    fn add_terms(&mut self, on: Option<usize>, condition: &Expr, is_implied: bool) {
        let terms = chains::terms(condition.clone(), Operator::And).into_iter();
        let terms = terms.flat_map(|term| normalize::split_between(term, self.scope));
        self.terms.extend(terms.map(|term| Term {
            on,
            condition: Some(term),
            is_implied,
        }));
    }

    /// Returns the equalities that USING or NATURAL implies for a table.
    fn implied(&self, table: usize) -> Vec<Expr> {
        let sources = self.tables.get(table).into_iter().flat_map(|it| it.sources);
        let merged = sources.flat_map(|source| source.merged.iter().map(move |it| (source, it)));
        let equalities = merged.filter_map(|(right, name)| {
            let left = self.scope.find(None, name)?.source;
            let [one, other] = [left, right].map(|it| Box::new(qualified(&it.name, name)));
            let is_plain = !left.name.is_empty() && self.scope.coalesced(name).is_none();
            is_plain.then_some(Expr::Binary(one, Operator::Equals, other))
        });
        equalities.collect()
    }

    /// Collects the terms, and the filters and dependencies of each table.
    pub(super) fn analyze(&mut self, from: &mut FromClause, condition: Option<&Expr>) -> Result {
        for (join, at) in from.joins.iter().zip(1..) {
            if let Some(JoinConstraint::On(on)) = &join.constraint {
                self.add_terms(Some(at), on, false);
            }
            for equality in self.implied(at) {
                self.add_terms(Some(at), &equality, true);
            }
        }
        condition
            .into_iter()
            .for_each(|it| self.add_terms(None, it, false));
        for (at, (table, operator)) in properties::tables(from).enumerate() {
            let (mut follows, mut filters) = (0, Vec::new());
            match table {
                SelectTable::TableCall(_, arguments, _) => {
                    for argument in &mut *arguments {
                        follows |= self.needs(argument, self.scope)?;
                    }
                    let on = properties::is_left(operator).then_some(at);
                    for equality in filters::of_arguments(self, at, arguments, &mut filters)? {
                        self.add_terms(on, &equality, false);
                    }
                }
                SelectTable::Select { lateral: true, .. } => follows = bit(at) - 1,
                SelectTable::Sub(inner, _) => {
                    let scope = Scope::for_from(Some(inner), self.scope);
                    Join::new(inner, &scope).plan(inner, None)?;
                    follows = bit(at) - 1;
                }
                SelectTable::Table(_, _, Some(Indexed::IndexedBy(index)))
                    if self.tables.get(at).is_some_and(|it| it.hosted.is_some()) =>
                {
                    return refuse(format!("no such index: {}", index.as_str()));
                }
                SelectTable::Select { .. } | SelectTable::Table(..) => {}
            }
            filters.extend(filters::of_terms(self, at)?);
            let rejects_nulls = |it: &Filter| {
                it.term
                    .and_then(|term| self.terms.get(term))
                    .is_some_and(|it| it.on.is_none())
            };
            let is_inner = !self.is_fixed
                && properties::is_left(operator)
                && filters.iter().any(rejects_nulls);
            let operator = if is_inner {
                JoinOperator::TypedJoin(None)
            } else {
                operator
            };
            if properties::is_left(operator) || properties::is_cross(operator) {
                follows |= bit(at) - 1;
            }
            if let Some(member) = self.tables.get_mut(at) {
                (member.operator, member.follows, member.filters) = (operator, follows, filters);
            }
        }
        Ok(())
    }

    /// Moves the filters that are usable in this order from the terms to the requests, and drops the other filters.
    pub(super) fn push_filters(&mut self, steps: &[usize]) {
        let mut before = 0;
        for &step in steps {
            let Some(table) = self.tables.get(step) else {
                continue;
            };
            let usable: Vec<Filter> = table.usable(before).into_iter().cloned().collect();
            for filter in &usable {
                let Some(at) = filter.term else { continue };
                let on = self.terms.get(at).and_then(|term| term.on);
                let rowid = table.rowid().filter(|_| self.sees_null_row(on, step));
                let has_row = rowid.map(|it| Expr::NotNull(Box::new(it)));
                if let Some(term) = self.terms.get_mut(at) {
                    term.condition = filter.residual.clone().or(has_row);
                }
            }
            if let Some(table) = self.tables.get_mut(step) {
                table.request = usable.iter().flat_map(|it| it.items.clone()).collect();
                table.filters = usable;
            }
            before |= bit(step);
        }
    }

    /// Writes the requests, the order and the remaining terms to the AST.
    pub(super) fn finish(
        self,
        steps: &[usize],
        from: &mut FromClause,
        condition: &mut Option<Box<Expr>>,
    ) {
        let conjunction = |place: Option<usize>| {
            let stays = |on: &usize| {
                self.is_fixed
                    || self
                        .tables
                        .get(*on)
                        .is_some_and(|it| properties::is_left(it.operator))
            };
            let terms = self
                .terms
                .iter()
                .filter(|it| !it.is_implied && it.on.filter(stays) == place);
            chains::chain(
                terms.filter_map(|it| it.condition.clone()).collect(),
                Operator::And,
            )
            .map(Box::new)
        };
        *condition = conjunction(None);
        let mut tables: Vec<_> = properties::flatten_joins(from.clone())
            .into_iter()
            .enumerate()
            .collect();
        for ((at, table), member) in tables.iter_mut().zip(&self.tables) {
            let is_cross = !self.is_fixed && !properties::is_left(member.operator);
            table.operator = if is_cross {
                properties::CROSS
            } else {
                member.operator
            };
            if !matches!(table.constraint, Some(JoinConstraint::Using(_))) {
                table.constraint = conjunction(Some(*at)).map(JoinConstraint::On);
            }
            member.write_request(&mut table.table);
        }
        if !self.is_fixed {
            tables.sort_by_key(|(at, _)| steps.iter().position(|step| step == at));
        }
        if let Some(joined) = properties::joined(tables.into_iter().map(|it| it.1).collect()) {
            *from = joined;
        }
    }
}

impl Member<'_> {
    /// Returns the filters that the table applies if it is read after the tables in `before`, in the order of a request.
    pub(super) fn usable(&self, before: Set) -> Vec<&Filter> {
        // The unmatched rows of a RIGHT JOIN are read without a row of the other tables.
        let before = if properties::is_right(self.operator) {
            0
        } else {
            before
        };
        let ready = self
            .filters
            .iter()
            .filter(|it| it.term.is_none() || it.needs & !before == 0);
        let (choices, mut usable): (Vec<_>, Vec<_>) = ready.partition(|it| it.kind == Kind::Choice);
        let required = choices.iter().find(|it| it.support == Support::Required);
        usable.extend(required.or(choices.first().filter(|_| usable.is_empty())));
        usable
    }

    fn write_request(&self, table: &mut SelectTable) {
        let items: Vec<_> = self
            .request
            .iter()
            .chain(self.calls.iter().flatten())
            .cloned()
            .collect();
        if let Some((_, name)) = &self.hosted
            && let SelectTable::Table(_, alias, _) | SelectTable::TableCall(_, _, alias) = table
        {
            *table = match items.is_empty() {
                true => SelectTable::Table(name.clone(), alias.take(), None),
                false => SelectTable::TableCall(
                    name.clone(),
                    vec![Box::new(functions::expr(packed::FUNCTION, items))],
                    alias.take(),
                ),
            };
        }
    }
}

struct Needs<'j, 'a> {
    join: &'j Join<'a>,
    found: Set,
    in_alias: bool,
}

impl Visitor for Needs<'_, '_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let (table, name) = match &*expr {
            Expr::Id(name) | Expr::Name(name) => (None, name.as_str()),
            Expr::Qualified(table, name) | Expr::DoublyQualified(_, table, name) => {
                (Some(table.as_str()), name.as_str())
            }
            _ => return Ok(Descend::Yes),
        };
        let own = self.join.scope;
        if table.is_none()
            && !self.in_alias
            && scope.means_alias(name)
            && let Some(&aliased) = own.aliases.get(name)
        {
            self.in_alias = true;
            visit::expr(&mut aliased.clone(), own, self)?;
            self.in_alias = false;
        }
        let mut sources = match scope.column_through_joins(expr) {
            Some(column) => vec![column.source],
            None => {
                let may_have = |it: &&Source| {
                    table.is_some() || it.may_have(name) || it.position(name).is_some()
                };
                own.candidates(table).filter(may_have).collect()
            }
        };
        sources.extend(
            own.coalesced(name)
                .filter(|_| table.is_none())
                .into_iter()
                .flatten(),
        );
        for at in sources.into_iter().filter_map(|it| self.join.position(it)) {
            self.found |= bit(at);
        }
        Ok(Descend::No)
    }
}
