//! The conditions of a query, by the table that an index could find by them.

use ferrolite_sql_bytecode::{Affinity, CollationSeq};
use ferrolite_sql_syntax::ast::row_values::core;
use ferrolite_sql_syntax::ast::{patterns, properties};
use turso_parser::ast::{Expr, JoinConstraint, Literal, Operator};

use super::names::{collation_of, explicit_collation, operand_of};
use super::{Operand, Query, Set, Test};
use crate::conditions::comparisons::{Comparison, index_tests};
use crate::conditions::{conjuncts, conjuncts_of, disjuncts};

/// A conjunction of conditions on one table.
#[derive(Default)]
pub(crate) struct Conditions<'a> {
    pub(crate) terms: Vec<Term<'a>>,
    /// The sides of each OR.
    pub(crate) choices: Vec<Vec<Conditions<'a>>>,
    /// All conjuncts that refer to this table only.
    pub(crate) written: Vec<&'a Expr>,
    /// The number of conjuncts, on whichever tables.
    pub(crate) count: usize,
}

/// A comparison of an operand with values that do not depend on its row.
#[derive(Clone, Copy)]
pub(crate) struct Term<'a> {
    pub(crate) operand: Operand<'a>,
    pub(crate) test: Test,
    pub(crate) collation: CollationSeq,
    /// The tables that the values come from.
    pub(crate) needs: Set,
    /// The value is a column.
    pub(crate) is_column: bool,
    /// The value is a number, a string or a parameter.
    pub(crate) is_given: bool,
}

impl<'a> Query<'a> {
    pub(super) fn add_conditions(&mut self) -> Option<()> {
        let mut known = Vec::new();
        for (at, join) in (1..).zip(&self.clauses.from.joins) {
            let is_left = properties::is_left(join.operator);
            self.add_merged_columns(at, is_left)?;
            let Some(JoinConstraint::On(on)) = &join.constraint else {
                continue;
            };
            if !is_left {
                properties::parts(on, &mut known);
                continue;
            }
            // A reference to a table further right is an error, and reordering must not hide it.
            self.is_fixed |= self.uses(on)?.tables >> at > 1;
            let on = self.conditions(conjuncts(on))?.into_iter().nth(at)?;
            self.tables.get_mut(at)?.on = on;
        }
        known.extend(conjuncts_of(self.clauses.condition));
        let filters = self.conditions(known)?;
        for (table, mut filters) in self.tables.iter_mut().zip(filters) {
            filters.terms.append(&mut table.filters.terms);
            table.filters = filters;
        }
        Some(())
    }

    /// Adds the equalities that USING or NATURAL implies for the table at `at`.
    fn add_merged_columns(&mut self, at: usize, is_left: bool) -> Option<()> {
        let sources = &self.scope.sources;
        let source = sources.get(at)?;
        for name in &source.merged {
            let own = source.column(name, 0)?;
            let other = sources.iter().find_map(|it| it.column(name, 0))?;
            let collation = collation_of(&other).unwrap_or(CollationSeq::Binary);
            for (column, value) in [(&own, &other), (&other, &own)] {
                let table = self.position(column.source)?;
                if !is_found_by(column.affinity(), value.affinity()) || is_left && table != at {
                    continue;
                }
                let term = Term {
                    operand: operand_of(column),
                    test: Test::Equal,
                    collation,
                    needs: 1 << self.position(value.source)?,
                    is_column: true,
                    is_given: false,
                };
                let table = self.tables.get_mut(table)?;
                match is_left {
                    true => table.on.terms.push(term),
                    false => table.filters.terms.push(term),
                }
            }
        }
        Some(())
    }

    /// Returns what a list of conjuncts requires of each table.
    fn conditions(&self, parts: Vec<&'a Expr>) -> Option<Vec<Conditions<'a>>> {
        let empty = |_| Conditions {
            count: parts.len(),
            ..Conditions::default()
        };
        let mut all: Vec<_> = self.tables.iter().map(empty).collect();
        for part in parts {
            if let Expr::Binary(_, Operator::Or, _) = part {
                let mut choices: Vec<_> = all.iter().map(|_| Vec::new()).collect();
                for side in disjuncts(part) {
                    for (choice, side) in choices.iter_mut().zip(self.conditions(conjuncts(side))?)
                    {
                        choice.push(side);
                    }
                }
                for (conditions, choice) in all.iter_mut().zip(choices) {
                    conditions.choices.push(choice);
                }
                continue;
            }
            let tables = self.uses(part)?.tables;
            if tables.is_power_of_two() {
                all.get_mut(tables.ilog2() as usize)?.written.push(part);
            }
            for comparison in index_tests(part) {
                if let Some((table, term)) = self.term(&comparison) {
                    all.get_mut(table)?.terms.push(term);
                }
            }
        }
        Some(all)
    }

    fn term(&self, comparison: &Comparison<'a>) -> Option<(usize, Term<'a>)> {
        let expr = core(comparison.operand);
        let (table, operand) = self.operand(expr, self.uses(expr)?.tables)?;
        let mut needs = 0;
        let mut sides = vec![comparison.operand];
        // For a list, the first value that is not a literal or a parameter stands for all.
        let is_list = matches!(comparison.test, Test::List(_));
        let mut values = comparison.values.iter().map(|it| &**it);
        let value = values.find(|it| !is_list || !patterns::is_literal_or_parameter(it));
        if let Some(value) = value {
            needs = self.uses(value)?.tables;
            is_found_by(self.scope.affinity(expr), self.scope.affinity(value)).then_some(())?;
            sides.insert(usize::from(!comparison.is_swapped), value);
        }
        let explicit = sides.iter().find_map(|side| explicit_collation(side));
        let mut columns = sides.iter().filter_map(|side| self.scope.column(side));
        let collation = comparison
            .collation
            .or(explicit)
            .or_else(|| columns.find_map(|it| collation_of(&it)));
        let term = Term {
            operand,
            test: comparison.test,
            collation: collation.unwrap_or(CollationSeq::Binary),
            needs,
            is_column: value.is_some_and(patterns::is_column),
            is_given: matches!(
                value,
                Some(Expr::Variable(_) | Expr::Literal(Literal::Numeric(_) | Literal::String(_)))
            ),
        };
        (needs & 1 << table == 0).then_some((table, term))
    }
}

/// Whether an index can serve a comparison between operands of these affinities, because only the value is converted.
fn is_found_by(operand: Option<Affinity>, value: Option<Affinity>) -> bool {
    operand == value
        || operand.is_some_and(|it| it.is_numeric())
        || value.is_none_or(|it| it == Affinity::None)
}
