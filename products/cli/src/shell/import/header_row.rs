//! Header row detection: finds the column names below any title or grouping rows, and maps them to the table's columns.

use super::numbers;
use super::options::ImportOptions;
use super::plan::MAX_NOTES;
use super::records::{Record, Records};
use super::separator;
use super::source::Source;
use crate::error::{Error, Result};
use crate::render::cell;
use crate::sql::literal;

/// The number of leading records that are searched for the header.
const MAX_LINES_ABOVE: usize = 20;
/// The maximum number of records in the sample.
const MAX_RECORDS: usize = 1_000;

/// A column of an existing table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExistingColumn {
    /// The column's name.
    pub name: String,
    /// Whether the column has a numeric type.
    pub is_for_numbers: bool,
}

/// The columns of a file and the line at which its rows begin.
pub struct HeaderRow {
    /// The target columns, in the file's order.
    pub columns: Vec<String>,
    /// The line after the header.
    pub first_line: u64,
    /// The line of the first row, if the file has no header.
    pub unnamed: Option<u64>,
    /// Notes for the user.
    pub notes: Vec<String>,
}

/// A record of the sample, with the number of the line after it.
pub struct SampleRecord {
    line: u64,
    next_line: u64,
    width: usize,
    fields: Vec<String>,
    /// The number and content of the first field that cannot be a name.
    odd: Option<(usize, Vec<u8>)>,
}

impl SampleRecord {
    /// Returns the fields up to the last non-empty one.
    fn used(&self) -> &[String] {
        self.fields.get(..self.width).unwrap_or_default()
    }

    fn has_gaps(&self) -> bool {
        self.used().iter().any(String::is_empty)
    }

    fn has_numbers(&self) -> bool {
        let is_number = |field: &String| numbers::Kind::of(field) != numbers::Kind::Text;
        self.used().iter().any(is_number)
    }
}

/// Reads the file's first records. A record that extends beyond the sample is left to the full scan.
///
/// # Errors
/// Fails if the first record has unbalanced quotes.
pub fn sample(records: &mut Records<&[u8]>, is_cut: bool) -> Result<Vec<SampleRecord>> {
    let mut sample = Vec::new();
    let mut record = Record::default();
    while sample.len() < MAX_RECORDS {
        match records.read(&mut record) {
            Ok(true) => {}
            Ok(false) => break,
            // The full scan reports errors, unless they affect the header.
            Err(error) if sample.is_empty() && !is_cut => return Err(error),
            Err(_) => break,
        }
        if record.is_blank() {
            continue;
        }
        let mut numbered = (1usize..).zip(record.fields());
        let odd =
            numbered.find(|(_, field)| field.contains(&0) || std::str::from_utf8(field).is_err());
        let text = |field: &[u8]| String::from_utf8_lossy(field).trim().to_owned();
        sample.push(SampleRecord {
            line: record.line,
            next_line: records.line(),
            width: record.width(),
            odd: odd.map(|(column, field)| (column, field.to_vec())),
            fields: record.fields().map(text).collect(),
        });
    }
    if is_cut && sample.len() > 1 && sample.len() < MAX_RECORDS {
        sample.pop();
    }
    Ok(sample)
}

/// Finds the column names for a new table.
///
/// # Errors
/// Fails if the file has no header.
pub fn new_head(
    sample: &[SampleRecord],
    options: &ImportOptions,
    source: &Source,
) -> Result<HeaderRow> {
    let widths: Vec<usize> = sample.iter().map(|record| record.width).collect();
    let usual = separator::most_frequent(&widths);
    let Some(first) = sample.first() else {
        return Err(Error::input(format!("{} has no header row", source.name)));
    };
    // Programs that write a row index leave its column name empty.
    let is_index = |record: &SampleRecord| {
        record.width > 1
            && record.used().iter().position(String::is_empty) == Some(0)
            && record.used().iter().skip(1).all(|name| !name.is_empty())
    };
    let fits = |record: &SampleRecord| record.width >= usual && !record.has_gaps();
    let is_explicit = options.skip_lines.is_some();
    let mut near = sample.iter().take(MAX_LINES_ABOVE);
    let head = match near.find(|record| fits(record)) {
        _ if is_explicit || fits(first) || (first.width >= usual && is_index(first)) => first,
        Some(head) if !head.has_numbers() => head,
        _ => {
            return Err(Error::Input {
                message: format!(
                    "{} line {}: {} of {usual} columns have no name",
                    source.name,
                    first.line,
                    usual.saturating_sub(
                        first.used().iter().filter(|name| !name.is_empty()).count()
                    ),
                ),
                advice: Some(format!(
                    "if the header row is further down, skip the lines above it, for example with --skip {}; to \
                     use this line and name the other columns column2 and so on, use --skip {}",
                    first.line,
                    first.line.saturating_sub(1)
                )),
            });
        }
    };
    if let Some((column, field)) = &head.odd
        && let Some(objection) = source.objection(field, head.line, &column.to_string())
    {
        return Err(objection);
    }
    let mut notes = Vec::new();
    if head.line > first.line {
        notes.push(format!(
            "the header row is line {}, and the lines above it are skipped; use --skip 0 to start at the first line",
            head.line
        ));
    } else if (head.has_numbers() || usual == 1) && sample.len() > 1 {
        let names = head.used().join(", ");
        notes.push(format!(
            "line {} is used as the header row: {}; if it is data, create the table first",
            head.line,
            cell::truncate(names.into(), 60)
        ));
    }
    let count = if is_explicit {
        head.width.max(usual)
    } else {
        head.width
    };
    Ok(HeaderRow {
        columns: column_names(head.used(), count, &mut notes),
        first_line: head.next_line,
        unnamed: None,
        notes,
    })
}

