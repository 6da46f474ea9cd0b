//! The choice of each column's conversion, and the warnings about it.

use crate::error::{Error, Result};
use crate::shell::import::columns::ColumnStats;
use crate::shell::import::options::ImportOptions;
use crate::shell::import::schema::Column;
use crate::shell::import::source::Source;
use crate::shell::import::types::{ColumnType, Conversion};

/// Fails if `--types` selects a column of an existing table that has a declared type. A numeric column accepts a numeric type,
/// which converts its amounts.
pub(super) fn check_types_apply(
    options: &ImportOptions,
    existing: &[Column],
    table: &str,
) -> Result<()> {
    let is_selected = |column: &&Column| {
        let mut pairs = options.types.iter().flat_map(|list| &list.0);
        pairs.any(
            |(name, requested)| match name.eq_ignore_ascii_case(&column.name) {
                true => !(requested.is_numeric() && column.column_type.is_numeric()),
                false => name == "*",
            },
        )
    };
    match existing
        .iter()
        .filter(is_selected)
        .find(|it| !it.is_untyped)
    {
        None => Ok(()),
        Some(Column { name, .. }) => Err(Error::advised(
            format!(
                "--types does not apply, because the table {table} exists and {name} has a type"
            ),
            "omit --types to append to the table, or replace it with --replace",
        )),
    }
}

/// Returns the type that `--types` requests for each column.
pub(super) fn requested_types(
    options: &ImportOptions,
    columns: &[String],
    source: &Source,
) -> Result<Vec<Option<ColumnType>>> {
    let pairs = || options.types.iter().flat_map(|list| &list.0);
    let is_known = |name: &str| {
        name == "*"
            || columns
                .iter()
                .any(|column| column.eq_ignore_ascii_case(name))
    };
    if let Some((name, _)) = pairs().find(|(name, _)| !is_known(name)) {
        return Err(Error::advised(
            format!("--types: {} has no column {name:?}", source.name),
            format!("its columns are {}", columns.join(", ")),
        ));
    }
    let find = |column: &str| {
        pairs()
            .rfind(|(name, _)| name.eq_ignore_ascii_case(column))
            .map(|pair| pair.1)
    };
    Ok(columns
        .iter()
        .map(|column| find(column).or(find("*")))
        .collect())
}

/// Returns the conversion and the warnings for a new column.
pub(super) fn new_conversion(
    name: &str,
    requested: Option<ColumnType>,
    stats: &ColumnStats,
    options: &ImportOptions,
) -> (Conversion, Vec<String>) {
    let column_type = requested.unwrap_or(stats.column_type(options.decimal));
    let warning = match column_type {
        ColumnType::Text | ColumnType::Any => stats
            .note_new(name)
            .or_else(|| stats.note_text_markers(name, options))
            .filter(|_| requested.is_none()),
        _ => stats.note_markers(name),
    };
    let takes_amounts = requested.is_some_and(|it| it.is_numeric());
    let amounts = stats.note_amounts(name).filter(|_| takes_amounts);
    let conversion = Conversion {
        column_type,
        decimal: options.decimal,
        is_new: true,
        takes_amounts,
        empty_is_null: options.null_texts.is_empty(),
    };
    (conversion, warning.into_iter().chain(amounts).collect())
}

/// Returns the conversion and the warnings for an existing column.
pub(super) fn existing_conversion(
    column: &Column,
    stats: &mut ColumnStats,
    options: &ImportOptions,
) -> (Conversion, Vec<String>) {
    let Column {
        name,
        column_type,
        not_null,
        ..
    } = column;
    let conversion = Conversion {
        column_type: *column_type,
        decimal: options
            .decimal
            .filter(|_| stats.are_numbers(options.decimal)),
        is_new: false,
        takes_amounts: false,
        empty_is_null: !not_null && (options.null_texts.is_empty() || column_type.is_numeric()),
    };
    if conversion.empty_is_null {
        stats.ignore_empty();
    }
    let warning = match column_type {
        ColumnType::Boolean => stats.note_boolean(name),
        ColumnType::Any if column.is_untyped => stats.note_untyped(name),
        ColumnType::Text | ColumnType::Blob | ColumnType::Any => {
            stats.note_text_markers(name, options)
        }
        _ if conversion.decimal.is_some() => stats.note_missing(name, "numeric"),
        _ => stats.note_existing(name),
    };
    (conversion, Vec::from_iter(warning))
}
