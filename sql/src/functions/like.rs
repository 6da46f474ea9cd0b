//! LIKE tells capitals apart where the client has asked for it with `PRAGMA case_sensitive_like = ON`.
//!
//! ```sql
//! SELECT a LIKE 'x%' FROM t
//! SELECT ferrolite_like('x%', a) FROM t
//! ```
//!
//! So does the function `like`. GLOB always does.

use limbo_core::{LimboError, Value};
use turso_parser::ast::{Expr, FunctionTail, LikeOperator, Name, UnaryOperator};

use super::{Case, MAX_PATTERN_BYTES, Pattern};
use crate::ast::scope::Scope;
use crate::ast::visit::{Descend, Result, Visitor};

/// The function that stands for it.
pub(crate) const FUNCTION: &str = "ferrolite_like";

pub(crate) struct CaseSensitive;

impl Visitor for CaseSensitive {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        match expr {
            Expr::FunctionCall { name, .. } if name.as_str().eq_ignore_ascii_case("like") => {
                *name = Name::exact(FUNCTION.to_owned());
            }
            Expr::Like {
                op: LikeOperator::Like,
                ..
            } => {
                let like = std::mem::replace(expr, Expr::Literal(turso_parser::ast::Literal::Null));
                if let Expr::Like {
                    lhs,
                    not,
                    rhs,
                    escape,
                    ..
                } = like
                {
                    let call = Expr::FunctionCall {
                        name: Name::exact(FUNCTION.to_owned()),
                        distinctness: None,
                        args: [rhs, lhs].into_iter().chain(escape).collect(),
                        order_by: Vec::new(),
                        within_group: Vec::new(),
                        filter_over: FunctionTail {
                            filter_clause: None,
                            over_clause: None,
                        },
                    };
                    *expr = if not {
                        Expr::Unary(UnaryOperator::Not, Box::new(call))
                    } else {
                        call
                    };
                }
            }
            _ => {}
        }
        Ok(Descend::Yes)
    }
}

/// Runs the function: the pattern, the text, and the character that takes away the meaning of the one behind it.
pub(crate) fn run(arguments: &[Value]) -> std::result::Result<Value, LimboError> {
    let fail = |words: &str| Err(LimboError::ParseError(words.to_owned()));
    let texts: Vec<Option<String>> = arguments
        .iter()
        .map(|value| (!matches!(value, Value::Null)).then(|| value.to_string()))
        .collect();
    let (pattern, text, escape) = match texts.as_slice() {
        [Some(pattern), Some(text)] => (pattern, text, None),
        [Some(pattern), Some(text), Some(escape)] => {
            let mut characters = escape.chars();
            match (characters.next(), characters.next()) {
                (Some(escape), None) => (pattern, text, Some(escape)),
                _ => return fail("ESCAPE expression must be a single character"),
            }
        }
        _ => return Ok(Value::Null),
    };
    if pattern.len() > MAX_PATTERN_BYTES {
        return fail("LIKE or GLOB pattern too complex");
    }
    let matches = Pattern::like(pattern, escape, Case::Sensitive).matches(text)?;
    Ok(Value::from_i64(matches.into()))
}
