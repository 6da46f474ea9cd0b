//! Arguments of the percentile aggregates and of application-defined aggregates.
//!
//! ```sql
//! SELECT percentile(a + 1, 50) FROM t
//! SELECT percentile(ferrolite_arguments(a + 1, 50)) FROM t
//! ```
//!
//! The engine passes such an aggregate the register of its first argument and the registers after it. If an argument is
//! computed, those hold its operands instead of the further arguments. Several arguments are therefore
//! [packed](ferrolite_sql_functions::application::packed) into one. The engine then accepts any number of them, so this rule
//! also counts them. A call of a [session's own aggregate](session) becomes one of the dispatcher.

use ferrolite_sql_functions as functions;
use ferrolite_sql_functions::application::session;
use ferrolite_sql_runtime::engine::packed;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor, refuse};
use turso_parser::ast::{Distinctness, Expr, Literal, Name};

pub(crate) struct AggregateArguments;

/// Whether an expression is a call of one of these aggregates.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    contents::call(expr).is_some_and(|(name, ..)| functions::added_aggregate(name).is_some())
}

impl Visitor for AggregateArguments {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        // WITHIN GROUP selects an aggregate of the engine.
        if matches!(expr, Expr::FunctionCall { args, within_group, .. } if contents::is_packed(args) || !within_group.is_empty())
        {
            return Ok(Descend::Yes);
        }
        if let Some((name, count, _)) = contents::call(expr)
            && let Some(arity) = functions::added_aggregate(name)
            && !arity.contains(&count)
        {
            return Err(functions::wrong_count(name));
        }
        if let Expr::FunctionCall {
            name,
            args,
            distinctness,
            ..
        } = expr
            && session::is_aggregate(name.as_str())
        {
            // Packed values that differ in type or case would count as distinct.
            if *distinctness == Some(Distinctness::Distinct) {
                return refuse("DISTINCT is not supported for an aggregate of a connection");
            }
            let called = Expr::Literal(Literal::String(format!("'{}'", name.as_str())));
            let all = [called].into_iter().chain(args.drain(..).map(|it| *it));
            let packed = functions::expr(packed::FUNCTION, all.collect());
            args.push(Box::new(packed));
            *name = Name::exact(session::DISPATCHER.to_owned());
        } else if may_apply(expr)
            && let Expr::FunctionCall {
                args, distinctness, ..
            } = expr
            && args.len() > 1
        {
            if *distinctness == Some(Distinctness::Distinct) {
                return refuse("DISTINCT aggregates must have exactly one argument");
            }
            let several = args.drain(..).map(|it| *it).collect();
            args.push(Box::new(functions::expr(packed::FUNCTION, several)));
        }
        Ok(Descend::Yes)
    }
}
