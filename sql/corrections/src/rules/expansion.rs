//! Size checks, and the rules that must precede them.

use ferrolite_sql_runtime::budget::compilation;
use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::{Check, Compatibility};
use ferrolite_sql_syntax::expansion;
use ferrolite_sql_syntax::stage::rewrite::Owner;

use super::Rewrite;
use crate::compat::view_dml;
use crate::virtual_table_writes as dml;

/// They precede every rule that copies a part of the statement, and determine the work limit of the rounds.
pub(super) const EXPANSION: &[Rule<Rewrite<'static>>] = &[
    // First, so that the query which it builds on the view is measured and rewritten like any other.
    Rule {
        name: "view_dml",
        kind: Compatibility,
        applies: |it| it.schema_has.views,
        apply: |it| {
            let temporary = match it.owner {
                Owner::Schema => None,
                Owner::TemporaryTrigger(schemas, ..) | Owner::Session { schemas, .. } => {
                    schemas.temporary()
                }
            };
            it.info.edits.returns_view_rows =
                view_dml::rewrite(it.stmt, it.target, temporary, it.scope)?;
            Ok(())
        },
    },
    // Likewise.
    Rule {
        name: "virtual_table_dml",
        kind: Compatibility,
        applies: |it| it.schema_has.virtual_tables,
        apply: |it| {
            if it.outlives_schema() {
                return Ok(());
            }

            it.info.table_write = dml::statements::rewrite(it.stmt, it.scope)?;
            Ok(())
        },
    },
    Rule {
        name: "expansion_limit",
        kind: Check,
        applies: |_| true,
        apply: |it| {
            it.measured = expansion::check(it.stmt, it.scope.schema)?;
            compilation::expect_memory(it.measured.memory_bytes(0))
        },
    },
    Rule {
        name: "trigger_expansion_limit",
        kind: Check,
        applies: |it| {
            matches!(it.owner, Owner::Session { .. })
                && (it.schema_has.triggers || it.schema_has.actions)
        },
        apply: |it| {
            let Owner::Session {
                session, schemas, ..
            } = it.owner
            else {
                return Ok(());
            };
            let foreign_keys = session.connection.foreign_keys_enabled();
            let terms = expansion::check_actions(it.stmt, schemas, foreign_keys)?;
            compilation::expect_memory(it.measured.memory_bytes(terms))?;
            compilation::watch(&session.connection, terms)
        },
    },
];
