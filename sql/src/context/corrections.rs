//! Corrections: how the engine's temporary schema differs from the declared one.

use std::sync::{Arc, Weak};

use limbo_core::PrepareContext;
use limbo_core::schema::Schema;
use turso_parser::ast::Stmt;

/// A foreign key: its table, and its number in that table.
pub(crate) type KeyId = (String, usize);

/// The names and rewritten definitions of the triggers that read views.
pub(crate) type ExpandedTriggers = Arc<Vec<(String, Stmt)>>;

/// How the engine's temporary schema differs from the declared one.
#[derive(Default, PartialEq)]
pub(crate) struct Corrections {
    pub(crate) hidden_keys: Vec<KeyId>,
    pub(crate) defers_keys: bool,
    pub(crate) lifts_restrict: bool,
    /// Some table is described differently from its declaration.
    pub(crate) corrects_tables: bool,
    pub(crate) hidden_triggers: Vec<String>,
    pub(crate) trees: TriggerForm,
    pub(crate) expanded: ExpandedTriggers,
    /// The names and texts of the internal triggers.
    pub(crate) helpers: Vec<(String, String)>,
    pub(crate) has_stand_ins: bool,
    pub(crate) has_carriers: bool,
}

/// The form in which the engine receives the client's triggers.
#[derive(Default, Clone, Copy, PartialEq)]
pub(crate) enum TriggerForm {
    #[default]
    Rewritten,
    /// Rewritten, and named as in the schema table. DROP TABLE finds the rows of triggers by their exact names.
    ExactlyNamed,
}

/// The corrections that the engine's temporary schema currently has.
#[derive(Default)]
pub(crate) struct Loaded {
    /// The last corrections. They are valid only while the context is unchanged: a rollback can restore any earlier
    /// ones.
    pub(crate) last: Option<(Corrections, Option<PrepareContext>)>,
    /// The foreign keys that the session currently hides from the engine.
    pub(crate) hidden_keys: Vec<KeyId>,
    /// The last expansion of the triggers, and the visible schema that it is valid for.
    pub(crate) expanded: Option<(Weak<Schema>, ExpandedTriggers)>,
}
