//! The conditions of a query, by the table whose rows an index could find by them.

use ferrolite_sql_bytecode::{Affinity, CollationSeq};
use ferrolite_sql_functions::Collation;
use ferrolite_sql_syntax::ast::equivalence::operands;
use ferrolite_sql_syntax::ast::patterns::{is_column, is_literal_or_parameter};
use ferrolite_sql_syntax::ast::row_values::core;
use ferrolite_sql_syntax::ast::scope::affinity::compares_like;
use ferrolite_sql_syntax::ast::{clauses, properties};
use turso_parser::ast::{Expr, JoinConstraint, LikeOperator, Literal, Operator, Select};

use super::names::{Uses, collation_of, explicit_collation};
use super::{Kind, Operand, Query, Set, Test};
use crate::conditions::comparisons::{Comparison, index_tests};
use crate::conditions::{conjuncts, conjuncts_of, disjuncts, is_value};
use crate::flatten_subqueries::null_with;

/// The number of terms that are derived from equalities between columns.
const MAX_IMPLIED: usize = 48;

pub(crate) struct Conjunct<'a> {
    pub(crate) expr: &'a Expr,
    pub(crate) tables: Set,
    /// The table of the LEFT JOIN in whose ON it is.
    pub(crate) on: Option<usize>,
    /// It refers to a table of an enclosing query.
    pub(crate) is_outer: bool,
}

/// An OR of which each side has terms for the same table.
pub(crate) struct Choice<'a> {
    pub(crate) conjunct: usize,
    pub(crate) sides: Vec<Vec<Term<'a>>>,
}

/// A comparison of an operand with values that do not depend on its row.
#[derive(Clone, Copy)]
pub(crate) struct Term<'a> {
    /// The position of the conjunct that it comes from.
    pub(crate) conjunct: usize,
    /// The comparison, and its operand as it is written there.
    pub(crate) condition: &'a Expr,
    pub(crate) written: &'a Expr,
    /// If the condition is written for an equal column of another table, the column of this table.
    pub(crate) implied: Option<&'a Expr>,
    pub(crate) operand: Operand<'a>,
    pub(crate) test: Test,
    pub(crate) collation: CollationSeq,
    /// The values, unless a subquery returns them.
    pub(crate) values: &'a [Box<Expr>],
    /// The tables that the values come from.
    pub(crate) needs: Set,
    /// Indexes inside the subquery that it belongs to can serve it.
    pub(crate) can_push_down: bool,
}

impl<'a> Term<'a> {
    /// Returns the value of a comparison with a single one.
    pub(crate) fn value(&self) -> Option<&'a Expr> {
        match self.values {
            [only] => Some(only),
            _ => None,
        }
    }

    /// Whether it is an equality with a value of another table.
    pub(crate) fn is_join(&self) -> bool {
        self.test == Test::Equal && self.needs != 0
    }

    /// Whether it is an equality with a number, a string or a parameter.
    pub(crate) fn is_given(&self) -> bool {
        use Literal::{Numeric, String};
        let is_given = |it: &Expr| {
            matches!(
                it,
                Expr::Variable(_) | Expr::Literal(Numeric(_) | String(_))
            )
        };
        self.test == Test::Equal && self.value().is_some_and(is_given)
    }

    pub(crate) fn is_list(&self) -> bool {
        matches!(self.test, Test::List(_))
    }

    pub(crate) fn finds_null(&self) -> bool {
        matches!(
            self.condition,
            Expr::Binary(_, Operator::Is, _) | Expr::IsNull(_)
        )
    }

    /// Returns its condition with another operand.
    pub(crate) fn about(&self, operand: Expr) -> Expr {
        let mut condition = self.condition.clone();
        match (&mut condition, self.condition) {
            (Expr::Binary(_, _, place), Expr::Binary(_, _, right))
                if std::ptr::eq(&raw const **right, self.written) =>
            {
                **place = operand
            }
            (
                Expr::Binary(place, ..)
                | Expr::InList { lhs: place, .. }
                | Expr::Between { lhs: place, .. },
                _,
            ) => **place = operand,
            _ => {}
        }
        condition
    }
}

