//! Edits of compiled programs, for faults of the engine's code generator that no AST avoids.

use ferrolite_sql_bytecode::programs;
use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::{Compatibility, ForeignKeys, Optimization, Workaround};
use ferrolite_sql_schema::foreign_keys::{
    action_order, action_transactions, child_index, deleted_child, ignored_violations,
    parent_affinity, restrict_code, returning, returning_before_actions, upsert_keys,
};
use ferrolite_sql_schema::{null_rowid_alias, sqlite_sequence, vector_index, without_rowid};
use ferrolite_sql_syntax::stage::compiled::PROGRAM_ROUNDS;
use turso_parser::ast::ResolveType;

use super::Compiled;
use crate::compat::case_sensitive_triggers;
use crate::compat::queries::uncorrelated_upsert_subquery;
use crate::virtual_table_writes as dml;
use crate::workarounds::changed_table::materialized_once;
use crate::workarounds::conflicts::{
    action_conflicts, check_order, deleted_own_row, do_update_aborts, ignored_upsert,
    resolution_program, rollback_on_conflict, strict_defaults, unresolved_conflicts,
    written_clauses,
};
use crate::workarounds::evaluation::{first_use, partial_index_keys, safe_plan};
use crate::workarounds::generated_columns::{
    delete_returning, new_rowid, not_null, old_parent_key, unassigned_rowid, unread_columns,
    upsert_affinity,
};
use crate::workarounds::queries::{
    compound_limit_counter, recursive_cte_cursor, right_join_cursors, right_join_exits,
    volatile_cte,
};
use crate::workarounds::{ephemeral_counts, in_subquery_nulls, table_from_query, triggers};

