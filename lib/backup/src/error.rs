//! What can go wrong with a backup, in words for whoever has to mend it.

/// Why something was not put away, or not brought back.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A setting is missing, or says what cannot be.
    #[error("{field}: {why}")]
    Setting {
        /// Which one.
        field: String,
        /// What is wrong with it.
        why: String,
    },
    /// There was no answer, or none that makes sense.
    #[error("{place} cannot be reached: {why}")]
    Unreachable {
        /// The bucket.
        place: String,
        /// What has happened.
        why: String,
    },
    /// The bucket asks for patience.
    #[error("{place} is busy: {why}")]
    Busy {
        /// The bucket.
        place: String,
        /// In its words.
        why: String,
    },
    /// The bucket has no room.
    #[error("{place} is full: {why}")]
    Full {
        /// The bucket.
        place: String,
        /// In its words.
        why: String,
    },
    /// The bucket does not do it: for want of rights, with a wrong key, or because it does not exist.
    #[error("{place} refuses: {why}")]
    Refused {
        /// The bucket.
        place: String,
        /// In its words.
        why: String,
    },
    /// An object is not there.
    #[error("{name} is missing")]
    Missing {
        /// The object.
        name: String,
    },
    /// An object is not what was written.
    #[error("{name} is damaged: {why}")]
    Damaged {
        /// The object.
        name: String,
        /// What is wrong with it.
        why: &'static str,
    },
    /// An object is not encrypted as the key at hand says.
    #[error("{name} is {why}")]
    Locked {
        /// The object.
        name: String,
        /// How it is encrypted.
        why: &'static str,
    },
    /// An object was written by a later version of the program.
    #[error(
        "{name} has format {version}, and this program reads formats up to {known}: use a newer one"
    )]
    Newer {
        /// The object.
        name: String,
        /// Its format.
        version: u32,
        /// The latest that is known.
        known: u32,
    },
    /// What was to be put away is no object.
    #[error("cannot put away {name}: {why}")]
    Unfit {
        /// What it was to be called.
        name: String,
        /// What is wrong with it.
        why: &'static str,
    },
}

impl Error {
    /// Whether the same may work later without anybody changing the settings. A full bucket may be emptied.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::Unreachable { .. } | Self::Busy { .. } | Self::Full { .. }
        )
    }

    /// The object that is missing, damaged, or cannot be read.
    #[must_use]
    pub fn object(&self) -> Option<&str> {
        match self {
            Self::Missing { name }
            | Self::Damaged { name, .. }
            | Self::Locked { name, .. }
            | Self::Newer { name, .. } => Some(name),
            _ => None,
        }
    }

    pub(crate) fn setting(field: impl Into<String>, why: impl Into<String>) -> Self {
        Self::Setting {
            field: field.into(),
            why: why.into(),
        }
    }
}
