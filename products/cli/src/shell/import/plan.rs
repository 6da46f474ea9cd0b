//! Import planning: a full scan of the file before anything is written.
//!
//! An error in the last line therefore rejects the file before the first line is inserted, and a new table's column
//! types fit all values.
//!
//! Title and grouping rows are skipped if the header is clearly below them. Automatic decisions are recorded in
//! [`Plan::notes`].

use ferrolite_wire::Value;

use super::columns::ColumnStats;
use super::header_row::{self, ExistingColumn};
use super::options::{ExtraOptions, ImportOptions};
use super::reader::{Reader, SAMPLE_BYTES, Syntax};
use super::records::Records;
pub use super::rows::Rows;
use super::schema::Column;
use super::separator;
use super::source::Source;
use super::survey::Survey;
use super::types::{ColumnType, Conversion};
use crate::error::{Error, Result};
use crate::sql::literal;
use crate::transfer::file_type::shell_word;

/// The maximum number of generated column names that a note lists.
pub const MAX_NOTES: usize = 5;

/// The plan for importing a file into a table.
#[derive(Debug)]
pub struct Plan {
    /// The CREATE TABLE statement, if the table is new.
    pub create: Option<String>,
    /// The target columns, in the file's order.
    pub columns: Vec<String>,
    /// The number of rows.
    pub rows: u64,
    /// The number of rows with fewer fields than there are columns.
    pub short_rows: u64,
    /// Notes for the user.
    pub notes: Vec<String>,
    pub(super) syntax: Syntax,
    /// The [position](Reader) of the first row.
    first_position: u64,
    pub(super) null_text: Option<String>,
    pub(super) keep_empty_rows: bool,
    /// The conversion for each column.
    pub(super) conversions: Vec<Conversion>,
}

/// A row of the table.
#[derive(Debug, Clone, PartialEq)]
pub struct Row {
    /// The row's line in the file.
    pub line: u64,
    /// A value for each of the columns.
    pub values: Vec<Value>,
}

/// Plans the import of a file into a table with the columns `existing`, or into a new table if there are none. Stops
/// early when `is_awaited` returns false.
///
/// # Errors
/// Fails if the file is invalid. The error gives the line and, if possible, an option that may help.
pub fn make(
    source: &Source,
    options: &ImportOptions,
    existing: &[ExistingColumn],
    is_awaited: &dyn Fn() -> bool,
) -> Result<Plan> {
    let existing: Vec<Column> = existing.iter().map(Column::from).collect();
    Plan::new(
        source,
        options,
        &ExtraOptions::default(),
        &existing,
        is_awaited,
    )
}

impl Plan {
    /// Like [`make`], with all options and the declared types of the columns.
    pub(super) fn new(
        source: &Source,
        options: &ImportOptions,
        extra: &ExtraOptions,
        existing: &[Column],
        is_awaited: &dyn Fn() -> bool,
    ) -> Result<Self> {
        if !existing.is_empty() && !extra.types.is_empty() {
            return Err(Error::Input {
                message: format!(
                    "--types does not apply, because the table {} exists",
                    options.table
                ),
                advice: Some(
                    "omit --types to append to the table, or replace it with --replace".to_owned(),
                ),
            });
        }
        let names: Vec<ExistingColumn> = existing.iter().map(ExistingColumn::from).collect();
        let (mut plan, unnamed) = Self::detect(source, options, &names)?;
        plan.keep_empty_rows |= extra.keep_empty_rows;
        let null_text = options.null_text.as_deref();
        let mut survey = Survey::of(
            plan.rows(source)?,
            source,
            plan.columns.len(),
            null_text,
            is_awaited,
        )?;
        (plan.rows, plan.short_rows) = (survey.rows, survey.short_rows);
        plan.notes.append(&mut survey.notes);
        if let Some(keys) = &survey.keys {
            if keys.is_empty() && (existing.is_empty() || plan.rows > 0) {
                return Err(Error::input(format!("{} has no columns", source.name)));
            }
            plan.columns = header_row::key_columns(keys, options, source, &names, &mut plan.notes)?;
            let nested = keys
                .iter()
                .zip(&survey.columns)
                .find(|(_, stats)| stats.has_nested_rows());
            if let (1, Some((key, _))) = (plan.rows, nested) {
                plan.notes.push(format!(
                    "warning: the file is imported as a single row; to import the elements of {:?}, use --array {}",
                    key.name,
                    shell_word(&key.name)
                ));
            } else if plan.rows == 1 && survey.columns.iter().all(ColumnStats::has_object) {
                plan.notes.push(
                    "warning: the file is imported as a single row of JSON objects; in pandas, write it with orient=\"records\"".to_owned(),
                );
            }
        }

        let has_commas = plan.syntax.separator() == Some(b';')
            || survey.columns.iter().any(ColumnStats::have_commas);
        let requested = requested_types(extra, &plan.columns, source)?;
        for ((name, stats), requested) in
            plan.columns.iter().zip(&mut survey.columns).zip(requested)
        {
            stats.set_context(name, has_commas);
            let (conversion, mut warnings) =
                match existing.iter().find(|column| column.name == *name) {
                    Some(column) => existing_conversion(column, stats, options),
                    None => new_conversion(name, requested, stats, options),
                };
            if conversion.column_type.is_numeric() {
                if let Some(line) = unnamed.filter(|line| stats.begin_with_name(*line)) {
                    return Err(Error::Input {
                        message: format!(
                            "{} line {line}: this looks like a header row, but {} has different column names, and \
                             {name} is numeric",
                            source.name, options.table
                        ),
                        advice: Some(header_row::order_advice(line)),
                    });
                }
                let doubt = stats
                    .doubt(name)
                    .filter(|_| has_commas && options.decimal.is_none());
                warnings.extend(
                    doubt
                        .into_iter()
                        .chain(stats.note_rounding(name, conversion.decimal)),
                );
            }
            plan.notes
                .extend(warnings.iter().map(|text| format!("warning: {text}")));
            plan.conversions.push(conversion);
        }
        if existing.is_empty() {
            let definitions = plan.describe(|name, column_type| match column_type {
                ColumnType::Any => literal::identifier(name),
                _ => format!("{} {}", literal::identifier(name), column_type.name()),
            });
            plan.create = Some(format!(
                "CREATE TABLE {} ({definitions})",
                literal::identifier(&options.table)
            ));
        }
        Ok(plan)
    }

