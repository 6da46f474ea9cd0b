//! What the rules find out about a statement, and its way back to the session.

use std::cell::Cell;
use std::sync::Arc;

use crate::compat::declared_types::ColumnOrigin;
use crate::compat::instead_of_ddl::ViewTriggers;
use crate::context::top_n_keys::TopNKeys;
use crate::context::{self, SessionContext};
use crate::ddl::Definition;
use crate::foreign_keys::self_referencing::Tree;
use crate::schema::sqlite_sequence::Counter;

thread_local! {
    /// The result of the last run of the pipeline within [`SessionContext::with_context`].
    static REPORTED: Cell<Option<StatementInfo>> = const { Cell::new(None) };
}

/// What was found out about a statement while it was parsed.
#[derive(Debug, Default)]
pub(crate) struct StatementInfo {
    /// The columns of the schema that its result shows, where the engine does not know them.
    pub(crate) declared: Option<Vec<Option<ColumnOrigin>>>,
    /// It inserts into a table without rowid, so that the session's last rowid stays as it is.
    pub(crate) keeps_rowid: bool,
    /// A change that the session is to make itself. Then the statement is not for the engine.
    pub(crate) triggers: Option<ViewTriggers>,
    /// What it does to the schema.
    pub(crate) definition: Option<Arc<Definition>>,
    /// Foreign keys that are deferred may act because of it.
    pub(crate) has_deferred_actions: bool,
    /// It deletes rows that refer to others of their table.
    pub(crate) tree: Option<Arc<Tree>>,
    /// The counter that it leaves, if [its name is to be seen to](crate::schema::sqlite_sequence).
    pub(crate) counter: Option<Counter>,
    /// It changes counters by itself.
    pub(crate) changes_counters: bool,
}

/// Restores the result of the enclosing call, also when the engine panics.
struct Restore(Option<StatementInfo>);

impl Drop for Restore {
    fn drop(&mut self) {
        REPORTED.set(self.0.take());
    }
}

impl SessionContext {
    /// Like [`enter`](Self::enter), and also returns the [`StatementInfo`] if the engine parsed the text.
    pub(crate) fn with_context<T>(
        self: &Arc<Self>,
        text: usize,
        act: impl FnOnce() -> T,
    ) -> (T, Option<StatementInfo>) {
        let _restore = Restore(REPORTED.take());
        let result = self.enter(text, act);
        (result, REPORTED.take())
    }
}

/// Stores the result of the pipeline for the session, and resets the state of the previous run.
pub(super) fn report(info: StatementInfo) {
    REPORTED.set(Some(info));
    context::with_top_n_keys(|first| *first = TopNKeys::default());
}
