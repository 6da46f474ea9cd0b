//! Optional edits of compiled programs.

use ferrolite_sql_bytecode::{native, programs};
use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::Optimization;
use ferrolite_sql_syntax::stage::compiled::PROGRAM_ROUNDS;

use super::Compiled;
use crate::access_paths::{empty_hash_table, unread_table};
use crate::compounds::merge_compound;
use crate::conditions::{seek_past_rejected_rows, stream_or_branches};
use crate::index_order::{distinct_by_index, partial_sort};
use crate::many_rows::{append_index_entries, recursive_queue, window_queues};
use crate::subqueries::{adjacent_duplicates, in_existing_index};
use crate::top_n_sort;

/// The rules of each round. Corrections and optimizations take turns, because both recognize code that the others change.
pub(super) const ROUNDS: [&[Rule<Compiled<'static>>]; PROGRAM_ROUNDS] =
    [LAYOUT, LOOPS, LOOKUPS, SUBQUERIES, &[]];

const LAYOUT: &[Rule<Compiled<'static>>] = &[
    Rule {
        name: "append_index_entries",
        kind: Optimization,
        applies: |it| {
            it.features.sorter && it.is_optimized && append_index_entries::applies(&it.program)
        },
        apply: |it| it.optimize_statement(append_index_entries::edit),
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
                && it.is_optimized
                && it.any(merge_compound::applies)
        },
        apply: |it| it.optimize(merge_compound::edit),
    },
    // Before `distinct_by_index` and `in_subquery_nulls`, which change the instructions that it looks for.
    Rule {
        name: "in_existing_index",
        kind: Optimization,
        applies: |it| {
            it.features.ephemeral && it.is_optimized && it.any(in_existing_index::may_apply)
        },
        apply: |it| {
            let schema = it.connection.current_schema();
            it.optimize(|program| in_existing_index::edit(program, &schema))
        },
    },
    Rule {
        name: "distinct_by_index",
        kind: Optimization,
        applies: |it| it.features.distinct && it.is_optimized && it.any(distinct_by_index::applies),
        apply: |it| it.optimize(distinct_by_index::edit),
    },
];

const LOOPS: &[Rule<Compiled<'static>>] = &[
    // After `in_existing_index`, which removes some of the loops that it would edit.
    Rule {
        name: "adjacent_duplicates",
        kind: Optimization,
        applies: |it| {
            it.features.ephemeral && it.is_optimized && it.any(adjacent_duplicates::applies)
        },
        apply: |it| it.optimize(adjacent_duplicates::edit),
    },
    // Before the next rule, which moves the start of the loop.
    Rule {
        name: "unread_table",
        kind: Optimization,
        applies: |it| {
            it.features.rowid_set && it.is_optimized && unread_table::applies(&it.program)
        },
        apply: |it| it.optimize_statement(unread_table::edit),
    },
    Rule {
        name: "stream_or_branches",
        kind: Optimization,
        applies: |it| {
            it.features.rowid_set && it.is_optimized && stream_or_branches::applies(&it.program)
        },
        apply: |it| it.optimize_statement(stream_or_branches::edit),
    },
    // After the rules that reverse a loop or change its start. Before `in_subquery_nulls`, which moves the lookups that it reads.
    Rule {
        name: "seek_past_rejected_rows",
        kind: Optimization,
        applies: |it| {
            it.features.index_loop && it.is_optimized && {
                let schema = it.connection.current_schema();
                programs::any(&it.program, &|program| {
                    seek_past_rejected_rows::applies(program, &schema, it.other_schemas)
                })
            }
        },
        apply: |it| {
            let (schema, others) = (it.connection.current_schema(), it.other_schemas);
            it.optimize(|program| {
                seek_past_rejected_rows::edit(program, &schema, others);
                Ok(())
            })
        },
    },
];

const LOOKUPS: &[Rule<Compiled<'static>>] = &[
    Rule {
        name: "empty_hash_table",
        kind: Optimization,
        applies: |it| {
            it.features.hash_join && it.is_optimized && empty_hash_table::applies(&it.program)
        },
        apply: |it| it.optimize_statement(empty_hash_table::edit),
    },
    // Late: it moves instructions that other rules recognize by their neighbors.
    Rule {
        name: "top_n_sort",
        kind: Optimization,
        applies: |it| it.features.sorter && it.is_optimized && it.any(top_n_sort::may_apply),
        apply: |it| {
            let call = native::call_template(it.connection)?;
            it.optimize(|one| top_n_sort::edit(one, call))
        },
    },
];

const SUBQUERIES: &[Rule<Compiled<'static>>] = &[
    // These come last: other rules do not know the control flow that they add.
    Rule {
        name: "window_queues",
        kind: Optimization,
        applies: |it| it.features.ephemeral && it.is_optimized && it.any(window_queues::applies),
        apply: |it| it.optimize(window_queues::edit),
    },
    Rule {
        name: "recursive_queue",
        kind: Optimization,
        applies: |it| it.features.ephemeral && it.is_optimized && it.any(recursive_queue::applies),
        apply: |it| it.optimize(recursive_queue::edit),
    },
];
