//! Rules on the text of a statement, before and during parsing.

use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::{Check, Compatibility, Workaround};
use ferrolite_sql_schema::create_table_text;
use ferrolite_sql_syntax::parser::{
    balance_and_or, bracket_identifiers, empty_in_sort_term, numeric_literals, references_not_null,
};

use crate::ddl::alter_table::syntax;
use crate::stages::{Input, Parse, Text};

/// Stage 1: edits that the session makes before it calls the engine. The later stages, and the text that the engine
/// stores, treat the result as what the client sent.
pub(crate) const INPUT: &[Rule<Input<'static>>] = &[Rule {
    name: "bracket_identifiers",
    kind: Workaround,
    applies: |_| true,
    apply: |it| {
        it.edited = bracket_identifiers::with_quotes(it.sql)?;
        Ok(())
    },
}];

/// Stage 2: edits to the text of a client's statement, where the engine could not parse it or would store it wrongly.
pub(crate) const TEXT: &[Rule<Text<'static>>] = &[
    Rule {
        name: "create_table_text",
        kind: Compatibility,
        applies: |it| it.begins_with("create"),
        apply: |it| {
            it.table = create_table_text::kept(it.sql)?;
            Ok(())
        },
    },
    Rule {
        name: "vector_index_text",
        kind: Compatibility,
        applies: |it| it.begins_with("create"),
        apply: |it| {
            it.alter =
                ferrolite_sql_schema::vector_index::text::stored(it.sql)?.or(it.alter.take());
            Ok(())
        },
    },
    // For CREATE TABLE, `create_table_text` has made the same edit.
    Rule {
        name: "references_not_null",
        kind: Workaround,
        applies: |it| it.begins_with("alter"),
        apply: |it| {
            it.alter = references_not_null::in_alter(it.sql);
            Ok(())
        },
    },
    // After `references_not_null`, whose edit it includes. For CREATE TABLE, `create_table_text` has made the same edits.
    Rule {
        name: "constraint_syntax",
        kind: Compatibility,
        applies: |it| it.begins_with("alter"),
        apply: |it| {
            let edited = create_table_text::constraint_syntax::in_added_column(it.sql);
            it.alter = edited.or(it.alter.take());
            Ok(())
        },
    },
    Rule {
        name: "digit_separators",
        kind: Check,
        applies: |it| numeric_literals::may_apply(it.sql),
        apply: |it| numeric_literals::check(it.sql),
    },
    // After `references_not_null`, whose edit it replaces.
    Rule {
        name: "alter_table_syntax",
        kind: Compatibility,
        applies: |it| it.begins_with("alter"),
        apply: |it| {
            it.alter = syntax::stand_in(it.sql).or(it.alter.take());
            Ok(())
        },
    },
];

/// Stage 3: recovery from errors of the engine's parser. It also runs for the engine's own statements.
pub(crate) const PARSE: &[Rule<Parse<'static>>] = &[
    Rule {
        name: "expression_depth",
        kind: Compatibility,
        applies: |it| it.result.as_ref().is_err_and(balance_and_or::is_too_deep),
        apply: |it| {
            if it.result.as_ref().is_err_and(balance_and_or::is_too_deep)
                && let Some(parsed) = balance_and_or::parse_too_deep(it.sql)
            {
                it.result = Ok(parsed);
            }
            Ok(())
        },
    },
    Rule {
        name: "empty_in_sort_term",
        kind: Workaround,
        applies: |it| matches!(&it.result, Ok((_, end)) if it.sql.get(..*end).is_some_and(empty_in_sort_term::may_apply)),
        apply: |it| {
            if let Ok((Some(cmd), end)) = &mut it.result
                && let Some(parsed) = it.sql.get(..*end).and_then(empty_in_sort_term::parse)
            {
                *cmd = parsed;
            }
            Ok(())
        },
    },
];
