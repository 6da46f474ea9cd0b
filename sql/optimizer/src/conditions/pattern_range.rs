//! LIKE and GLOB with a prefix: the range that the prefix implies is added, where an index can search it.
//!
//! ```sql
//! … WHERE code GLOB 'ab*'
//! … WHERE code >= 'ab' AND code < x'6163' AND (0 OR code < 'ac' OR code >= x'') AND code GLOB 'ab*'
//! ```
//!
//! As in SQLite, LIKE needs a NOCASE index, and GLOB and case-sensitive LIKE need a BINARY one. A pattern also matches
//! blobs, which follow all strings in an index. The range therefore extends to them, and the search
//! [skips](super::seek_past_rejected_rows) the strings in between. Within an OR, strings and blobs get a disjunct each.
//!
//! If the pattern has parameters, [functions](ferrolite_sql_functions::pattern_bound) compute the bounds. An expression, or a
//! column without TEXT affinity, may be a number, which precedes all strings. It needs a literal prefix that no number
//! begins with.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions as functions;
use ferrolite_sql_functions::pattern_bound::{self, Kind, blob, empty_blob};
use ferrolite_sql_functions::{Case, MAX_PATTERN_BYTES};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::chains::chain;
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::properties::without_collation;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Expr, LikeOperator, Literal, Operator, Stmt};

use super::{
    collate, compare, disjuncts, each_filter, filtering_or, keys_on, may_have_prefix, own_column,
    replace_terms, string,
};

/// `case` is how LIKE compares letters.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, case: Case) -> Result {
    each_filter(stmt, scope, &mut |terms, scope| {
        let is_inequality =
            |term: &&Expr| matches!(term, Expr::Binary(_, Operator::GreaterEquals, _));
        let starts: Vec<Expr> = terms.iter().filter(is_inequality).cloned().collect();
        let is_new = |range: &Range<'_>| {
            !starts.contains(&range.bound(Operator::GreaterEquals, &range.start))
        };
        replace_terms(terms, scope, |term| {
            Ok(match term {
                Expr::Binary(_, Operator::Or, _) => disjunction(term, scope, case),
                _ => Range::of(term, scope, case)
                    .filter(is_new)
                    .map(|range| range.conjuncts(term)),
            })
        })
    })
}

fn disjunction(condition: &Expr, scope: &Scope<'_>, case: Case) -> Option<Vec<Expr>> {
    let written = disjuncts(condition);
    let count = written.len();
    let mut terms = Vec::new();
    for term in written {
        match Range::of(term, scope, case) {
            Some(range) => terms.extend(range.disjuncts(term)),
            None => terms.push(term.clone()),
        }
    }
    let is_changed = terms.len() > count;
    Some(vec![chain(terms, Operator::Or).filter(|_| is_changed)?])
}

/// The values of a column that can match a pattern.
struct Range<'e> {
    column: &'e Expr,
    /// The collation of the index, unless it is known to be the operand's.
    collation: Option<&'static str>,
    start: Expr,
    end: Expr,
    /// The end of the blobs that can match, if it is known.
    blob_end: Option<Expr>,
}