impl<'a> Query<'a> {
    pub(super) fn add_conditions(&mut self) -> Option<()> {
        let filters = conjuncts_of(self.clauses.condition).into_iter();
        let mut written: Vec<_> = filters.map(|it| (it, None)).collect();
        for (at, join) in (1..).zip(self.clauses.from.iter().flat_map(|it| &it.joins)) {
            if let Some(JoinConstraint::On(on)) = &join.constraint {
                let left = properties::is_left(join.operator).then_some(at);
                written.extend(conjuncts(on).into_iter().map(|it| (it, left)));
            }
        }
        for at in (0..self.tables.len()).rev() {
            let filters = written.iter().filter(|(_, on)| on.is_none());
            if !self.tables.get(at)?.is_left {
                continue;
            } else if filters
                .into_iter()
                .any(|(it, _)| self.rejects_nulls(it, at))
            {
                self.tables.get_mut(at)?.is_left = false;
                written
                    .iter_mut()
                    .for_each(|(_, on)| *on = on.filter(|it| *it != at));
            } else {
                self.tables.get_mut(at)?.follows = (1 << at) - 1;
            }
        }
        for (expr, on) in written {
            let uses = self.uses(expr);
            // A reference to a table further right is an error, and reordering must not hide it.
            if on.is_some_and(|at| uses.tables >> at > 1) {
                return None;
            }
            self.add_terms(expr, on, &uses);
            let (tables, is_outer) = (uses.tables, uses.is_outer);
            self.conjuncts.push(Conjunct {
                expr,
                tables,
                on,
                is_outer,
            });
        }
        if self.tables.len() > 1 {
            self.add_implied();
        }
        Some(())
    }

    /// Whether a conjunct takes part in finding the rows of a table.
    pub(crate) fn restricts(&self, on: Option<usize>, at: usize) -> bool {
        on == self
            .tables
            .get(at)
            .is_some_and(|it| it.is_left)
            .then_some(at)
    }

