//! Rules on the compiled programs of schema changes.

use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::Optimization;
use ferrolite_sql_syntax::stage::compiled::Compiled;

use crate::StatementInfo;
use crate::ddl::new_objects;

/// They follow the first round of corrections.
pub(crate) const PROGRAM: &[Rule<Compiled<'static, StatementInfo>>] = &[Rule {
    name: "load_new_objects",
    kind: Optimization,
    applies: |it| new_objects::final_load(&it.program, it.info).is_some(),
    apply: |it| {
        let info = it.info;
        it.optimize_statement(|program| new_objects::edit(program, info))
    },
}];