/// The rules of each round. Corrections and optimizations take turns, because both recognize code that the others change.
pub const ROUNDS: [&[Rule<Compiled<'static>>]; PROGRAM_ROUNDS] =
    [LAYOUT, LOOPS, LOOKUPS, SUBQUERIES, LAST];

/// Before any optimization has changed the engine's layout.
const LAYOUT: &[Rule<Compiled<'static>>] = &[
    // It moves no instruction, and follows values in the order of addresses.
    Rule {
        name: "unread_generated_columns",
        kind: Workaround,
        applies: |it| {
            it.features.generated_columns && !it.program.readonly && it.any(unread_columns::applies)
        },
        apply: |it| it.correct(unread_columns::edit),
    },
    // This rule and `right_join_cursors` move no instruction, and need the engine's layout of a join.
    Rule {
        name: "right_join_exits",
        kind: Workaround,
        applies: |it| it.features.right_join && it.any(right_join_exits::has_right_join),
        apply: |it| it.correct(right_join_exits::edit),
    },
    // These two need the engine's layout, in which each subroutine must return.
    Rule {
        name: "verify_subqueries",
        kind: Workaround,
        applies: |it| it.features.subroutines || it.features.hash_join,
        apply: |it| safe_plan::verify(&it.program),
    },
    Rule {
        name: "subquery_first_use",
        kind: Workaround,
        applies: |it| {
            (it.features.subroutines || it.features.ephemeral || it.features.functions)
                && it.any(first_use::applies)
        },
        apply: |it| it.correct(first_use::edit),
    },
    Rule {
        name: "right_join_cursors",
        kind: Workaround,
        applies: |it| it.features.right_join && it.any(right_join_exits::has_right_join),
        apply: |it| it.correct(right_join_cursors::edit),
    },
    Rule {
        name: "volatile_cte",
        kind: Workaround,
        applies: |it| it.features.ephemeral && it.any(volatile_cte::has_copies),
        apply: |it| it.correct(volatile_cte::edit),
    },
    // These four precede the rules that move instructions: they recognize the parts of a write by their addresses.
    Rule {
        name: "action_conflicts",
        kind: Workaround,
        applies: |it| it.features.calls && it.any(action_conflicts::applies),
        apply: |it| it.correct(action_conflicts::edit),
    },
    Rule {
        name: "written_clauses",
        kind: Workaround,
        applies: |it| {
            it.features.calls && (it.info.conflicts.is_some() || it.any(written_clauses::may_apply))
        },
        apply: |it| {
            let edits = written_clauses::edits(&it.program, &it.connection.current_schema());
            if edits.iter().all(Vec::is_empty) {
                return Ok(());
            }
            let mut edits = edits.into_iter();
            it.correct(|program| written_clauses::edit(program, edits.next()))
        },
    },
    Rule {
        name: "do_update_aborts",
        kind: Workaround,
        applies: |it| do_update_aborts::may_apply(&it.program),
        apply: |it| it.correct(do_update_aborts::edit),
    },
    Rule {
        name: "resolution_program",
        kind: Workaround,
        applies: |it| it.info.conflicts.is_some(),
        apply: |it| match &it.info.conflicts {
            Some(plan) => it.correct_statement(|program| resolution_program::edit(program, plan)),
            None => Ok(()),
        },
    },
    Rule {
        name: "unresolved_conflicts",
        kind: Workaround,
        applies: |it| {
            it.info.conflicts.is_some()
                || it.features.calls && it.any(unresolved_conflicts::is_in_trigger)
        },
        apply: |it| {
            let plan = it.info.conflicts.as_ref();
            let replaces = it.program.resolve_type == ResolveType::Replace;
            it.correct(|program| unresolved_conflicts::edit(program, plan, replaces))
        },
    },
    Rule {
        name: "table_from_query",
        kind: Workaround,
        applies: |it| it.info.created_columns.is_some(),
        apply: |it| match &it.info.created_columns {
            Some(columns) => {
                it.correct_statement(|program| Ok(table_from_query::edit(program, columns)))
            }
            None => Ok(()),
        },
    },
    // The rules up to `without_rowid_write_order` recognize sequences of instructions, which later edits may split.
    Rule {
        name: "returning_generated_column",
        kind: Workaround,
        applies: |it| it.features.generated_columns && it.writes(delete_returning::applies),
        apply: |it| it.correct(delete_returning::edit),
    },
    Rule {
        name: "generated_old_parent_key",
        kind: Workaround,
        applies: |it| it.features.generated_columns && it.writes(old_parent_key::applies),
        apply: |it| it.correct(old_parent_key::edit),
    },
    Rule {
        name: "generated_new_rowid",
        kind: Workaround,
        applies: |it| it.features.generated_columns && it.writes(new_rowid::applies),
        apply: |it| it.correct(new_rowid::edit),
    },
    Rule {
        name: "deleted_child",
        kind: ForeignKeys,
        applies: |it| it.features.deferred_counter && it.writes(deleted_child::applies),
        apply: |it| it.correct(deleted_child::edit),
    },
    Rule {
        name: "sqlite_sequence_names",
        kind: Workaround,
        applies: |it| {
            let schemas = (&**it.connection, it.other_schemas);
            !it.program.readonly
                && match it.features.calls {
                    true => {
                        programs::any(&it.program, &|one| sqlite_sequence::applies(one, schemas))
                    }
                    false => sqlite_sequence::applies(&it.program, schemas),
                }
        },
        apply: |it| {
            let schemas = (&**it.connection, it.other_schemas);
            it.correct(|program| sqlite_sequence::edit(program, schemas))
        },
    },
    Rule {
        name: "missed_children",
        kind: ForeignKeys,
        applies: |it| it.features.calls && it.any(parent_affinity::missed_children::applies),
        apply: |it| it.correct(parent_affinity::missed_children::edit),
    },
    Rule {
        name: "upsert_keys",
        kind: ForeignKeys,
        applies: |it| it.features.calls && it.writes(upsert_keys::applies),
        apply: |it| it.correct(upsert_keys::edit),
    },
    // Before the next rule: it tells the actions apart by the engine's order.
    Rule {
        name: "action_affinity",
        kind: ForeignKeys,
        applies: |it| it.features.calls && it.any(parent_affinity::actions::applies),
        apply: |it| {
            let mut needs = parent_affinity::actions::needs(&it.program).into_iter();
            it.correct(|program| parent_affinity::actions::edit(program, needs.next()))
        },
    },
    Rule {
        name: "action_order",
        kind: ForeignKeys,
        applies: |it| it.features.calls && it.writes(action_order::applies),
        apply: |it| it.correct(action_order::edit),
    },
    Rule {
        name: "without_rowid_write_order",
        kind: Compatibility,
        applies: |it| it.features.without_rowid && it.writes(without_rowid::write_order::applies),
        apply: |it| it.correct(without_rowid::write_order::edit),
    },
    Rule {
        name: "returning_before_actions",
        kind: ForeignKeys,
        applies: |it| it.features.calls && returning_before_actions::applies(&it.program),
        apply: |it| it.correct_statement(returning_before_actions::edit),
    },
    Rule {
        name: "generated_upsert_affinity",
        kind: Workaround,
        applies: |it| it.features.generated_columns && it.writes(upsert_affinity::applies),
        apply: |it| it.correct(upsert_affinity::edit),
    },
    Rule {
        name: "generated_unassigned_rowid",
        kind: Workaround,
        applies: |it| it.features.generated_columns && it.writes(unassigned_rowid::applies),
        apply: |it| it.correct(unassigned_rowid::edit),
    },
    Rule {
        name: "generated_not_null_error",
        kind: Workaround,
        applies: |it| it.writes(not_null::has_check_errors),
        apply: |it| it.correct(not_null::edit_errors),
    },
    Rule {
        name: "strict_defaults",
        kind: Workaround,
        applies: |it| it.features.type_checks && it.writes(strict_defaults::applies),
        apply: |it| it.correct(strict_defaults::edit),
    },
    Rule {
        name: "check_order",
        kind: Workaround,
        applies: |it| it.writes(check_order::applies),
        apply: |it| it.correct(check_order::edit),
    },
    Rule {
        name: "case_sensitive_triggers",
        kind: Compatibility,
        applies: |it| {
            it.info.is_like_case_sensitive
                && (it.program.change_cnt_on || it.program.readonly)
                && it.any(case_sensitive_triggers::applies)
        },
        apply: |it| match it.info.is_like_case_sensitive {
            true => it.correct(case_sensitive_triggers::edit),
            false => Ok(()),
        },
    },
    Rule {
        name: "restrict_code",
        kind: ForeignKeys,
        applies: |it| it.writes(restrict_code::applies),
        apply: |it| it.correct(restrict_code::edit),
    },
    Rule {
        name: "returning_foreign_keys",
        kind: ForeignKeys,
        applies: |it| it.program.change_cnt_on && returning::applies(),
        apply: |it| it.correct(returning::edit),
    },
    Rule {
        name: "action_transactions",
        kind: Workaround,
        applies: |it| it.features.calls && action_transactions::applies(&it.program),
        apply: |it| {
            if !action_transactions::applies(&it.program) {
                return Ok(());
            }
            let connection = it.connection;
            it.correct_statement(|program| action_transactions::edit(program, connection))
        },
    },
    Rule {
        name: "interrupted_actions",
        kind: ForeignKeys,
        applies: |it| {
            (it.features.calls || it.program.is_subprogram)
                && triggers::interrupted_actions::may_apply(&it.program)
        },
        apply: |it| it.correct(triggers::interrupted_actions::edit),
    },
    // After `interrupted_actions`, which looks for IGNORE, and `returning_foreign_keys`, which replaces each test.
    Rule {
        name: "ignored_violations",
        kind: ForeignKeys,
        applies: |it| it.features.calls && it.any(ignored_violations::applies),
        apply: |it| it.correct(ignored_violations::edit),
    },
    Rule {
        name: "child_index",
        kind: Optimization,
        applies: |it| !it.program.readonly && it.any(child_index::applies),
        apply: |it| {
            let schema = it.connection.current_schema();
            it.optimize(|program| child_index::edit(program, &schema))
        },
    },
    // After `child_index`, whose loop may begin with the instruction that this rule moves.
    Rule {
        name: "deleted_own_row",
        kind: Workaround,
        applies: |it| it.features.calls && it.writes(deleted_own_row::applies),
        apply: |it| it.correct(deleted_own_row::edit),
    },
    Rule {
        name: "null_rowid_alias",
        kind: Optimization,
        applies: |it| it.writes(null_rowid_alias::applies),
        apply: |it| it.optimize(null_rowid_alias::edit),
    },
    // Before the next rule, which removes the mark of OR IGNORE.
    Rule {
        name: "ignored_upsert",
        kind: Workaround,
        applies: |it| it.features.calls && triggers::conflict_clause::may_apply(&it.program),
        apply: |it| ignored_upsert::check(&it.program),
    },
    Rule {
        name: "trigger_conflict_clause",
        kind: Workaround,
        applies: |it| it.features.calls && triggers::conflict_clause::may_apply(&it.program),
        apply: |it| it.correct(triggers::conflict_clause::edit),
    },
    Rule {
        name: "hidden_table_triggers",
        kind: Workaround,
        applies: |it| !it.info.kept_triggers.is_empty(),
        apply: |it| {
            if it.info.kept_triggers.is_empty() {
                return Ok(());
            }

            let kept = &it.info.kept_triggers;
            it.correct_statement(|program| triggers::hidden_table_triggers::edit(program, kept))
        },
    },
    // Before `seek_past_rejected_rows`, which changes the start of a program.
    Rule {
        name: "compound_limit_counter",
        kind: Workaround,
        applies: |it| it.features.subroutines && it.any(compound_limit_counter::applies),
        apply: |it| it.correct(compound_limit_counter::edit),
    },
];

/// After the optimizations that replace whole loops.
const LOOPS: &[Rule<Compiled<'static>>] = &[Rule {
    name: "uncorrelated_upsert_subquery",
    kind: Compatibility,
    applies: |it| it.features.functions && it.writes(uncorrelated_upsert_subquery::applies),
    apply: |it| it.correct(uncorrelated_upsert_subquery::edit),
}];

/// After the optimizations that read the lookups of IN.
const LOOKUPS: &[Rule<Compiled<'static>>] = &[
    Rule {
        name: "in_subquery_nulls",
        kind: Workaround,
        applies: |it| it.features.ephemeral && it.any(in_subquery_nulls::may_apply),
        apply: |it| it.correct(in_subquery_nulls::edit),
    },
    Rule {
        name: "recursive_cte_cursor",
        kind: Workaround,
        applies: |it| it.features.ephemeral && it.any(recursive_cte_cursor::may_apply),
        apply: |it| it.correct(recursive_cte_cursor::edit),
    },
    Rule {
        name: "ephemeral_counts",
        kind: Workaround,
        applies: |it| it.features.ephemeral && it.any(ephemeral_counts::may_apply),
        apply: |it| it.correct(ephemeral_counts::edit),
    },
    // These two follow the rules that recognize the instructions around a write.
    Rule {
        name: "partial_index_keys",
        kind: Workaround,
        applies: |it| it.features.partial_index && it.writes(partial_index_keys::applies),
        apply: |it| it.correct(partial_index_keys::edit),
    },
    Rule {
        name: "vector_index_checks",
        kind: Compatibility,
        applies: |it| it.features.partial_index && it.any(vector_index::checks::applies),
        apply: |it| {
            let connection = it.connection;
            it.correct(|one| vector_index::checks::edit(one, connection))
        },
    },
];

/// After `top_n_sort`.
const SUBQUERIES: &[Rule<Compiled<'static>>] = &[Rule {
    name: "materialized_once",
    kind: Workaround,
    applies: |it| it.features.ephemeral && it.writes(materialized_once::applies),
    apply: |it| it.correct(materialized_once::edit),
}];

const LAST: &[Rule<Compiled<'static>>] = &[
    Rule {
        name: "virtual_table_rows",
        kind: Compatibility,
        applies: |it| it.features.stand_in && it.any(dml::rows::applies),
        apply: |it| {
            let connection = it.connection;
            it.correct(|program| dml::rows::edit(program, connection))
        },
    },
    // After the rules that read the statement's OR clause.
    Rule {
        name: "rollback_on_conflict",
        kind: Workaround,
        applies: |it| rollback_on_conflict::applies(&it.program),
        apply: |it| it.correct_statement(rollback_on_conflict::edit),
    },
];
