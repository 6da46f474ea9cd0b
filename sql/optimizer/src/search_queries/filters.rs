//! Filters: the conditions that a virtual table can evaluate, as items of its request.

use ferrolite_search::{Operator, Role, Support, Target};
use ferrolite_sql_functions as functions;
use ferrolite_sql_runtime::engine::packed;
use ferrolite_sql_runtime::virtual_tables::functions::ROWID;
use ferrolite_sql_runtime::virtual_tables::{Hosted, request};
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::row_values::{self, unwrapped};
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use ferrolite_sql_syntax::ast::{chains, clauses};
use ferrolite_sql_syntax::edits::build::{self, derived, qualified, select_from};
use limbo_core::LimboError;
use turso_parser::ast::{
    self, As, Expr, LikeOperator, Literal, Name, ResultColumn, Select, SelectTable,
};

use super::join::{self, Join, Member, Set, bit};
use super::string;

/// The alias of the table in a generated subquery.
const INNER: &str = "ferrolite_rows";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// An equality of the rowid.
    Lookup,
    /// The rowid is in a list.
    List,
    /// A full-text query.
    Match,
    /// An OR. It must be the last filter of a request.
    Choice,
    /// This number of other constraints.
    Bounds(u8),
}

#[derive(Clone)]
pub(super) struct Filter {
    /// The term that it comes from, or `None` for an argument of the table-valued form.
    pub(super) term: Option<usize>,
    pub(super) kind: Kind,
    pub(super) support: Support,
    /// The tables that its values depend on.
    pub(super) needs: Set,
    pub(super) items: Vec<Expr>,
    /// The condition that the engine must still evaluate.
    pub(super) residual: Option<Expr>,
}

/// An operand, and the comparisons with it that make up a condition.
type Reading<'e> = (&'e Expr, Vec<(Operator, &'e Expr)>);

/// Returns the ways to read a condition as constraints on one of its operands.
pub(super) fn readings(condition: &Expr) -> Vec<Reading<'_>> {
    use Operator::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual};
    match unwrapped(condition) {
        Expr::Binary(left, operator, right) => {
            let (forward, backward) = match operator {
                ast::Operator::Equals => (Equal, Equal),
                ast::Operator::Less => (Less, Greater),
                ast::Operator::LessEquals => (LessOrEqual, GreaterOrEqual),
                ast::Operator::Greater => (Greater, Less),
                ast::Operator::GreaterEquals => (GreaterOrEqual, LessOrEqual),
                _ => return Vec::new(),
            };
            vec![
                (left, vec![(forward, right)]),
                (right, vec![(backward, left)]),
            ]
        }
        Expr::Between {
            lhs,
            not: false,
            start,
            end,
        } => vec![(lhs, vec![(GreaterOrEqual, start), (LessOrEqual, end)])],
        Expr::Like {
            lhs,
            not: false,
            op,
            rhs,
            escape: None,
        } => {
            let operator = match op {
                LikeOperator::Match => Operator::Match,
                LikeOperator::Like => Operator::Like,
                LikeOperator::Glob => Operator::Glob,
                LikeOperator::Regexp => return Vec::new(),
            };
            vec![(lhs, vec![(operator, rhs)])]
        }
        _ => Vec::new(),
    }
}

fn item(target: Target, operator: Operator, value: Expr) -> [Expr; 3] {
    let word = request::OPERATORS.iter().find(|it| it.1 == operator);
    let column = match target {
        Target::Rowid => Literal::Null,
        Target::Column(column) => Literal::Numeric(column.to_string()),
    };
    [
        string(word.map_or("", |it| it.0)),
        Expr::Literal(column),
        value,
    ]
}

/// Adds the filters for the arguments of the table-valued form, which are the values of the hidden columns. Returns
/// equalities for those arguments that the engine can evaluate as well.
pub(super) fn of_arguments(
    join: &Join<'_>,
    at: usize,
    arguments: &[Box<Expr>],
    filters: &mut Vec<Filter>,
) -> Result<Vec<Expr>> {
    let Some(Finder { member, hosted, .. }) = Finder::new(join, at)? else {
        return Ok(Vec::new());
    };
    let hidden = hosted
        .table
        .columns()
        .iter()
        .enumerate()
        .filter(|it| it.1.hidden);
    let (name, max) = (&hosted.definition.name, hidden.clone().count());
    if arguments.len() > max {
        return refuse(format!("too many arguments on {name}() - max {max}"));
    }
    let mut equalities = Vec::new();
    for ((index, column), argument) in hidden.zip(arguments) {
        let (target, value) = (join::target_at(index, column.role), (**argument).clone());
        if hosted.table.support(target, Operator::Equal) != Support::Required {
            let (column, value) = (member.column(&column.name), *properties::bracketed(value));
            equalities.push(Expr::binary(column, ast::Operator::Equals, value));
            continue;
        }
        filters.push(Filter {
            term: None,
            kind: if column.role == Role::Handle {
                Kind::Match
            } else {
                Kind::Bounds(0)
            },
            support: Support::Required,
            needs: 0,
            items: item(target, Operator::Equal, value).into(),
            residual: None,
        });
    }
    Ok(equalities)
}

