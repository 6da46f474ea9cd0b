//! The kinds of charges.

/// What memory is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    /// Client connections and their open databases.
    Connections,
    /// Requests, as received and as parsed.
    Requests,
    /// Statements that clients keep: their SQL and their compiled programs.
    Prepared,
    /// Statements that are being compiled or run.
    Statements,
    /// Transactions that are being committed or replicated.
    Commits,
    /// Results that wait for their clients.
    Responses,
    /// Engines that are being opened, and those of concurrent transactions.
    Engines,
}

impl Purpose {
    /// All purposes.
    pub const ALL: &[Self] = &[
        Self::Connections,
        Self::Requests,
        Self::Prepared,
        Self::Statements,
        Self::Commits,
        Self::Responses,
        Self::Engines,
    ];

    /// The label of the purpose in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::Requests => "requests",
            Self::Prepared => "prepared",
            Self::Statements => "statements",
            Self::Commits => "commits",
            Self::Responses => "responses",
            Self::Engines => "engines",
        }
    }

    /// The most that all charges of this purpose may take. Idle clients must not be able to hold the whole limit.
    pub(crate) fn share_of(self, limit_bytes: u64) -> u64 {
        match self {
            Self::Connections | Self::Prepared => limit_bytes / 4,
            _ => u64::MAX,
        }
    }
}