impl<'e> Range<'e> {
    fn of(condition: &'e Expr, scope: &Scope<'_>, case: Case) -> Option<Self> {
        let Expr::Like {
            lhs,
            not: false,
            op,
            rhs: pattern,
            escape,
        } = unwrapped(condition)
        else {
            return None;
        };
        let (kind, collation) = match (op, case) {
            (LikeOperator::Like, Case::Ignored) => (Kind::Like, "NOCASE"),
            (LikeOperator::Like, Case::Sensitive) => (Kind::SensitiveLike, "BINARY"),
            (LikeOperator::Glob, _) if escape.is_none() => (Kind::Glob, "BINARY"),
            _ => return None,
        };
        let is_collation = |name: String| name.eq_ignore_ascii_case(collation);
        let operand = match unwrapped(lhs) {
            Expr::Collate(operand, _) => unwrapped(operand),
            operand => operand,
        };
        let (is_text, has_collation) = match own_column(operand, scope) {
            Some(column) => {
                let mut keys = keys_on(&column, scope.schema).into_iter();
                keys.find(|(_, _, key)| is_collation(key.collation.name()))?;
                let (_, declared) = column.source.table()?.get_column_by_name(column.name())?;
                (
                    declared.affinity() == Affinity::Text,
                    is_collation(declared.collation().name()),
                )
            }
            None => {
                let indexes = scope
                    .tables(None)
                    .flat_map(|it| scope.schema.get_indices(MAIN, it.get_name()));
                let keys = indexes
                    .flat_map(|it| &it.columns)
                    .filter(|it| is_collation(it.collation.name()));
                let mut keys = keys.filter_map(|it| it.expr.as_deref());
                keys.find(|key| !is_column(operand) && is_same(without_collation(key), operand))?;
                (false, false)
            }
        };

        let escape_character = match escape {
            Some(escape) => Some(string(escape)?.parse::<char>().ok()?),
            None => None,
        };
        let (start, end, blob_end) = if let Some(pattern) = string(pattern) {
            let (start, end) = kind.range(&pattern, escape_character);
            // `Inf` is the only text of a number that begins with a letter.
            let excludes_numbers = |c: char| c.is_alphabetic() && !c.eq_ignore_ascii_case(&'i');
            if pattern.len() > MAX_PATTERN_BYTES || !is_text && !start.starts_with(excludes_numbers)
            {
                return None;
            }
            let end = end?;
            (literal(&start), literal(&end), Some(blob(end.as_bytes())))
        } else if is_text && may_have_prefix(pattern) {
            let arguments = [literal(kind.name()), (**pattern).clone()].into_iter();
            let arguments: Vec<Expr> = arguments.chain(escape.as_deref().cloned()).collect();
            let start = functions::expr(pattern_bound::START, arguments.clone());
            (start, functions::expr(pattern_bound::END, arguments), None)
        } else {
            return None;
        };
        Some(Self {
            column: operand,
            collation: (!has_collation).then_some(collation),
            start,
            end,
            blob_end,
        })
    }

    fn bound(&self, operator: Operator, value: &Expr) -> Expr {
        match self.collation {
            Some(collation) => compare(self.column, operator, &collate(value.clone(), collation)),
            None => compare(self.column, operator, value),
        }
    }

    fn before_blob_end(&self) -> Option<Expr> {
        Some(self.bound(Operator::Less, self.blob_end.as_ref()?))
    }

    /// Returns conjuncts that are equivalent to the pattern match.
    fn conjuncts(&self, condition: &Expr) -> Vec<Expr> {
        let gap = filtering_or([
            self.bound(Operator::Less, &self.end),
            self.bound(Operator::GreaterEquals, &empty_blob()),
        ]);
        let start = self.bound(Operator::GreaterEquals, &self.start);
        let terms = [Some(start), self.before_blob_end(), gap];
        let terms = terms.into_iter().flatten();
        terms.chain([condition.clone()]).collect()
    }

    /// Returns disjuncts that are equivalent to the pattern match.
    fn disjuncts(&self, condition: &Expr) -> impl Iterator<Item = Expr> + use<> {
        let end = Some(self.bound(Operator::Less, &self.end));
        let ranges = [(&self.start, end), (&empty_blob(), self.before_blob_end())];
        let terms = ranges.map(|(start, end)| {
            let start = std::iter::once(self.bound(Operator::GreaterEquals, start));
            let terms = start.chain(end).chain([condition.clone()]);
            chain(terms.collect(), Operator::And)
        });
        terms.into_iter().flatten()
    }
}

fn literal(text: &str) -> Expr {
    Expr::Literal(Literal::String(format!("'{}'", text.replace('\'', "''"))))
}
