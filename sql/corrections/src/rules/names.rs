//! The first round: views are expanded, and each name gets its meaning.

use ferrolite_sql_runtime::rule::Rule;
use ferrolite_sql_runtime::rule::RuleKind::{Compatibility, Workaround};
use ferrolite_sql_syntax::stage::rewrite::Owner;
use turso_parser::ast::Stmt;

use super::Rewrite;
use crate::checks::boolean_columns;
use crate::compat::aggregates::unused_windows;
use crate::compat::queries::{
    aggregate_values, boolean_names, dbstat, nested_join_columns, sort_terms,
};
use crate::compat::{
    constant_index_keys, double_quoted_strings, expand_in_table, expand_views, insert_transfer,
    subquery_column_names,
};
use crate::workarounds::expression_column_names;
use crate::workarounds::queries::{correlated_cte, in_rows, number_literals};

pub(super) const NAMES: &[Rule<Rewrite<'static>>] = &[
    // Before `expand_views`, and the rules that expand `*`.
    Rule {
        name: "insert_transfer",
        kind: Compatibility,
        applies: |it| it.own.star && matches!(it.stmt, Stmt::Insert { .. }),
        apply: |it| {
            insert_transfer::rewrite(it.stmt, it.scope.schema);
            Ok(())
        },
    },
    // Before the rules that expand `*`. `expand_views` does the same for the queries of views.
    Rule {
        name: "nested_join_columns",
        kind: Compatibility,
        applies: |it| it.own.nested_join,
        apply: |it| nested_join_columns::rewrite(it.stmt, it.scope),
    },
    // Before `expand_views`: the columns of a view are named differently from those of a subquery.
    Rule {
        name: "subquery_column_names",
        kind: Compatibility,
        applies: |it| it.features.has_nested_query(),
        apply: |it| {
            let rewrite = match it.owner {
                // The engine loads it from the text of its AST.
                Owner::TemporaryTrigger(..) => subquery_column_names::prepare_for_printing,
                Owner::Schema | Owner::Session { .. } => subquery_column_names::rewrite,
            };
            if rewrite(it.stmt, it.scope)? {
                it.refresh()?;
            }
            Ok(())
        },
    },
    // Before the remaining rules, so that they reach the queries of views.
    Rule {
        name: "expand_views",
        kind: Compatibility,
        applies: |it| it.own.views || it.features.in_table,
        apply: |it| {
            if it.outlives_schema() {
                return Ok(());
            }

            expand_views::rewrite(it.stmt, it.scope)?;
            it.refresh()
        },
    },
    Rule {
        name: "dbstat",
        kind: Compatibility,
        applies: |it| it.own.dbstat,
        apply: |it| match it.outlives_schema() {
            true => Ok(()),
            false => dbstat::rewrite(it.stmt, it.scope).and_then(|()| it.refresh()),
        },
    },
    // Before the rules that resolve names, because it moves queries to where their names are in scope.
    Rule {
        name: "correlated_cte",
        kind: Workaround,
        applies: |it| it.features.has_cte_and_subquery(),
        apply: |it| correlated_cte::rewrite(it.stmt, it.scope, it.own.double_quoted),
    },
    Rule {
        name: "boolean_columns",
        kind: Workaround,
        applies: |it| it.own.boolean,
        apply: |it| match (&it.stmt, it.owner) {
            (Stmt::CreateIndex { .. }, Owner::Session { .. }) => {
                boolean_columns::check_index(it.stmt, it.scope)
            }
            (_, Owner::Schema) if it.is_definition() => {
                boolean_columns::rewrite_stored(it.stmt, it.scope)
            }
            _ if it.is_definition() && !it.features.has_query() => Ok(()),
            _ => boolean_columns::rewrite(it.stmt, it.scope),
        },
    },
    // After `boolean_columns`, which reveals the references to such columns of tables.
    Rule {
        name: "boolean_names",
        kind: Compatibility,
        applies: |it| it.own.boolean_names,
        apply: |it| {
            boolean_names::rewrite(it.stmt, it.scope)?;
            it.refresh()
        },
    },
    // Before the rules for VALUES and subqueries, which must see those that it builds.
    Rule {
        name: "in_rows",
        kind: Workaround,
        applies: |it| it.own.in_rows,
        apply: |it| {
            if it.is_definition() {
                return Ok(());
            }

            in_rows::rewrite(it.stmt, it.scope)?;
            it.refresh()
        },
    },
    // Before the rules that read ORDER BY and GROUP BY, which recognize only the usual spellings.
    Rule {
        name: "sort_terms",
        kind: Compatibility,
        applies: |it| it.own.sort_terms,
        apply: |it| sort_terms::rewrite(it.stmt, it.scope),
    },
    Rule {
        name: "aggregate_values",
        kind: Compatibility,
        applies: |it| it.own.aggregate_values,
        apply: |it| {
            aggregate_values::rewrite(it.stmt, it.scope)?;
            it.refresh()
        },
    },
    Rule {
        name: "unused_windows",
        kind: Compatibility,
        applies: |it| it.features.aggregates.window_clause,
        apply: |it| unused_windows::rewrite(it.stmt, it.scope),
    },
    // Before the rules that change expressions: a column may be named after the text of its expression.
    Rule {
        name: "expression_column_names",
        kind: Workaround,
        applies: |it| it.own.unnamed_column,
        apply: |it| {
            if expression_column_names::rewrite(it.stmt, it.scope)? {
                it.refresh()?;
            }
            Ok(())
        },
    },
    // After the rules that name columns by their text, and before those that evaluate or compare literals.
    Rule {
        name: "number_literals",
        kind: Workaround,
        applies: |it| it.own.misread_number,
        apply: |it| number_literals::rewrite(it.stmt, it.scope, matches!(it.owner, Owner::Schema)),
    },
    // `expand_views` has done this already, except in a temporary trigger.
    Rule {
        name: "expand_in_table",
        kind: Compatibility,
        applies: |it| it.features.in_table,
        apply: |it| it.visit(expand_in_table::ExpandInTable),
    },
    // Before `double_quoted_strings`, after which such a key looks like a column name in single quotes.
    Rule {
        name: "constant_index_keys",
        kind: Compatibility,
        applies: |it| it.own.double_quoted,
        apply: |it| {
            if !it.is_definition() {
                return Ok(());
            }

            constant_index_keys::rewrite(it.stmt, it.scope);
            Ok(())
        },
    },
    // Before the rules that move expressions: whether a word is a name or a string depends on where it was written.
    Rule {
        name: "double_quoted_strings",
        kind: Compatibility,
        applies: |it| it.own.double_quoted,
        apply: |it| match it.outlives_schema() {
            true => it.visit(double_quoted_strings::WithoutTables),
            false => it.visit(double_quoted_strings::DoubleQuotedStrings),
        },
    },
];
