//! Rules on compiled programs.

use crate::compat::case_sensitive_triggers;
use crate::compat::queries::uncorrelated_upsert_subquery;
use crate::ddl::new_objects;
use crate::ddl::table_from_query;
use crate::dialect::compiled::Compiled;
use crate::engine::programs;
use crate::foreign_keys::{
    action_order, action_transactions, child_index, deleted_child, restrict_code, returning,
    returning_before_actions,
};
use crate::functions;
use crate::optimizer::access_paths::{empty_hash_table, unread_table};
use crate::optimizer::compounds::merge_compound;
use crate::optimizer::conditions::{seek_past_rejected_rows, stream_or_branches};
use crate::optimizer::index_order::{distinct_by_index, partial_sort};
use crate::optimizer::many_rows::{append_index_entries, recursive_queue, window_queues};
use crate::optimizer::subqueries::{adjacent_duplicates, defer_subqueries, in_existing_index};
use crate::optimizer::top_n_sort;
use crate::rule::Rule;
use crate::rule::RuleKind::{Compatibility, ForeignKeys, Optimization, Workaround};
use crate::schema::{null_rowid_alias, without_rowid};
use crate::vector_index;
use crate::virtual_tables::dml;
use crate::workarounds::changed_table::{first_use, materialized_once};
use crate::workarounds::conflicts::{
    deleted_own_row, do_update_aborts, ignored_upsert, resolution_program,
};
use crate::workarounds::expression_indexes::hash_join;
use crate::workarounds::generated_columns::{
    delete_returning, new_rowid, not_null, old_parent_key, unassigned_rowid, upsert_affinity,
};
use crate::workarounds::queries::{
    compound_limit_counter, recursive_cte_cursor, right_join_cursors, right_join_exits,
    shared_hash_table,
};
use crate::workarounds::{ephemeral_counts, in_subquery_nulls, triggers};