/// Returns the filters that the terms of a join provide for one of its tables.
pub(super) fn of_terms(join: &Join<'_>, at: usize) -> Result<Vec<Filter>> {
    let mut filters = Vec::new();
    let Some(finder) = Finder::new(join, at)? else {
        return Ok(filters);
    };
    for (index, term) in join.terms.iter().enumerate() {
        let Some(condition) = term.condition.as_ref().filter(|_| join.restricts(term, at)) else {
            continue;
        };
        let filter = match unwrapped(condition) {
            choice @ Expr::Binary(_, ast::Operator::Or, _) => finder.choice(choice)?,
            condition => finder.simple(condition)?,
        };
        filters.extend(filter.map(|it| Filter {
            term: Some(index),
            ..it
        }));
    }
    Ok(filters)
}

struct Finder<'j, 'a> {
    join: &'j Join<'a>,
    at: usize,
    member: &'j Member<'a>,
    hosted: &'j Hosted,
}

impl<'j, 'a> Finder<'j, 'a> {
    /// Returns `None` unless the table is virtual, and an error if it is unusable.
    fn new(join: &'j Join<'a>, at: usize) -> Result<Option<Self>> {
        let Some(
            member @ Member {
                hosted: Some((hosted, _)),
                ..
            },
        ) = join.tables.get(at)
        else {
            return Ok(None);
        };
        match hosted.error() {
            Some(error) => Err(LimboError::ExtensionError(error.to_owned())),
            None => Ok(Some(Self {
                join,
                at,
                member,
                hosted,
            })),
        }
    }

    fn target(&self, operand: &Expr) -> Option<(Target, Role)> {
        let (_, column) = self.join.column(operand).filter(|it| it.0 == self.at)?;
        join::target(&column, self.hosted)
    }

    fn is_rowid(&self, operand: &Expr) -> bool {
        matches!(self.target(operand), Some((Target::Rowid, _)))
    }

    fn simple(&self, condition: &Expr) -> Result<Option<Filter>> {
        // A rowid is NULL only in an outer join.
        if let Expr::Binary(left, ast::Operator::Is, right) = condition
            && self.is_rowid(left)
            && !matches!(
                row_values::core(right),
                Expr::Literal(Literal::True | Literal::False)
            )
            && !self.join.sees_null_row(None, self.at)
        {
            return self.simple(&Expr::Binary(
                left.clone(),
                ast::Operator::Equals,
                right.clone(),
            ));
        }
        let found = self.list(condition).or_else(|| {
            readings(condition)
                .iter()
                .find_map(|it| self.comparison(it))
        });
        let Some((kind, support, mut items)) = found else {
            return Ok(None);
        };
        let mut needs = 0;
        for value in &mut items {
            needs |= self.join.needs(value, self.join.scope)?;
        }
        let has = ExprProperties::at(&mut items, self.join.scope.schema)?;
        let is_checked = support == Support::Narrows;
        let must_stay = needs & bit(self.at) != 0
            || has.direct_aggregates
            || has.windows
            || is_checked && has.volatile
            || has.collates && matches!(kind, Kind::Bounds(1..));
        Ok((!must_stay).then(|| Filter {
            term: None,
            kind,
            support,
            needs,
            items,
            residual: is_checked.then(|| condition.clone()),
        }))
    }

    fn comparison(&self, (operand, tests): &Reading<'_>) -> Option<(Kind, Support, Vec<Expr>)> {
        let (target, role) = self.target(operand)?;
        let (mut kind, mut weakest, mut items) = (Kind::Bounds(0), Support::Exact, Vec::new());
        for (&(operator, value), count) in tests.iter().zip(1..) {
            let support = self.hosted.table.support(target, operator);
            kind = match (support, operator, role) {
                (Support::Required, Operator::Match, Role::Rank) => Kind::Bounds(0),
                // The `input` of fts3tokenize.
                (Support::Required, Operator::Equal, Role::Data) => Kind::Match,
                (Support::Required, Operator::Match, _) | (Support::Required, _, Role::Handle) => {
                    Kind::Match
                }
                // A `rank =` that means MATCH was replaced before the optimizer ran. This one compares values.
                (Support::None | Support::Required, ..) => return None,
                (_, Operator::Equal, Role::Rowid) => Kind::Lookup,
                (_, Operator::Equal | Operator::Like | Operator::Glob, _) => Kind::Bounds(3),
                _ => Kind::Bounds(count),
            };
            if support != Support::Exact {
                weakest = support;
            }
            items.extend(item(target, operator, value.clone()));
        }
        Some((kind, weakest, items))
    }

