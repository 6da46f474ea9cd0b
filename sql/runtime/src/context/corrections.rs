//! Corrections: how the engine's temporary schema differs from the declared one.

use std::sync::{Arc, Weak};

use limbo_core::PrepareContext;
use limbo_core::schema::Schema;
use turso_parser::ast::Stmt;

/// A foreign key: its table, and its number in that table.
pub type KeyId = (String, usize);

/// The names and rewritten definitions of the triggers that read views.
pub type ExpandedTriggers = Arc<Vec<(String, Stmt)>>;

/// How the engine's temporary schema differs from the declared one.
#[derive(Default, PartialEq)]
pub struct Corrections {
    pub hidden_keys: Vec<KeyId>,
    pub defers_keys: bool,
    pub lifts_restrict: bool,
    /// Some table is described differently from its declaration.
    pub corrects_tables: bool,
    pub hidden_triggers: Vec<String>,
    pub trees: TriggerForm,
    pub expanded: ExpandedTriggers,
    /// The names and texts of the internal triggers.
    pub helpers: Vec<(String, String)>,
    pub has_stand_ins: bool,
    pub has_carriers: bool,
    /// Columns have their [canonical spelling](crate::spelling).
    pub is_respelled: bool,
}

/// The form in which the engine receives the client's triggers.
#[derive(Default, Clone, Copy, PartialEq)]
pub enum TriggerForm {
    #[default]
    Rewritten,
    /// Rewritten, and named as in the schema table. DROP TABLE finds the rows of triggers by their exact names.
    ExactlyNamed,
}

/// The corrections that the engine's temporary schema currently has.
#[derive(Default)]
pub struct Loaded {
    /// The last corrections. They are valid only while the context is unchanged: a rollback can restore any earlier
    /// ones.
    pub last: Option<(Corrections, Option<PrepareContext>)>,
    /// The foreign keys that the session currently hides from the engine.
    pub hidden_keys: Vec<KeyId>,
    /// The last expansion of the triggers, and the visible schema that it is valid for.
    pub expanded: Option<(Weak<Schema>, ExpandedTriggers)>,
}
