//! UNION in EXISTS need not remove duplicates, so the first row of any arm decides.
//!
//! ```sql
//! SELECT EXISTS (SELECT a FROM t UNION SELECT b FROM u)
//! SELECT EXISTS (SELECT a FROM t UNION ALL SELECT b FROM u)
//! ```

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor};
use turso_parser::ast::{CompoundOperator, Expr};

pub(crate) struct UnionInExists;

impl Visitor for UnionInExists {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::Exists(query) = expr
            && query.limit.as_ref().is_none_or(|it| it.offset.is_none())
        {
            for arm in query.body.compounds.iter_mut().rev() {
                match arm.operator {
                    CompoundOperator::Union | CompoundOperator::UnionAll => {
                        arm.operator = CompoundOperator::UnionAll
                    }
                    CompoundOperator::Intersect | CompoundOperator::Except => break,
                }
            }
        }
        Ok(Descend::Yes)
    }
}
