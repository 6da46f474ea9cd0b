//! The query macros. They are written out, because a generated macro cannot shadow the one that is imported from sqlx.

/// Like [`sqlx::query!`].
#[macro_export]
macro_rules! query {
    ($sql:expr $(, $($arguments:tt)*)?) => {
        $crate::__expand_query!(source = $sql $(, args = [$($arguments)*])?)
    };
}

/// Like [`sqlx::query_unchecked!`].
#[macro_export]
macro_rules! query_unchecked {
    ($sql:expr $(, $($arguments:tt)*)?) => {
        $crate::__expand_query!(checked = false, source = $sql $(, args = [$($arguments)*])?)
    };
}

/// Like [`sqlx::query_file!`].
#[macro_export]
macro_rules! query_file {
    ($path:literal $(, $($arguments:tt)*)?) => {
        $crate::__expand_query!(source_file = $path $(, args = [$($arguments)*])?)
    };
}

/// Like [`sqlx::query_file_unchecked!`].
#[macro_export]
macro_rules! query_file_unchecked {
    ($path:literal $(, $($arguments:tt)*)?) => {
        $crate::__expand_query!(checked = false, source_file = $path $(, args = [$($arguments)*])?)
    };
}

/// Like [`sqlx::query_as!`].
#[macro_export]
macro_rules! query_as {
    ($record:path, $sql:expr $(, $($arguments:tt)*)?) => {
        $crate::__expand_query!(record = $record, source = $sql $(, args = [$($arguments)*])?)
    };
}

/// Like [`sqlx::query_as_unchecked!`].
#[macro_export]
macro_rules! query_as_unchecked {
    ($record:path, $sql:expr $(, $($arguments:tt)*)?) => {
        $crate::__expand_query!(record = $record, checked = false, source = $sql $(, args = [$($arguments)*])?)
    };
}

/// Like [`sqlx::query_file_as!`].
#[macro_export]
macro_rules! query_file_as {
    ($record:path, $path:literal $(, $($arguments:tt)*)?) => {
        $crate::__expand_query!(record = $record, source_file = $path $(, args = [$($arguments)*])?)
    };
}

/// Like [`sqlx::query_file_as_unchecked!`].
#[macro_export]
macro_rules! query_file_as_unchecked {
    ($record:path, $path:literal $(, $($arguments:tt)*)?) => {
        $crate::__expand_query!(record = $record, checked = false, source_file = $path $(, args = [$($arguments)*])?)
    };
}

/// Like [`sqlx::query_scalar!`].
#[macro_export]
macro_rules! query_scalar {
    ($sql:expr $(, $($arguments:tt)*)?) => {
        $crate::__expand_query!(scalar = _, source = $sql $(, args = [$($arguments)*])?)
    };
}

/// Like [`sqlx::query_scalar_unchecked!`].
#[macro_export]
macro_rules! query_scalar_unchecked {
    ($sql:expr $(, $($arguments:tt)*)?) => {
        $crate::__expand_query!(scalar = _, checked = false, source = $sql $(, args = [$($arguments)*])?)
    };
}

/// Like [`sqlx::query_file_scalar!`].
#[macro_export]
macro_rules! query_file_scalar {
    ($path:literal $(, $($arguments:tt)*)?) => {
        $crate::__expand_query!(scalar = _, source_file = $path $(, args = [$($arguments)*])?)
    };
}

/// Like [`sqlx::query_file_scalar_unchecked!`].
#[macro_export]
macro_rules! query_file_scalar_unchecked {
    ($path:literal $(, $($arguments:tt)*)?) => {
        $crate::__expand_query!(scalar = _, checked = false, source_file = $path $(, args = [$($arguments)*])?)
    };
}