    /// Detects the syntax and the header row. Also returns the first line if it is only assumed to be data.
    fn detect(
        source: &Source,
        options: &ImportOptions,
        existing: &[ExistingColumn],
    ) -> Result<(Self, Option<u64>)> {
        let start = source.start(SAMPLE_BYTES)?;
        let mut notes = source.notes.clone();
        let width = (!existing.is_empty()).then_some(existing.len());
        let syntax = Syntax::detect(source, &start, options, width, &mut notes)?;
        // Excel and PowerShell may write a line of metadata first.
        let has_preamble = separator::said(&start).is_some() || start.starts_with(b"#TYPE ");
        let skipped = options.skip_lines.unwrap_or(has_preamble.into());
        let mut first_position = skipped.saturating_add(1);
        let sample = match &syntax {
            Syntax::Delimited(format) => {
                let mut records = Records::new(start.as_slice(), *format, &source.name);
                records.skip_to(first_position)?;
                Some(header_row::sample(
                    &mut records,
                    start.len() as u64 >= SAMPLE_BYTES,
                )?)
            }
            Syntax::Json(_) => {
                header_row::sample_rows(Reader::new(source, &syntax, first_position)?)?
            }
        };
        let (mut columns, mut unnamed) = (Vec::new(), None);
        if let Some(sample) = sample {
            let head = match existing {
                [] => header_row::new_head(&sample, options, source)?,
                _ => header_row::existing_head(&sample, options, source, existing)?,
            };
            first_position = first_position.max(head.first_line);
            notes.extend(head.notes);
            (columns, unnamed) = (
                head.columns,
                head.unnamed.filter(|_| options.skip_lines.is_none()),
            );
        }
        let plan = Self {
            create: None,
            columns,
            rows: 0,
            short_rows: 0,
            notes,
            keep_empty_rows: matches!(syntax, Syntax::Json(_)),
            syntax,
            first_position,
            null_text: options.null_text.clone(),
            conversions: Vec::new(),
        };
        Ok((plan, unnamed))
    }

    fn describe(&self, column: impl Fn(&str, ColumnType) -> String) -> String {
        let columns = self.columns.iter().zip(&self.conversions);
        Vec::from_iter(columns.map(|(name, conversion)| column(name, conversion.column_type)))
            .join(", ")
    }

    /// Lists the columns with their types.
    pub(super) fn types(&self) -> String {
        self.describe(|name, column_type| format!("{name} {}", column_type.name()))
    }

    /// Returns a reader of the rows from the beginning.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn rows<'p>(&'p self, source: &'p Source) -> Result<Rows<'p>> {
        let reader = Reader::new(source, &self.syntax, self.first_position)?;
        Ok(Rows::new(self, source, reader))
    }
}

/// Returns the type that `--types` requests for each column.
fn requested_types(
    extra: &ExtraOptions,
    columns: &[String],
    source: &Source,
) -> Result<Vec<Option<ColumnType>>> {
    let pairs = || extra.types.iter().flat_map(|list| &list.0);
    let is_known = |name: &str| {
        name == "*"
            || columns
                .iter()
                .any(|column| column.eq_ignore_ascii_case(name))
    };
    if let Some((name, _)) = pairs().find(|(name, _)| !is_known(name)) {
        return Err(Error::Input {
            message: format!("--types: {} has no column {name:?}", source.name),
            advice: Some(format!("its columns are {}", columns.join(", "))),
        });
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
fn new_conversion(
    name: &str,
    requested: Option<ColumnType>,
    stats: &ColumnStats,
    options: &ImportOptions,
) -> (Conversion, Vec<String>) {
    let column_type = requested.unwrap_or(stats.column_type(options.decimal));
    let warning = match column_type {
        ColumnType::Text | ColumnType::Any => stats.note_new(name).filter(|_| requested.is_none()),
        _ => stats.note_markers(name),
    };
    let conversion = Conversion {
        column_type,
        decimal: options.decimal,
        is_new: true,
        empty_is_null: options.null_text.is_none(),
    };
    (conversion, Vec::from_iter(warning))
}

/// Returns the conversion and the warnings for an existing column.
fn existing_conversion(
    column: &Column,
    stats: &mut ColumnStats,
    options: &ImportOptions,
) -> (Conversion, Vec<String>) {
    let Column {
        name,
        column_type,
        not_null,
    } = column;
    let conversion = Conversion {
        column_type: *column_type,
        decimal: options
            .decimal
            .filter(|_| stats.are_numbers(options.decimal)),
        is_new: false,
        empty_is_null: !not_null && (options.null_text.is_none() || column_type.is_numeric()),
    };
    if conversion.empty_is_null {
        stats.ignore_empty();
    }
    let warning = match column_type {
        ColumnType::Boolean => stats.note_boolean(name),
        ColumnType::Text | ColumnType::Blob | ColumnType::Any => None,
        _ if conversion.decimal.is_some() => stats.note_missing(name, "numeric"),
        _ => stats.note_existing(name),
    };
    (conversion, Vec::from_iter(warning))
}

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::MAX_NOTES as MOST_NOTES;