/// Makes the column names unique and non-empty.
fn column_names(given: &[String], count: usize, notes: &mut Vec<String>) -> Vec<String> {
    let mut names: Vec<String> = Vec::with_capacity(count);
    let mut changed = Vec::new();
    for index in 0..count {
        let number = index.saturating_add(1);
        let wanted = match given.get(index) {
            Some(name) if !name.is_empty() => name.clone(),
            _ => format!("column{number}"),
        };
        let is_taken = |name: &str| {
            let lower = name.to_lowercase();
            let later = given
                .iter()
                .skip(number)
                .any(|other| other.to_lowercase() == lower);
            // The first of several duplicates keeps its name.
            names.iter().any(|other| other.to_lowercase() == lower) || (later && name != wanted)
        };
        let mut name = wanted.clone();
        let mut next = 2u32;
        while is_taken(&name) {
            name = format!("{wanted}_{next}");
            next = next.saturating_add(1);
        }
        if given.get(index) != Some(&name) {
            changed.push(name.clone());
        }
        names.push(name);
    }
    if !changed.is_empty() {
        changed.truncate(MAX_NOTES);
        notes.push(format!(
            "columns without a unique name are named {}",
            changed.join(", ")
        ));
    }
    names
}

/// Normalizes a name for comparison, so that `First name` matches `first_name`.
fn plain(name: &str) -> String {
    let kept = name.chars().filter(|c| c.is_alphanumeric());
    let plain: String = kept.flat_map(char::to_lowercase).collect();
    match plain.is_empty() {
        true => name.to_owned(),
        false => plain,
    }
}

/// Returns advice for a line that may be either a header or a data row.
pub fn order_advice(line: u64) -> String {
    format!(
        "use the table's column names in the header row; or skip the line and import values by position with \
         --skip {line}; or, if the line is data, use --skip {}",
        line.saturating_sub(1)
    )
}

/// Determines whether the file has a header that names the existing table's columns.
///
/// # Errors
/// Fails if the header names a column that the table does not have.
pub fn existing_head(
    sample: &[SampleRecord],
    options: &ImportOptions,
    source: &Source,
    existing: &[ExistingColumn],
) -> Result<HeaderRow> {
    let column = |name: &String| {
        let mut names = existing.iter().map(|column| &column.name);
        names.find(|column| plain(column) == plain(name))
    };
    let in_order: Vec<String> = existing.iter().map(|column| column.name.clone()).collect();
    let by_order = HeaderRow {
        columns: in_order.clone(),
        first_line: sample.first().map_or(1, |first| first.line),
        unnamed: sample.first().map(|first| first.line),
        notes: Vec::new(),
    };
    let most = match options.skip_lines {
        Some(_) => 1,
        None => MAX_LINES_ABOVE,
    };
    let widths: Vec<usize> = sample.iter().map(|record| record.width).collect();
    let usual = separator::most_frequent(&widths);
    for record in sample.iter().take(most) {
        let columns: Option<Vec<String>> = record
            .used()
            .iter()
            .map(|name| column(name).cloned())
            .collect();
        let Some(columns) = columns.filter(|_| record.width >= usual) else {
            continue;
        };
        let mut once = columns.clone();
        once.sort_unstable();
        once.dedup();
        if once.len() == columns.len() {
            let how = match columns == in_order {
                true => "is skipped".to_owned(),
                false => format!("maps the values to the columns {}", columns.join(", ")),
            };
            return Ok(HeaderRow {
                notes: vec![format!("line {} is a header row and {how}", record.line)],
                first_line: record.next_line,
                unnamed: None,
                columns,
            });
        }
    }
    let Some(first) = sample.first().filter(|_| options.skip_lines.is_none()) else {
        return Ok(by_order);
    };
    let (known, unknown): (Vec<&String>, Vec<&String>) =
        first.used().iter().partition(|name| column(name).is_some());
    match unknown.first() {
        Some(name) if !known.is_empty() => Err(Error::Input {
            message: format!(
                "{} line {}: {} has no column {name:?}",
                source.name, first.line, options.table
            ),
            advice: Some(match first.width <= existing.len() {
                true => order_advice(first.line),
                false => format!(
                    "add the column with ALTER TABLE {} ADD COLUMN {}, or remove it from the file; if the line is \
                     data, use --skip {}",
                    literal::identifier(&options.table),
                    literal::identifier(name),
                    first.line.saturating_sub(1)
                ),
            }),
        }),
        _ => Ok(by_order),
    }
}

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::ExistingColumn as Existing;
#[doc(hidden)]
pub use self::HeaderRow as Head;
#[doc(hidden)]
pub use self::SampleRecord as Sampled;
