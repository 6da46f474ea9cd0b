//! Which rewrites a statement gets, and in which order.

use limbo_core::schema::Schema;
use turso_parser::ast::Stmt;

use super::names::Scope;
use super::survey::Survey;
use super::temporary::{self, Schemas};
use super::unfolding::{self, Measured};
use super::walk::{self, Result};
use super::{
    Client, Findings, aliased, autoincrement, called, carried, cases, changed_view, declared,
    effort, extremes, guarded, having, in_order, in_table, in_time, joined_blobs, later_table,
    like, quoted_text, refused, replacing_key, replacing_target, rowid_alias, sorted_by, sought,
    stored_columns, together, triggers, unnamed, upserts, views, without_rowid,
};
use crate::pragma::known;

/// The [steps](effort) that all rewrites of a statement may take: a fixed number, and some per term of the statement.
const STEPS: u64 = 20_000_000;
const STEPS_PER_TERM: u64 = 100;

/// What a statement belongs to.
#[derive(Clone, Copy)]
enum Owner<'a> {
    /// A permanent trigger, index or table. All sessions share its tree.
    Schema,
    /// A temporary trigger. Its tree outlives changes of the schema, so nothing is copied from there.
    TemporaryTrigger(&'a Schemas),
    Client {
        schemas: &'a Schemas,
        optimizes: bool,
        foreign_keys: bool,
    },
}

/// Gives a statement of the main schema the tree that means to the engine what it means to SQLite. `scope` is what is in sight
/// around it: the schema, and in a trigger NEW and OLD.
pub(super) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<Findings> {
    rewrite_for(Owner::Schema, stmt, scope)
}

/// The same for any statement.
fn rewrite_for(owner: Owner<'_>, stmt: &mut Stmt, scope: &Scope<'_>) -> Result<Findings> {
    let target = match owner {
        Owner::Schema => scope.schema,
        Owner::TemporaryTrigger(schemas) | Owner::Client { schemas, .. } => schemas.of_target(stmt),
    };
    changed_view::rewrite(stmt, target)?;
    let measured = unfolding::check(stmt, scope.schema)?;
    if let Owner::Client {
        schemas,
        foreign_keys,
        ..
    } = owner
    {
        unfolding::check_actions(stmt, schemas, foreign_keys)?;
    }
    let steps = STEPS + STEPS_PER_TERM * measured.terms;
    effort::limited(steps, || apply(owner, stmt, scope, target, measured))
}

/// Runs the rewrites in their order. `target` is the schema of the table that the statement changes.
fn apply(
    owner: Owner<'_>,
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    target: &Schema,
    measured: Measured,
) -> Result<Findings> {
    let optimizes = match owner {
        Owner::Schema => true,
        Owner::TemporaryTrigger(_) => false,
        Owner::Client { optimizes, .. } => optimizes,
    };
    let mut survey = Survey::of(stmt, scope)?;
    // Before views are subqueries, too.
    if (survey.starred || survey.quoted) && survey.subqueries {
        walk::statement(stmt, scope, &mut called::Called)?;
    }
    if (survey.views || survey.in_table) && !matches!(owner, Owner::TemporaryTrigger(_)) {
        views::rewrite(stmt, scope)?;
        survey = Survey::of(stmt, scope)?;
    }
    if survey.unnamed {
        walk::statement(stmt, scope, &mut unnamed::Unnamed::default())?;
    }
    if survey.in_table {
        walk::statement(stmt, scope, &mut in_table::InTable)?;
    }
    if survey.quoted && matches!(owner, Owner::TemporaryTrigger(_)) {
        walk::statement(stmt, scope, &mut quoted_text::WithoutTables)?;
    } else if survey.quoted {
        walk::statement(stmt, scope, &mut quoted_text::QuotedText)?;
    }
    if survey.cases {
        walk::statement(stmt, scope, &mut cases::Cases)?;
    }
    if survey.aliased {
        walk::statement(stmt, scope, &mut aliased::Aliased)?;
    }
    if survey.later {
        later_table::rewrite(stmt, scope)?;
    }
    if survey.fails {
        guarded::rewrite(stmt, scope)?;
    }
    if upserts::may_concern(stmt) {
        replacing_target::rewrite(stmt, target)?;
        upserts::rewrite(stmt, scope, matches!(owner, Owner::Schema))?;
    }
    replacing_key::rewrite(stmt, target)?;
    stored_columns::check(stmt)?;
    refused::deleted_row(stmt, target)?;
    refused::reindexed(stmt, scope.schema)?;
    without_rowid::check_target(stmt, target)?;
    if survey.rowid {
        walk::statement(stmt, scope, &mut without_rowid::NoRowid)?;
    }
    // Before queries are put together: it is the text that says what a column is.
    let declared = (survey.indirect || survey.extremes)
        .then(|| declared::types(stmt, scope))
        .flatten();
    // The text of a definition is made of its tree, and stays as it was written.
    let defines = matches!(
        stmt,
        Stmt::CreateTable { .. } | Stmt::CreateIndex { .. } | Stmt::AlterTable(_)
    );
    if survey.rowid && !defines {
        walk::statement(stmt, scope, &mut rowid_alias::RowidAlias)?;
    }
    if survey.joins_blobs && !defines {
        walk::statement(
            stmt,
            scope,
            &mut joined_blobs::JoinedBlobs::new(scope.schema)?,
        )?;
    }
    if survey.extremes {
        walk::statement(stmt, scope, &mut extremes::Extremes)?;
    }
    if survey.sorted_by {
        walk::statement(stmt, scope, &mut sorted_by::SortedBy::default())?;
    }
    if survey.having {
        walk::statement(stmt, scope, &mut having::Having)?;
    }
    if survey.subqueries && optimizes {
        together::rewrite(stmt, scope, measured)?;
    }
    // A view may have brought the condition.
    if optimizes && (survey.sorted || survey.subqueries) {
        walk::statement(stmt, scope, &mut sought::Sought)?;
    }
    if survey.carried {
        carried::rewrite(stmt, scope)?;
    }
    if survey.has_with {
        called::keep_case(stmt, scope);
        measured.check_rewritten(stmt, scope.schema)?;
    }
    without_rowid::order(stmt, scope.schema);
    Ok(Findings {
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
pub(super) fn for_client(stmt: &mut Stmt, client: &Client, schemas: &Schemas) -> Result<Findings> {
    let schema = schemas.visible();
    let optimizes = client.optimizes() && !temporary::hides_tables(schema);
    let owner = Owner::Client {
        schemas,
        optimizes,
        foreign_keys: client.connection.foreign_keys_enabled(),
    };
    let scope = Scope::of(schema);
    let findings = rewrite_for(owner, stmt, &scope)?;
    if client.is_on(known::CASE_SENSITIVE_LIKE) {
        walk::statement(stmt, &scope, &mut like::CaseSensitive)?;
    }
    if optimizes {
        in_order::rewrite(stmt, schema)?;
        in_time::rewrite(stmt, schema)?;
    }
    Ok(findings)
}

/// Rewrites the body of a temporary trigger when it is created or reloaded.
pub(super) fn temporary_trigger(stmt: &mut Stmt, schemas: &Schemas) -> Result {
    unfolding::check(stmt, schemas.visible())?;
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
