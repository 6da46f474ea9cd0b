//! The ways in which a session can run a statement.

/// In order of preference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// Its shape takes its place, and gets a route of its own.
    Shape,
    /// In the sandbox of its concurrent transaction, on the thread of a later route. One that cannot run there takes the write lock.
    Concurrent,
    /// All its lists of parameters run in one visit to a worker.
    Batch,
    /// In a group commit.
    Group,
    /// In the transaction's engine, on the current thread.
    Inline,
    /// In the transaction's engine, on a thread that may block. It declines nothing.
    Worker,
}

/// A set of routes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Routes(u8);

impl Routes {
    pub(crate) const NONE: Self = Self(0);

    pub(crate) fn with(self, route: Route) -> Self {
        Self(self.0 | 1 << route as u8)
    }

    pub(crate) fn has(self, route: Route) -> bool {
        self.0 & 1 << route as u8 != 0
    }
}

/// The routes that exist only for speed.
pub(crate) const OPTIONAL: [Route; 5] = [
    Route::Shape,
    Route::Concurrent,
    Route::Batch,
    Route::Group,
    Route::Inline,
];