    fn list(&self, condition: &Expr) -> Option<(Kind, Support, Vec<Expr>)> {
        let list = match condition {
            Expr::InList {
                lhs,
                not: false,
                rhs,
            } if self.is_rowid(lhs) => functions::expr(
                packed::FUNCTION,
                rhs.iter().map(|it| (**it).clone()).collect(),
            ),
            Expr::InSelect {
                lhs,
                not: false,
                rhs,
            } if self.is_rowid(lhs) => self.concatenated(Select::clone(rhs))?,
            _ => return None,
        };
        Some((
            Kind::List,
            Support::Exact,
            vec![string(request::ROWIDS), list],
        ))
    }

    /// Builds `(SELECT group_concat(ferrolite_rowid(column)) FROM (query))`.
    fn concatenated(&self, mut query: Select) -> Option<Expr> {
        if let [ResultColumn::Expr(expr, alias)] = clauses::columns_mut(&mut query.body.select)
            && !alias.as_ref().is_some_and(As::is_explicit)
        {
            *alias = Some(As::As(match &**expr {
                Expr::Id(name) | Expr::Qualified(_, name) => name.clone(),
                _ => Name::exact(ROWID.to_owned()),
            }));
        }
        let column = match &*self.join.scope.outputs(&query) {
            [only] if !only.is_unknown => qualified(INNER, &only.name),
            _ => return None,
        };
        let list = functions::expr("group_concat", vec![functions::expr(ROWID, vec![column])]);
        let table = derived(query, Some(As::As(build::name(INNER))));
        Some(Expr::Subquery(select_from(list, table).into()))
    }

    /// Returns the filter for an OR, if each of its sides has one.
    fn choice(&self, condition: &Expr) -> Result<Option<Filter>> {
        let mut choice = Filter {
            term: None,
            kind: Kind::Choice,
            support: Support::Exact,
            needs: 0,
            items: Vec::new(),
            residual: None,
        };
        let (mut is_exact, mut sides) = (true, Vec::new());
        for side in chains::terms(condition.clone(), ast::Operator::Or) {
            let mut parts = chains::terms(side, ast::Operator::And);
            choice.items.push(string(request::BRANCH));
            let start = choice.items.len();
            for part in &mut parts {
                if let nested @ Expr::Binary(_, ast::Operator::Or, _) = unwrapped(part) {
                    // A request has only one level of OR.
                    if let Some(filter) = self
                        .choice(nested)?
                        .filter(|it| it.support == Support::Required)
                        && let Some(test) = self.membership(&filter)
                    {
                        choice.support = Support::Required;
                        *part = filter.residual.unwrap_or(test);
                    }
                    is_exact = false;
                    continue;
                }
                let Some(filter) = self.simple(unwrapped(part))? else {
                    is_exact = false;
                    continue;
                };
                if filter.support == Support::Required {
                    choice.support = Support::Required;
                    if let Some(test) = self.membership(&filter) {
                        *part = test;
                    }
                }
                is_exact &= filter.residual.is_none();
                choice.needs |= filter.needs;
                choice.items.extend(filter.items);
            }
            if choice.items.len() == start {
                return Ok(None);
            }
            sides.extend(chains::chain(parts, ast::Operator::And));
        }
        choice.residual = chains::chain(sides, ast::Operator::Or).filter(|_| !is_exact);
        Ok(Some(choice))
    }

    /// Builds `rowid IN (SELECT rowid FROM table(filter))`, the form of a MATCH that the engine can evaluate.
    fn membership(&self, filter: &Filter) -> Option<Expr> {
        let (_, name) = self.member.hosted.as_ref()?;
        let request = functions::expr(packed::FUNCTION, filter.items.clone());
        let alias = As::As(build::name(INNER));
        let table = SelectTable::TableCall(name.clone(), vec![Box::new(request)], Some(alias));
        let rowids = select_from(qualified(INNER, self.member.rowid_name()?), table);
        Some(Expr::in_select(self.member.rowid()?, false, rowids))
    }
}
