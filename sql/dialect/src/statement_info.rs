//! Statement metadata that the rules collect for the session.

use std::cell::Cell;
use std::sync::Arc;

use ferrolite_sql_corrections::compat::instead_of_ddl::ViewTriggers;
use ferrolite_sql_corrections::rules::Corrections;
use ferrolite_sql_corrections::workarounds::canonical_names::Respelled;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_schema::foreign_keys::self_referencing::Tree;
use ferrolite_sql_syntax::ast::description::Described;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_text::settings::ForeignKeyActions;

use crate::ddl::Definition;
use crate::scoped::Scoped;

thread_local! {
    /// The result of the last run of the pipeline within [`with_context`].
    static REPORTED: Cell<Option<StatementInfo>> = const { Cell::new(None) };
    /// Keeps the schema respelled for that statement until the engine has compiled it.
    static RESPELLED: Cell<Option<Respelled<Arc<SessionContext>>>> = const { Cell::new(None) };
}

/// What the rules have determined about a statement.
#[derive(Debug, Default)]
pub struct StatementInfo {
    pub corrections: Corrections,
    /// The columns of the result of a query or of RETURNING.
    pub result_columns: Option<Vec<Described>>,
    pub attached: super::attached::Usage,
    /// The version of the main schema for which the statement was compiled.
    pub schema_version: Option<u32>,
    /// The schemas of the temporary and the attached databases, by their numbers.
    pub(crate) other_schemas: Vec<(usize, std::sync::Weak<limbo_core::schema::Schema>)>,
    /// The session has not switched the optimizer off.
    pub(crate) is_optimized: bool,
    /// The setting for which the statement was compiled.
    pub foreign_key_actions: ForeignKeyActions,
    /// A change that the session applies itself, instead of running the statement.
    pub triggers: Option<ViewTriggers>,
    /// The schema change that the statement makes.
    pub definition: Option<Arc<Definition>>,
    /// The tables and views that a CREATE or DROP [changes](super::changed_objects).
    pub changed: Option<Vec<String>>,
    /// The statement may cause actions of deferred foreign keys.
    pub has_deferred_actions: bool,
    /// The statement deletes rows from a self-referencing table, or changes their keys.
    pub tree: Option<Arc<Tree>>,
    /// The statement changes or reads rows, and the schema may have virtual tables.
    pub has_virtual_tables: bool,
}

/// Like [`SessionContext::enter`], and also returns the [`StatementInfo`] if the engine parsed the text.
pub fn with_context<T>(
    client: &Arc<SessionContext>,
    text: usize,
    act: impl FnOnce() -> T,
) -> (T, Option<StatementInfo>) {
    let _restore = (Scoped::set(&REPORTED, None), Scoped::set(&RESPELLED, None));
    let result = client.enter(text, act);
    (result, REPORTED.take())
}

/// Undoes the effects of an earlier [`report`]. The engine parses a statement again if it has not found a table.
pub(crate) fn retract() {
    RESPELLED.take();
}

/// Stores the result of the pipeline for the session, and gives the engine the schema that the statement needs.
pub(crate) fn report(client: &Arc<SessionContext>, info: StatementInfo) -> Result {
    if info.corrections.respells_schema {
        RESPELLED.set(Respelled::new(Arc::clone(client))?);
    }
    REPORTED.set(Some(info));
    Ok(())
}
