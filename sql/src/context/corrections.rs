//! Records how the engine's temporary schema differs from the declared one.

use limbo_core::PrepareContext;

/// A foreign key: its table, and its number there.
pub(crate) type KeyId = (String, usize);

/// How the engine's temporary schema differs from the declared one.
#[derive(Default, PartialEq)]
pub(crate) struct Corrections {
    pub(crate) hidden_keys: Vec<KeyId>,
    pub(crate) defers_keys: bool,
    pub(crate) hidden_triggers: Vec<String>,
    pub(crate) trees: TriggerForm,
    /// The names and texts of our own triggers.
    pub(crate) helpers: Vec<(String, String)>,
    pub(crate) has_stand_ins: bool,
}

/// The form in which the engine gets the client's triggers.
#[derive(Default, Clone, Copy, PartialEq)]
pub(crate) enum TriggerForm {
    #[default]
    Rewritten,
    /// Rewritten, and named as in the schema table. DROP TABLE finds the rows of triggers by their exact names.
    ExactlyNamed,
    /// As written, because ALTER TABLE makes texts from them.
    Written,
    /// As written, but with strings in single quotes. The engine takes each word in double quotes for a column.
    WithStrings,
}

/// What a session knows of the engine's temporary schema.
#[derive(Default)]
pub(crate) struct Loaded {
    /// The last corrections. They hold while the context does: a rollback can bring back any earlier ones.
    pub(crate) last: Option<(Corrections, Option<PrepareContext>)>,
    /// Keys that the session [hides](without_keys) at the moment.
    pub(crate) hidden_keys: Vec<KeyId>,
}
