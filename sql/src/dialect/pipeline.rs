//! Which rewrites a statement gets, and in which order.

use limbo_core::schema::Schema;
use turso_parser::ast::Stmt;

use super::features::Features;
use super::{SessionContext, StatementInfo};
use crate::ast::scope::Scope;
use crate::ast::visit::{self, Result};
use crate::ast::{triggers, work_limit};
use crate::checks::expansion::{self, Measured};
use crate::checks::statements;
use crate::compat::{
    case_sensitive_like, declared_types, double_quoted_strings, expand_in_table, expand_views,
    min_max_bare_columns, on_forward_reference, order_by_names, result_alias_in_subquery,
    short_circuit, subquery_column_names, upsert_subquery, view_dml,
};
use crate::context::settings;
use crate::context::temporary::{self, Schemas};
use crate::optimizer::{self, join_order_for_limit, prefer_filter_index, top_n_sort};
use crate::schema::{autoincrement, stored_columns, without_rowid};
use crate::workarounds::{
    blob_concat, case_affinity, cte_scope, expression_column_names, having_subquery,
    replace_index_entry, rowid_auto_index, upsert_replace_constraint,
};

/// The [steps](work_limit) that all rewrites of a statement may take: a fixed number, and some per term of the statement.
const STEPS: u64 = 20_000_000;
const STEPS_PER_TERM: u64 = 100;

/// What a statement belongs to.
#[derive(Clone, Copy)]
enum Owner<'a> {
    /// A permanent trigger, index or table. All sessions share its tree.
    Schema,
    /// A temporary trigger. Its tree outlives changes of the schema, so nothing is copied from there.
    TemporaryTrigger(&'a Schemas),
    SessionContext {
        schemas: &'a Schemas,
        optimizes: bool,
        foreign_keys: bool,
    },
}

/// Gives a statement of the main schema the tree that means to the engine what it means to SQLite. `scope` is what is in sight
/// around it: the schema, and in a trigger NEW and OLD.
pub(super) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<StatementInfo> {
    rewrite_for(Owner::Schema, stmt, scope)
}

/// The same for any statement.
fn rewrite_for(owner: Owner<'_>, stmt: &mut Stmt, scope: &Scope<'_>) -> Result<StatementInfo> {
    let target = match owner {
        Owner::Schema => scope.schema,
        Owner::TemporaryTrigger(schemas) | Owner::SessionContext { schemas, .. } => {
            schemas.of_target(stmt)
        }
    };
    view_dml::rewrite(stmt, target)?;
    let measured = expansion::check(stmt, scope.schema)?;
    if let Owner::SessionContext {
        schemas,
        foreign_keys,
        ..
    } = owner
    {
        expansion::check_actions(stmt, schemas, foreign_keys)?;
    }
    let steps = STEPS + STEPS_PER_TERM * measured.terms;
    work_limit::limited(steps, || apply(owner, stmt, scope, target, measured))
}