    /// Whether a condition is not true for a table's row of NULLs.
    fn rejects_nulls(&self, condition: &'a Expr, at: usize) -> bool {
        let is_own = |it: &'a Expr| {
            let column = null_with(it).and_then(|it| self.operand(it));
            column.is_some_and(|it| it.0 == at)
        };
        match condition {
            Expr::Binary(_, Operator::Or, _) => {
                let mut sides = disjuncts(condition).into_iter().map(conjuncts);
                sides.all(|side| side.into_iter().any(|it| self.rejects_nulls(it, at)))
            }
            Expr::Binary(_, Operator::Is, _) | Expr::IsNull(_) => false,
            Expr::Like {
                lhs,
                op: LikeOperator::Like | LikeOperator::Glob,
                ..
            } => is_own(lhs),
            _ => index_tests(condition).iter().any(|it| is_own(it.operand)),
        }
    }

    /// Adds the terms of the next conjunct to their tables.
    fn add_terms(&mut self, conjunct: &'a Expr, on: Option<usize>, uses: &Uses<'_>) {
        let query = &*self;
        let terms = |part: &'a Expr| {
            let tests = index_tests(part).into_iter();
            let terms = tests.filter_map(move |it| query.term(part, &it, uses));
            terms.filter(move |(at, _)| query.restricts(on, *at))
        };
        if !matches!(conjunct, Expr::Binary(_, Operator::Or, _)) {
            for (at, term) in terms(conjunct).collect::<Vec<_>>() {
                self.tables
                    .get_mut(at)
                    .into_iter()
                    .for_each(|it| it.terms.push(term));
            }
            return;
        }
        let sides = disjuncts(conjunct).into_iter().map(conjuncts);
        let sides: Vec<Vec<_>> = sides
            .map(|it| it.into_iter().flat_map(terms).collect())
            .collect();
        let conjunct = self.conjuncts.len();
        for (at, table) in self.tables.iter_mut().enumerate() {
            let own = |side: &Vec<(usize, Term<'a>)>| {
                let own: Vec<_> = side.iter().filter(|it| it.0 == at).map(|it| it.1).collect();
                Some(own).filter(|it| !it.is_empty())
            };
            let sides: Option<_> = sides.iter().map(own).collect();
            table
                .choices
                .extend(sides.map(|sides| Choice { conjunct, sides }));
        }
    }

    /// `uses` belongs to the conjunct.
    fn term(
        &self,
        condition: &'a Expr,
        comparison: &Comparison<'a>,
        uses: &Uses<'_>,
    ) -> Option<(usize, Term<'a>)> {
        let expr = Some(core(comparison.operand)).filter(|it| !is_literal_or_parameter(it))?;
        let (table, operand) = self.operand(expr)?;
        let values = || comparison.values.iter().map(|it| &**it);
        let needs = self.uses_all(values()).tables;
        // The values of a list have neither an affinity nor a collation.
        let value = values()
            .next()
            .filter(|_| !matches!(condition, Expr::InList { .. }));
        let column = value.and_then(|it| self.scope.column(it));
        let is_numeric = |it: Affinity| it.is_numeric();
        let affinity = match (condition, value) {
            (Expr::InSelect { .. }, _) if uses.has_correlated_query => return None,
            (Expr::InSelect { rhs, .. }, _) => self
                .scope
                .outputs(rhs)
                .first()
                .and_then(|it| Some(it.value?.affinity)),
            (
                Expr::Binary(_, Operator::Is, _),
                Some(Expr::Literal(Literal::True | Literal::False)),
            ) => return None,
            // The columns of NEW and OLD have no affinity.
            _ if column
                .as_ref()
                .is_some_and(|it| it.source.is_row && !it.is_rowid()) =>
            {
                None
            }
            (_, Some(value)) if !is_literal_or_parameter(value) => self.scope.affinity(value),
            _ => None,
        };
        // An index does not find the rows if the comparison converts its values.
        let is_converted = match (operand, affinity) {
            (_, None | Some(Affinity::None | Affinity::Blob)) => false,
            // `expression_index_seek` has respelled the other comparisons that convert an expression.
            (Operand::Expr(_), _) => matches!(condition, Expr::InSelect { .. }),
            (_, Some(other)) => {
                is_numeric(other) && !self.scope.affinity(expr).is_none_or(is_numeric)
            }
        };
        let is_unstored = matches!(operand, Operand::Expr(_))
            && (uses.has_correlated_query || matches!(expr, Expr::Parenthesized(_)));
        if is_converted || is_unstored || needs & 1 << table != 0 {
            return None;
        }
        let own = self
            .tables
            .get(table)?
            .column(operand)
            .map(|it| it.collation());
        let mut sides = [
            (explicit_collation(comparison.operand), own),
            (
                value.and_then(explicit_collation),
                column.as_ref().and_then(collation_of),
            ),
        ];
        if comparison.is_swapped {
            sides.reverse();
        }
        let [(first, of_first), (second, of_second)] = sides;
        let term = Term {
            conjunct: self.conjuncts.len(),
            condition,
            written: comparison.operand,
            implied: None,
            operand,
            test: comparison.test,
            collation: first
                .or(second)
                .or(of_first)
                .or(of_second)
                .unwrap_or(CollationSeq::Binary),
            values: comparison.values,
            needs,
            can_push_down: false,
        };
        Some((table, term))
    }

    /// Whether a term is `=` between two columns that compare in the same way, so that either can replace the other.
    pub(crate) fn is_link(&self, term: &Term<'a>) -> bool {
        matches!(self.linked(term), Some([Some(own), Some(other)]) if compares_like(own, other))
    }

    /// If a term is `=` between two BINARY columns, returns the affinities of its own and the other.
    fn linked(&self, term: &Term<'a>) -> Option<[Option<Affinity>; 2]> {
        let affinity = |expr: &Expr| {
            let column = self.scope.column(Some(expr).filter(|it| is_column(it))?)?;
            let is_binary = column.collation() == Some(Collation::Binary);
            is_binary.then(|| column.affinity().filter(|it| *it != Affinity::None))
        };
        properties::sides(term.condition).filter(|_| term.is_join())?;
        Some([affinity(term.written)?, affinity(term.value()?)?])
    }

    /// Whether the values of a term depend on no table, not even of an enclosing query.
    pub(crate) fn is_constant(&self, term: &Term<'_>) -> bool {
        term.needs == 0
            && !self
                .conjuncts
                .get(term.conjunct)
                .is_some_and(|it| it.is_outer)
    }

    /// Returns the table and the column that a term compares with.
    pub(crate) fn partner(&self, term: &Term<'a>) -> Option<(usize, Operand<'a>)> {
        self.operand(term.value().filter(|it| is_column(it))?)
    }

    /// Derives `a.x = 7` from `a.x = b.x AND b.x = 7`, and likewise for lists, bounds and further columns.
    fn add_implied(&mut self) {
        let tables = self.tables.iter().enumerate();
        let inner = tables.filter(|(_, it)| !it.is_left && it.kind == Kind::Table);
        let terms = inner.flat_map(|(at, table)| table.terms.iter().map(move |term| (at, *term)));
        let links = terms.filter_map(|(at, term)| {
            let is_exact = self.is_link(&term);
            (is_exact || self.linked(&term)?[0]?.is_numeric()).then_some(())?;
            Some((at, term, self.partner(&term)?, is_exact))
        });
        let links: Vec<_> = links.collect();
        // A numeric column equals an integer if the other column does, whatever the affinity of that one is.
        let is_integer = |term: &Term<'_>| {
            term.test == Test::Equal
                && matches!(term.value(), Some(Expr::Literal(Literal::Numeric(it))) if it.parse::<i32>().is_ok())
        };
        let is_copyable = |term: &Term<'_>| {
            let is_plain = |it: &Expr| is_column(it) || is_value(it);
            let values = operands(term.condition);
            !values.is_empty()
                && values.into_iter().all(is_plain)
                && term.collation == CollationSeq::Binary
                && !matches!(term.test, Test::Null | Test::NotNull)
        };
        for _ in 0..MAX_IMPLIED {
            let mut candidates =
                links
                    .iter()
                    .flat_map(|&(at, link, (other, operand), is_exact)| {
                        let known = self.tables.get(other).into_iter().flat_map(|it| &it.terms);
                        let known = known.filter(move |it| {
                            it.operand == operand
                                && it.needs & 1 << at == 0
                                && (is_exact || is_integer(it))
                        });
                        known.map(move |it| {
                            (
                                at,
                                Term {
                                    operand: link.operand,
                                    implied: Some(link.written),
                                    ..*it
                                },
                            )
                        })
                    });
            let next = candidates.find(|(at, new)| {
                let mut known = self.tables.get(*at).into_iter().flat_map(|it| &it.terms);
                !known.any(|it| {
                    (it.operand, it.test, it.values) == (new.operand, new.test, new.values)
                }) && is_copyable(new)
            });
            let Some((table, term)) =
                next.and_then(|(at, term)| Some((self.tables.get_mut(at)?, term)))
            else {
                return;
            };
            table.terms.push(term);
        }
    }

    /// Returns the conjuncts that filter a table by itself, each with its position.
    pub(crate) fn filters(&self, at: usize) -> impl Iterator<Item = (usize, &'a Expr)> {
        let conjuncts = self.conjuncts.iter().enumerate();
        let own =
            conjuncts.filter(move |(_, it)| it.tables == 1 << at && self.restricts(it.on, at));
        own.map(|(nth, it)| (nth, it.expr))
    }

    /// Whether the query computes the values of a list once, and at more expense than a lookup of each.
    pub(crate) fn computes_once(&self, list: &Term<'_>) -> bool {
        let is_whole =
            |it: &Select| it.limit.is_none() && clauses::reads_whole_table(&it.body.select);
        !self.conjuncts.iter().any(|it| it.is_outer)
            && !matches!(list.condition, Expr::InSelect { rhs, .. } if is_whole(rhs))
    }
}
