//! The options that only SQLite's driver needs, so that its programs compile unchanged.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use sqlx_core::Error;

use super::{FerroliteConnectOptions, Source, url};

const MEMORY: &str = ":memory:";
const FUNCTIONS: &str = "ferrolite_functions";

macro_rules! choices {
    ($($(#[$doc:meta])* $name:ident { $($(#[$default:meta])? $variant:ident),* })*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
        #[allow(missing_docs)]
        pub enum $name {
            $($(#[$default])? $variant),*
        }

        impl FromStr for $name {
            type Err = Error;

            fn from_str(text: &str) -> Result<Self, Error> {
                let mut all = [$((stringify!($variant), Self::$variant)),*].into_iter();
                let found = all.find(|it| it.0.eq_ignore_ascii_case(text));
                let unknown = || format!("{text:?} is no {}", stringify!($name));
                found.map(|it| it.1).ok_or_else(|| Error::Configuration(unknown().into()))
            }
        }
    )*};
}

choices! {
    /// SQLite's journal modes. Ferrolite always uses its replicated log.
    JournalMode { Delete, Truncate, Persist, Memory, #[default] Wal, Off }
    /// SQLite's levels of durability. Ferrolite always waits for a quorum's disks.
    Synchronous { Off, Normal, #[default] Full, Extra }
    /// SQLite's ways to shrink a file. Ferrolite reuses free pages, and VACUUM removes them.
    AutoVacuum { #[default] None, Full, Incremental }
    /// SQLite's locking modes. Ferrolite's databases are always shared.
    LockingMode { #[default] Normal, Exclusive }
}

macro_rules! without_effect {
    ($($name:ident($($argument:ty),*);)*) => {$(
        /// Has no effect.
        #[must_use]
        pub fn $name(self, $(_: $argument),*) -> Self {
            self
        }
    )*};
}

impl FerroliteConnectOptions {
    /// Returns options for a [test database](Self::in_memory), until [`filename`](Self::filename) selects another.
    pub fn new() -> Self {
        Self::with_source(String::new(), Source::Invalid(String::new())).filename(MEMORY)
    }

    /// Selects a database by its URL, for programs that pass their setting here. `:memory:` is a [test database](Self::in_memory).
    /// A connection to any other name fails.
    #[must_use]
    pub fn filename(mut self, filename: impl AsRef<Path>) -> Self {
        self.filename = filename.as_ref().to_owned();
        match url::parse(&self.filename.to_string_lossy()) {
            Ok(parsed) => {
                (self.source, self.database) = (parsed.source, parsed.database);
                self.throwaway = parsed.throwaway;
                self.is_read_only |= parsed.is_read_only;
                self.pragmas.extend(parsed.pragmas);
            }
            Err(reason) => {
                (self.source, self.throwaway) = (Source::Invalid(reason.to_string()), None)
            }
        }
        self
    }

    /// The argument of [`filename`](Self::filename), or an empty path.
    pub fn get_filename(&self) -> &Path {
        &self.filename
    }

    /// Selects a new database that is deleted with the last of these options and their connections. It is in the cluster that
    /// the options name, or else in that of `DATABASE_URL` or `FERROLITE_SERVERS`.
    #[must_use]
    pub fn in_memory(self, is_in_memory: bool) -> Self {
        match self.source {
            _ if !is_in_memory => self,
            Source::Servers(..) => self.thrown_away(),
            _ => self.filename(MEMORY),
        }
    }

    /// Like [`read_only`](Self::read_only), if the argument is true.
    #[must_use]
    pub fn immutable(self, is_immutable: bool) -> Self {
        let is_read_only = self.is_read_only || is_immutable;
        self.read_only(is_read_only)
    }

    /// Accepts a collation, which the node cannot call. A statement that uses it fails.
    #[must_use]
    pub fn collation(
        self,
        name: impl Into<Arc<str>>,
        _: impl Fn(&str, &str) -> Ordering + Send + Sync + 'static,
    ) -> Self {
        let name = format!("collate {}", name.into());
        let digits: String = name.bytes().map(|it| format!("{it:02x}")).collect();
        let declared = self.pragmas.iter().find(|it| it.0 == FUNCTIONS);
        let declared = declared.map_or("remote", |it| it.1.trim_matches('\''));
        let value = format!("'{declared} {digits}:2:2:volatile'");
        self.pragma(FUNCTIONS, value)
    }

    /// Returns `None`, because a connection has no thread.
    pub fn get_thread_stack_size(&self) -> Option<usize> {
        None
    }

    without_effect! {
        analysis_limit(impl Into<Option<u32>>);
        auto_vacuum(AutoVacuum);
        command_buffer_size(usize);
        create_if_missing(bool);
        journal_mode(JournalMode);
        locking_mode(LockingMode);
        optimize_on_close(bool, impl Into<Option<u32>>);
        page_size(u32);
        row_buffer_size(usize);
        serialized(bool);
        shared_cache(bool);
        synchronous(Synchronous);
        thread_name(impl Fn(u64) -> String + Send + Sync + 'static);
        thread_stack_size(usize);
        vfs(impl Into<Cow<'static, str>>);
        with_regexp();
    }
}

impl Default for FerroliteConnectOptions {
    fn default() -> Self {
        Self::new()
    }
}