/// Stage 10: edits of the compiled program, for faults of the engine's code generator that no AST avoids.
pub(in crate::dialect) const PROGRAM: &[Rule<Compiled<'static>>] = &[
    // These two move no instruction, and need the engine's layout of a join.
    Rule {
        name: "right_join_exits",
        kind: Workaround,
        applies: |it| it.features.right_join && it.any(right_join_exits::has_right_join),
        apply: |it| it.correct(right_join_exits::edit),
    },
    Rule {
        name: "right_join_cursors",
        kind: Workaround,
        applies: |it| it.features.right_join && it.any(right_join_exits::has_right_join),
        apply: |it| it.correct(right_join_cursors::edit),
    },
    // These two precede the rules that move instructions: they recognize the parts of an INSERT by their addresses.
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
        applies: |it| it.program.change_cnt_on && null_rowid_alias::applies(&it.program),
        apply: |it| it.optimize_statement(null_rowid_alias::edit),
    },
    Rule {
        name: "load_new_objects",
        kind: Optimization,
        applies: |it| new_objects::final_load(&it.program, it.info).is_some(),
        apply: |it| {
            let info = it.info;
            it.optimize_statement(|program| new_objects::edit(program, info))
        },
    },
    Rule {
        name: "append_index_entries",
        kind: Optimization,
        applies: |it| {
            it.features.sorter && it.info.is_optimized && append_index_entries::applies(&it.program)
        },
        apply: |it| it.optimize_statement(append_index_entries::edit),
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
    // This rule and `distinct_by_index` recognize whole loops, and precede the other edits of queries.
    Rule {
        name: "partial_sort",
        kind: Optimization,
        applies: |it| it.features.functions && it.any(partial_sort::applies),
        apply: |it| {
            let schema = it.connection.current_schema();
            it.optimize(|program| partial_sort::edit(program, &schema))
        },
    },
    // Before the rules that edit the code of ephemeral indexes, which it recognizes.
    Rule {
        name: "merge_compound",
        kind: Optimization,
        applies: |it| {
            it.features.ephemeral
                && it.features.sorter
                && it.info.is_optimized
                && it.any(merge_compound::applies)
        },
        apply: |it| it.optimize(merge_compound::edit),
    },
    // Before `distinct_by_index` and `in_subquery_nulls`, which change the instructions that it looks for.
    Rule {
        name: "in_existing_index",
        kind: Optimization,
        applies: |it| {
            it.features.ephemeral && it.info.is_optimized && it.any(in_existing_index::may_apply)
        },
        apply: |it| {
            let schema = it.connection.current_schema();
            it.optimize(|program| in_existing_index::edit(program, &schema))
        },
    },
    Rule {
        name: "distinct_by_index",
        kind: Optimization,
        applies: |it| {
            it.features.distinct && it.info.is_optimized && it.any(distinct_by_index::applies)
        },
        apply: |it| it.optimize(distinct_by_index::edit),
    },
    Rule {
        name: "expression_index_hash_join",
        kind: Workaround,
        applies: |it| it.features.hash_join && it.any(hash_join::may_apply),
        apply: |it| it.correct(hash_join::edit),
    },
    Rule {
        name: "shared_hash_table",
        kind: Workaround,
        applies: |it| it.features.ephemeral && it.any(shared_hash_table::may_apply),
        apply: |it| it.correct(shared_hash_table::edit),
    },
    Rule {
        name: "uncorrelated_upsert_subquery",
        kind: Compatibility,
        applies: |it| it.features.functions && it.writes(uncorrelated_upsert_subquery::applies),
        apply: |it| it.correct(uncorrelated_upsert_subquery::edit),
    },
    // After `in_existing_index`, which removes some of the loops that it would edit.
    Rule {
        name: "adjacent_duplicates",
        kind: Optimization,
        applies: |it| {
            it.features.ephemeral && it.info.is_optimized && it.any(adjacent_duplicates::applies)
        },
        apply: |it| it.optimize(adjacent_duplicates::edit),
    },
    // Before the next rule, which moves the start of the loop.
    Rule {
        name: "unread_table",
        kind: Optimization,
        applies: |it| {
            it.features.rowid_set && it.info.is_optimized && unread_table::applies(&it.program)
        },
        apply: |it| it.optimize_statement(unread_table::edit),
    },
    Rule {
        name: "stream_or_branches",
        kind: Optimization,
        applies: |it| {
            it.features.rowid_set
                && it.info.is_optimized
                && stream_or_branches::applies(&it.program)
        },
        apply: |it| it.optimize_statement(stream_or_branches::edit),
    },
    // After the rules that reverse a loop or change its start. Before the next rule, which moves the lookups that it reads.
    Rule {
        name: "seek_past_rejected_rows",
        kind: Optimization,
        applies: |it| {
            it.features.index_loop && it.info.is_optimized && {
                let schema = it.connection.current_schema();
                programs::any(&it.program, &|program| {
                    seek_past_rejected_rows::applies(program, &schema, &it.info.other_schemas)
                })
            }
        },
        apply: |it| {
            let (schema, others) = (it.connection.current_schema(), &it.info.other_schemas);
            it.optimize(|program| {
                seek_past_rejected_rows::edit(program, &schema, others);
                Ok(())
            })
        },
    },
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
        name: "when_hash_join",
        kind: Workaround,
        applies: |it| it.features.hash_join && it.writes(triggers::when_hash_join::may_apply),
        apply: |it| it.correct(triggers::when_hash_join::edit),
    },
    // After the workarounds for hash joins, which recognize the loop that fills the table.
    Rule {
        name: "empty_hash_table",
        kind: Optimization,
        applies: |it| {
            it.features.hash_join && it.info.is_optimized && empty_hash_table::applies(&it.program)
        },
        apply: |it| it.optimize_statement(empty_hash_table::edit),
    },
    Rule {
        name: "ephemeral_counts",
        kind: Workaround,
        applies: |it| it.features.ephemeral && it.any(ephemeral_counts::may_apply),
        apply: |it| it.correct(ephemeral_counts::edit),
    },
    // After the rules that recognize the instructions around a write.
    Rule {
        name: "vector_index_checks",
        kind: Compatibility,
        applies: |it| it.features.partial_index && it.any(vector_index::checks::applies),
        apply: |it| {
            let call = functions::call_template(it.connection)?;
            it.correct(|one| vector_index::checks::edit(one, call))
        },
    },
    // Late: it moves instructions that other rules recognize by their neighbors.
    Rule {
        name: "top_n_sort",
        kind: Optimization,
        applies: |it| it.features.sorter && it.info.is_optimized && it.any(top_n_sort::may_apply),
        apply: |it| {
            let call = functions::call_template(it.connection)?;
            it.optimize(|one| top_n_sort::edit(one, call))
        },
    },
    Rule {
        name: "materialized_once",
        kind: Workaround,
        applies: |it| it.features.ephemeral && it.writes(materialized_once::applies),
        apply: |it| it.correct(materialized_once::edit),
    },
    // After the rules that recognize the code of a subquery. Before the next, which hides the start of one.
    Rule {
        name: "subquery_first_use",
        kind: Workaround,
        applies: |it| {
            (it.features.subroutines || it.features.ephemeral) && it.writes(first_use::applies)
        },
        apply: |it| it.correct(first_use::edit),
    },
    // After `top_n_sort`, which defers subqueries further.
    Rule {
        name: "defer_subqueries",
        kind: Optimization,
        applies: |it| {
            it.features.subroutines && it.info.is_optimized && it.any(defer_subqueries::may_apply)
        },
        apply: |it| it.optimize(defer_subqueries::edit),
    },
    // These come last: other rules do not know the control flow that they add.
    Rule {
        name: "window_queues",
        kind: Optimization,
        applies: |it| {
            it.features.ephemeral && it.info.is_optimized && it.any(window_queues::applies)
        },
        apply: |it| it.optimize(window_queues::edit),
    },
    Rule {
        name: "recursive_queue",
        kind: Optimization,
        applies: |it| {
            it.features.ephemeral && it.info.is_optimized && it.any(recursive_queue::applies)
        },
        apply: |it| it.optimize(recursive_queue::edit),
    },
    Rule {
        name: "virtual_table_rows",
        kind: Compatibility,
        applies: |it| it.features.stand_in && it.any(dml::rows::applies),
        apply: |it| {
            let connection = it.connection;
            it.correct(|program| dml::rows::edit(program, connection))
        },
    },
];
