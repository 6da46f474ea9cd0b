//! Under GROUP BY, a correlated subquery in an aggregate runs only for the rows that reach its branch and pass the FILTER.
//!
//! ```sql
//! SELECT sum(iif(is_json, (SELECT count(*) FROM json_each(body)), 0)) FROM event GROUP BY day
//! SELECT sum((SELECT iif(is_json, (SELECT count(*) FROM json_each(body)), 0))) FROM event GROUP BY day
//! ```
//!
//! The engine sorts the result of the subquery with the row, and evaluates the rest of the argument afterwards.

use ferrolite_sql_functions::is_aggregate;
use ferrolite_sql_syntax::ast::equivalence::operands;
use ferrolite_sql_syntax::ast::json::is_json;
use ferrolite_sql_syntax::ast::patterns::is_one_of;
use ferrolite_sql_syntax::ast::properties::ExprProperties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{Expr, Literal, Operator, Stmt};

use super::guard_terms::only_if;
use super::terms::Contents;

/// Each branch gets copies of all conditions before it.
const MAX_PARTS: usize = 32;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        let (name, arguments, tail) = match expr {
            Expr::FunctionCall {
                name,
                args,
                filter_over,
                ..
            } => (name.as_str(), args.as_mut_slice(), filter_over),
            Expr::FunctionCallStar { name, filter_over } => {
                (name.as_str(), &mut [][..], filter_over)
            }
            _ => return Ok(Descend::Yes),
        };
        if tail.over_clause.is_some() || !is_aggregate(name, arguments.len()) {
            return Ok(Descend::Yes);
        }
        let nest_argument = if is_json(name) { nest_parts } else { nest };
        for argument in arguments {
            nest_argument(argument, tail.filter_clause.as_deref(), scope)?;
        }
        if let Some(filter) = &mut tail.filter_clause {
            nest(filter, None, scope)?;
        }
        Ok(Descend::Yes)
    })
}

fn may_have_subtype(value: &Expr, scope: &Scope<'_>) -> bool {
    match value {
        Expr::Subquery(_) | Expr::Exists(_) | Expr::InSelect { .. } => false,
        Expr::Binary(_, operator, _) => *operator == Operator::ArrowRight,
        Expr::FunctionCall { name, .. } if is_json(name.as_str()) => true,
        _ if let Some(column) = scope.column(value) => {
            column.source.table().is_none_or(|it| it.btree().is_none())
        }
        _ => operands(value)
            .into_iter()
            .any(|it| may_have_subtype(it, scope)),
    }
}

/// The sorter drops JSON subtypes, so only the parts without one are nested, each with the condition under which it is reached.
fn nest_parts(value: &mut Expr, filter: Option<&Expr>, scope: &Scope<'_>) -> Result {
    if !may_have_subtype(value, scope) {
        return nest(value, filter, scope);
    }
    let (mut reached, mut compared) = (filter.cloned(), None);
    let parts: Vec<_> = match value {
        Expr::Case {
            base,
            when_then_pairs,
            else_expr,
        } => {
            if let Some(base) = base {
                compared = Some(Expr::clone(base));
                nest_parts(base, filter, scope)?;
            }
            let pairs = when_then_pairs
                .iter_mut()
                .flat_map(|(when, then)| [when, then]);
            pairs.chain(else_expr).collect()
        }
        Expr::FunctionCall { name, args, .. } if is_one_of(name.as_str(), &["iif", "if"]) => {
            args.iter_mut().collect()
        }
        Expr::FunctionCall { name, args, .. }
            if is_one_of(name.as_str(), &["coalesce", "ifnull"]) =>
        {
            return args.iter_mut().take(MAX_PARTS).try_for_each(|it| {
                let skipped = test(it, Operator::Is, Literal::Null, reached.as_ref());
                nest_parts(it, reached.replace(skipped).as_ref(), scope)
            });
        }
        Expr::FunctionCall { args, .. } | Expr::Parenthesized(args) => {
            return args
                .iter_mut()
                .try_for_each(|it| nest_parts(it, filter, scope));
        }
        Expr::Binary(left, _, right) => {
            return [left, right]
                .into_iter()
                .try_for_each(|it| nest_parts(it, filter, scope));
        }
        _ => return Ok(()),
    };
    let mut parts = parts.into_iter().take(MAX_PARTS);
    while let Some(first) = parts.next() {
        let condition = compared.iter().fold(Expr::clone(first), |value, base| {
            build::binary(base.clone(), Operator::Equals, value)
        });
        let [taken, skipped] = [Operator::Is, Operator::IsNot]
            .map(|it| test(&condition, it, Literal::True, reached.as_ref()));
        nest_parts(first, reached.as_ref(), scope)?;
        parts
            .next()
            .map_or(Ok(()), |it| nest_parts(it, Some(&taken), scope))?;
        reached = Some(skipped);
    }
    Ok(())
}

/// Returns a comparison that is evaluated only where `reached` is true.
fn test(value: &Expr, operator: Operator, literal: Literal, reached: Option<&Expr>) -> Expr {
    let mut test = build::binary(value.clone(), operator, Expr::Literal(literal));
    reached
        .into_iter()
        .for_each(|it| only_if(it.clone(), &mut test));
    test
}

fn nest(value: &mut Expr, filter: Option<&Expr>, scope: &Scope<'_>) -> Result {
    let is_unconditional = filter.is_none() && matches!(value, Expr::Subquery(_) | Expr::Exists(_));
    if is_unconditional || !Contents::of(value, scope)?.has_correlated_query {
        return Ok(());
    }
    let mut nested = value.clone();
    filter
        .into_iter()
        .for_each(|it| only_if(it.clone(), &mut nested));
    let found = ExprProperties::at([&mut nested], scope.schema)?;
    if !found.collates && !found.volatile && !found.direct_aggregates {
        *value = build::scalar(nested);
    }
    Ok(())
}