/// Runs the rewrites in their order. `target` is the schema of the table that the statement changes.
fn apply(
    owner: Owner<'_>,
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    target: &Schema,
    measured: Measured,
) -> Result<StatementInfo> {
    let optimizes = match owner {
        Owner::Schema => true,
        Owner::TemporaryTrigger(_) => false,
        Owner::SessionContext { optimizes, .. } => optimizes,
    };
    let mut survey = Features::of(stmt, scope)?;
    // Before views are subqueries, too.
    if (survey.starred || survey.quoted) && survey.subqueries {
        visit::statement(stmt, scope, &mut subquery_column_names::Called)?;
    }
    if (survey.views || survey.in_table) && !matches!(owner, Owner::TemporaryTrigger(_)) {
        expand_views::rewrite(stmt, scope)?;
        survey = Features::of(stmt, scope)?;
    }
    if survey.unnamed {
        visit::statement(
            stmt,
            scope,
            &mut expression_column_names::Unnamed::default(),
        )?;
    }
    if survey.in_table {
        visit::statement(stmt, scope, &mut expand_in_table::InTable)?;
    }
    if survey.quoted && matches!(owner, Owner::TemporaryTrigger(_)) {
        visit::statement(stmt, scope, &mut double_quoted_strings::WithoutTables)?;
    } else if survey.quoted {
        visit::statement(stmt, scope, &mut double_quoted_strings::QuotedText)?;
    }
    if survey.cases {
        visit::statement(stmt, scope, &mut case_affinity::Cases)?;
    }
    if survey.aliased {
        visit::statement(stmt, scope, &mut result_alias_in_subquery::Aliased)?;
    }
    if survey.later {
        on_forward_reference::rewrite(stmt, scope)?;
    }
    if survey.fails {
        short_circuit::rewrite(stmt, scope)?;
    }
    if upsert_subquery::may_concern(stmt) {
        upsert_replace_constraint::rewrite(stmt, target)?;
        upsert_subquery::rewrite(stmt, scope, matches!(owner, Owner::Schema))?;
    }
    replace_index_entry::rewrite(stmt, target)?;
    stored_columns::check(stmt)?;
    statements::deleted_row(stmt, target)?;
    statements::reindexed(stmt, scope.schema)?;
    without_rowid::check_target(stmt, target)?;
    if survey.rowid {
        visit::statement(stmt, scope, &mut without_rowid::NoRowid)?;
    }
    // Before queries are put together: it is the text that says what a column is.
    let declared = (survey.indirect || survey.extremes)
        .then(|| declared_types::types(stmt, scope))
        .flatten();
    // The text of a definition is made of its tree, and stays as it was written.
    let defines = matches!(
        stmt,
        Stmt::CreateTable { .. } | Stmt::CreateIndex { .. } | Stmt::AlterTable(_)
    );
    if survey.rowid && !defines {
        visit::statement(stmt, scope, &mut rowid_auto_index::RowidAlias)?;
    }
    if survey.joins_blobs && !defines {
        visit::statement(
            stmt,
            scope,
            &mut blob_concat::JoinedBlobs::new(scope.schema)?,
        )?;
    }
    if survey.extremes {
        visit::statement(stmt, scope, &mut min_max_bare_columns::Extremes)?;
    }
    if survey.sorted_by {
        visit::statement(stmt, scope, &mut order_by_names::SortedBy::default())?;
    }
    if survey.having {
        visit::statement(stmt, scope, &mut having_subquery::Having)?;
    }
    if survey.subqueries && optimizes {
        optimizer::rewrite(stmt, scope, measured)?;
    }
    // A view may have brought the condition.
    if optimizes && (survey.sorted || survey.subqueries) {
        visit::statement(stmt, scope, &mut prefer_filter_index::Sought)?;
    }
    if survey.carried {
        cte_scope::rewrite(stmt, scope)?;
    }
    if survey.has_with {
        subquery_column_names::keep_case(stmt, scope);
        measured.check_rewritten(stmt, scope.schema)?;
    }
    without_rowid::order(stmt, scope.schema);
    Ok(StatementInfo {
        declared,
        keeps_rowid: without_rowid::is_target(stmt, target),
        triggers: None,
        definition: None,
        acts: false,
        tree: None,
        counter: autoincrement::counter(stmt, target),
        changes_counters: autoincrement::changes_counters(stmt),
    })
}

/// Rewrites a client's own statement.
pub(super) fn for_client(
    stmt: &mut Stmt,
    client: &SessionContext,
    schemas: &Schemas,
) -> Result<StatementInfo> {
    let schema = schemas.visible();
    let optimizes = client.optimizes() && !temporary::hides_tables(schema);
    let owner = Owner::SessionContext {
        schemas,
        optimizes,
        foreign_keys: client.connection.foreign_keys_enabled(),
    };
    let scope = Scope::of(schema);
    let findings = rewrite_for(owner, stmt, &scope)?;
    if client.is_on(settings::CASE_SENSITIVE_LIKE) {
        visit::statement(stmt, &scope, &mut case_sensitive_like::CaseSensitive)?;
    }
    if optimizes {
        join_order_for_limit::rewrite(stmt, schema)?;
        top_n_sort::rewrite(stmt, schema)?;
    }
    Ok(findings)
}

/// Rewrites the body of a temporary trigger when it is created or reloaded.
pub(super) fn temporary_trigger(stmt: &mut Stmt, schemas: &Schemas) -> Result {
    expansion::check(stmt, schemas.visible())?;
    let schema = schemas.of_target(stmt);
    let Stmt::CreateTrigger {
        tbl_name,
        event,
        when_clause,
        commands,
        ..
    } = stmt
    else {
        return Ok(());
    };
    let mut scope = Scope::of(schemas.visible());
    scope.sources = triggers::scope(schema, tbl_name.name.as_str(), event).sources;
    let rewrite =
        |stmt: &mut Stmt| rewrite_for(Owner::TemporaryTrigger(schemas), stmt, &scope).map(drop);
    // A part that cannot be rewritten stays as it is written, as in a permanent trigger.
    for command in commands {
        if let Some(rewritten) = triggers::as_statement(command.clone(), rewrite) {
            *command = rewritten;
        }
    }
    if let Some(condition) = when_clause
        && let Some(rewritten) = triggers::when((**condition).clone(), rewrite)
    {
        **condition = rewritten;
    }
    Ok(())
}
