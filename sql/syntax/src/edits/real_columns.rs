//! Converts the integers in the REAL columns of compound queries.

use std::rc::Rc;

use ferrolite_sql_bytecode::Affinity;
use turso_parser::ast::{Expr, Literal, OneSelect, Select};

use crate::ast::properties;
use crate::ast::scope::affinity::{ValueType, cast};
use crate::ast::scope::{self, Output, Scope};

/// Converts the values in each arm of a UNION ALL that is being taken apart. Returns false if that would require
/// copies of an expression other than a column or a literal.
pub fn convert_arms(arms: &mut [Select], scope: &Scope<'_>) -> bool {
    let outputs: Vec<_> = arms.iter().map(|arm| scope.outputs(arm)).collect();
    let mixed = mixed_columns(&outputs);
    for (arm, outputs) in arms.iter_mut().zip(&outputs) {
        let OneSelect::Select { columns, .. } = &mut arm.body.select else {
            return false;
        };
        for (at, (expr, output)) in properties::shown(columns).zip(&**outputs).enumerate() {
            if mixed.contains(&at) && output.value.is_some_and(ValueType::may_be_integer) {
                if !matches!(expr, Expr::Qualified(..) | Expr::Literal(_)) {
                    return false;
                }
                *expr = as_real(std::mem::take(expr));
            }
        }
    }
    true
}

/// Returns the positions of the REAL columns for which an arm may return an integer.
pub fn mixed_columns(arms: &[Rc<[Output]>]) -> Vec<usize> {
    let is_real = |value: Option<ValueType>| value.is_some_and(|it| it.affinity == Affinity::Real);
    let is_mixed = |&at: &usize| {
        let mut values = arms.iter().map(|arm| arm.get(at)?.value);
        is_real(values.next().flatten())
            && values.any(|value| value.is_some_and(ValueType::may_be_integer))
            && is_real(scope::compound_type(arms, at))
    };
    (0..arms.first().map_or(0, |first| first.len()))
        .filter(is_mixed)
        .collect()
}

pub fn as_real(column: Expr) -> Expr {
    let storage_class = ferrolite_sql_functions::expr("typeof", vec![column.clone()]);
    let integer = Expr::Literal(Literal::String("'integer'".to_owned()));
    let if_integer = Expr::Case {
        base: Some(Box::new(storage_class)),
        when_then_pairs: vec![(Box::new(integer), Box::new(column.clone()))],
        else_expr: None,
    };
    let converted = cast(if_integer, Affinity::Real);
    Expr::MergedColumn(vec![Box::new(converted), Box::new(column)])
}
