//! The last rounds: the order of writes, the settings of a session, and added calls.

use ferrolite_sql_runtime::context::settings;
use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::{Compatibility, Workaround};
use ferrolite_sql_schema::without_rowid;
use ferrolite_sql_syntax::stage::rewrite::Owner;
use turso_parser::ast::Stmt;

use super::Rewrite;
use crate::compat::{case_sensitive_like, dates_in_definitions};
use crate::workarounds::aggregates::aggregate_arguments;
use crate::workarounds::conflicts::update_order;
use crate::workarounds::{canonical_names, triggers};

pub(super) const WRITES: &[Rule<Rewrite<'static>>] = &[
    // After the rules that add or rename tables.
    Rule {
        name: "trigger_when_tables",
        kind: Workaround,
        applies: |it| it.features.has_queries,
        apply: |it| match it.outlives_schema() {
            true => Ok(()),
            false => match it.owner {
                Owner::Schema => triggers::when_tables::rewrite(it.stmt, it.scope, None),
                Owner::TemporaryTrigger(schemas, _) => {
                    triggers::when_tables::rewrite(it.stmt, it.scope, Some(schemas))
                }
                Owner::Session { .. } => Ok(()),
            },
        },
    },
    Rule {
        name: "update_order",
        kind: Workaround,
        applies: |it| {
            let is_own = matches!(it.owner, Owner::Session { .. });
            match it.stmt {
                Stmt::Update(_) => is_own || it.schema_has.replace_constraints,
                Stmt::Delete { .. } => is_own,
                _ => false,
            }
        },
        apply: |it| {
            let is_command = !matches!(it.owner, Owner::Session { .. });
            update_order::rewrite(it.stmt, it.target, is_command)
        },
    },
    Rule {
        name: "without_rowid_update",
        kind: Compatibility,
        applies: |it| it.schema_has.without_rowid && matches!(it.stmt, Stmt::Update(_)),
        apply: |it| {
            without_rowid::write_order::collect_rows(it.stmt, it.target);
            Ok(())
        },
    },
    Rule {
        name: "without_rowid_last_rowid",
        kind: Compatibility,
        applies: |it| it.schema_has.without_rowid && matches!(it.stmt, Stmt::Insert { .. }),
        apply: |it| {
            it.info.keeps_rowid = without_rowid::is_target(it.stmt, it.target);
            Ok(())
        },
    },
];

/// For a client's own statement only. They depend on the session's settings, or on the statement being the outermost query.
pub(super) const SESSION: &[Rule<Rewrite<'static>>] = &[
    Rule {
        name: "case_sensitive_like",
        kind: Compatibility,
        applies: |it| it.is_on(settings::CASE_SENSITIVE_LIKE),
        apply: |it| {
            if !it.is_on(settings::CASE_SENSITIVE_LIKE) {
                return Ok(());
            }

            it.info.is_like_case_sensitive = true;
            case_sensitive_like::rewrite(it.stmt, it.scope)
        },
    },
    // After the rules that change the statement's conflict clause.
    Rule {
        name: "recursive_triggers",
        kind: Compatibility,
        applies: |it| {
            it.is_on(settings::RECURSIVE_TRIGGERS)
                && matches!(it.owner, Owner::Session { schemas, .. } if triggers::may_fire(it.stmt, schemas))
        },
        apply: |it| {
            if !it.is_on(settings::RECURSIVE_TRIGGERS) {
                return Ok(());
            }

            it.info.edits.recursion = Some(triggers::recursion::Recursion::of(it.stmt));
            Ok(())
        },
    },
    Rule {
        name: "partial_index_dates",
        kind: Workaround,
        applies: |it| matches!(it.stmt, Stmt::CreateIndex { .. }),
        apply: |it| dates_in_definitions::make_indirect(it.stmt),
    },
];

pub(super) const FINAL: &[Rule<Rewrite<'static>>] = &[
    Rule {
        name: "aggregate_arguments",
        kind: Workaround,
        applies: |it| it.own.added_aggregate,
        apply: |it| match !it.is_definition() || it.features.has_query() {
            true => it.visit(aggregate_arguments::AggregateArguments),
            false => Ok(()),
        },
    },
    // Last, because all other rules work with the declared names.
    Rule {
        name: "canonical_names",
        kind: Workaround,
        applies: canonical_names::may_apply,
        apply: canonical_names::rewrite,
    },
];
