//! Writing of xlsx workbooks. Cells are numbers or strings, never formulas. Rows are buffered in temporary files.

use std::collections::HashSet;
use std::io::{self, Write};

use ferrolite_wire::Value;
use rust_xlsxwriter::{Format, XlsxError};

use super::writer::location;
use crate::render::{cell, formula, type_markers};
use crate::shell::import::is_missing_marker;

/// The number of rows that fit below a sheet's header.
const MAX_ROWS: u32 = 1_048_575;
/// The maximum length of a sheet's name, in UTF-16 code units.
const MAX_NAME_UNITS: usize = 31;
/// Spreadsheets keep 15 significant digits.
const MAX_INTEGER: u64 = 999_999_999_999_999;
/// An upper bound of a cell's XML, without its text.
const CELL_BYTES: u64 = 100;
/// The length of the longest XML escape for one byte.
const ESCAPE_BYTES: u64 = 7;

/// Returns the value as a number, if a spreadsheet can hold it.
pub(super) fn number(value: &Value) -> Option<f64> {
    match *value {
        Value::Integer(it) => (it.unsigned_abs() <= MAX_INTEGER).then_some(it as f64),
        Value::Float(it) => it.is_finite().then_some(it),
        _ => None,
    }
}

/// Returns the format that a value's cell needs, if any.
fn cell_format(value: &Value, is_in_empty_row: bool) -> Option<Format> {
    let code = match value {
        // With this format, the cell also remains text when a user edits it.
        Value::Text(text) | Value::Iso8601(text) if formula::is_formula(text) => {
            return Some(Format::new().set_quote_prefix());
        }
        Value::Text(text) | Value::Iso8601(text) if text.is_empty() || is_missing_marker(text) => {
            type_markers::STRING_FORMAT
        }
        Value::Null if is_in_empty_row => type_markers::NULL_FORMAT,
        Value::Float(real) if real.fract() == 0.0 && real.abs() < 1e16 => type_markers::REAL_FORMAT,
        Value::Integer(_) | Value::Float(_) | Value::Blob(_) if number(value).is_none() => {
            return Some(
                Format::new()
                    .set_quote_prefix()
                    .set_num_format(type_markers::LITERAL_FORMAT),
            );
        }
        _ => return None,
    };
    Some(Format::new().set_num_format(code))
}

/// A workbook with a sheet for each table. A long table continues on further sheets.
#[derive(Default)]
pub(super) struct Workbook {
    file: rust_xlsxwriter::Workbook,
    /// The names of the sheets, in lower case.
    sheets: HashSet<String>,
    table: String,
    columns: Vec<String>,
    /// The number of rows below the header of the last sheet.
    rows: u32,
    /// An estimate of the uncompressed size.
    bytes: u64,
    warnings: Vec<String>,
}

impl Workbook {
    pub(super) fn begin(&mut self, table: &str, columns: &[String]) -> io::Result<()> {
        (self.table, self.columns) = (table.to_owned(), columns.to_vec());
        let sheet = self.add_sheet().map_err(io_error)?;
        if sheet != table {
            self.warnings.push(format!(
                "{table} is in the sheet \"{sheet}\", because a sheet cannot have its name"
            ));
        }
        Ok(())
    }

    /// Appends the row with this position in its table.
    pub(super) fn row(&mut self, position: u64, values: &[Value]) -> io::Result<()> {
        if self.rows == MAX_ROWS {
            let sheet = self.add_sheet().map_err(io_error)?;
            self.warnings.push(format!(
                "{} continues in the sheet \"{sheet}\", because a sheet holds at most {MAX_ROWS} rows",
                self.table
            ));
        }
        self.rows += 1;
        let last = self.sheets.len().saturating_sub(1);
        let sheet = self.file.worksheet_from_index(last).map_err(io_error)?;
        let is_empty = values.iter().all(|value| *value == Value::Null);
        for ((column, name), value) in (0..).zip(&self.columns).zip(values) {
            self.bytes += CELL_BYTES;
            let written = match (number(value), cell_format(value, is_empty)) {
                (Some(number), None) => sheet.write_number(self.rows, column, number),
                (Some(number), Some(format)) => {
                    sheet.write_number_with_format(self.rows, column, number, &format)
                }
                (None, format) => {
                    let text = cell::text(value, "");
                    self.bytes += ESCAPE_BYTES * text.len() as u64;
                    match format {
                        Some(format) => {
                            sheet.write_string_with_format(self.rows, column, text, &format)
                        }
                        None => sheet.write_string(self.rows, column, text),
                    }
                }
            };
            written.map_err(|error| match error {
                XlsxError::MaxStringLengthExceeded => io::Error::other(format!(
                    "{}: the value exceeds a cell's limit of 32,767 characters; export to CSV or JSON Lines, or \
                     shorten the value with --query",
                    location(&self.table, position, name)
                )),
                other => io_error(other),
            })?;
        }
        Ok(())
    }

    /// Writes the file, and returns the warnings.
    pub(super) fn save(mut self, out: &mut (dyn Write + Send)) -> io::Result<Vec<String>> {
        // Some programs cannot read ZIP64, so it is used only if a sheet may need it.
        self.file.use_zip_large_file(self.bytes > u32::MAX.into());
        self.file.save_to_writer(out).map_err(io_error)?;
        Ok(self.warnings)
    }

    /// Adds a sheet with the header of the current table, and returns its name.
    fn add_sheet(&mut self) -> Result<String, XlsxError> {
        // Excel reserves the name "History".
        let is_free = |name: &String| {
            !name.eq_ignore_ascii_case("history") && self.sheets.insert(name.to_lowercase())
        };
        let mut names = (1..u32::MAX).map(|number| sheet_name(&self.table, number));
        let name = names.find(is_free).unwrap_or_default();
        let sheet = self.file.add_worksheet_with_constant_memory()?;
        sheet.set_name(&name)?.set_freeze_panes(1, 0)?;
        let header = Format::new().set_bold().set_quote_prefix();
        for (column, name) in (0..).zip(&self.columns) {
            sheet.set_column_width(column, cell::columns(name).clamp(12, 40) as f64 + 2.0)?;
            sheet.write_string_with_format(0, column, name, &header)?;
        }
        self.rows = 0;
        Ok(name)
    }
}

/// Returns a valid sheet name for a table. Numbers above 1 are appended.
fn sheet_name(table: &str, number: u32) -> String {
    let suffix = if number > 1 {
        format!(" ({number})")
    } else {
        String::new()
    };
    let mut units = suffix.len();
    let kept = table.chars().take_while(|c| {
        units += c.len_utf16();
        units <= MAX_NAME_UNITS
    });
    let is_forbidden = |c: char| c.is_control() || "*?:[]\\/\u{fffe}\u{ffff}".contains(c);
    let name = kept.collect::<String>().replace(is_forbidden, "_");
    match name.trim_matches('\'') {
        "" => format!("Sheet{suffix}"),
        name => format!("{name}{suffix}"),
    }
}

fn io_error(error: XlsxError) -> io::Error {
    match error {
        XlsxError::IoError(error) => error,
        other => io::Error::other(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use calamine::{Data, Reader, Xlsx};

    use super::*;

    fn with_tables(tables: &[&str]) -> Workbook {
        let mut workbook = Workbook::default();
        for table in tables {
            workbook.begin(table, &["=a".to_owned()]).unwrap();
        }
        workbook
    }

    fn reopened(workbook: Workbook) -> (Xlsx<io::Cursor<Vec<u8>>>, Vec<String>) {
        let mut out = Vec::new();
        let warnings = workbook.save(&mut out).unwrap();
        (Xlsx::new(io::Cursor::new(out)).unwrap(), warnings)
    }

    #[test]
    fn values_are_exact_and_never_formulas() {
        let texts = ["=1+1", "{=A1}", "007", " a\r\n\u{1}_x0041_<&"];
        let mut cases = texts
            .map(|it| (Value::from(it), Data::String(it.into())))
            .to_vec();
        cases.push((i64::MIN.into(), Data::String(i64::MIN.to_string())));
        cases.push((
            999_999_999_999_999_i64.into(),
            Data::Float(999_999_999_999_999.0),
        ));
        cases.push(((0.1 + 0.2).into(), Data::Float(0.1 + 0.2)));
        let mut workbook = with_tables(&["t"]);
        for (row, (value, _)) in (1..).zip(&cases) {
            workbook.row(row, std::slice::from_ref(value)).unwrap();
        }
        let (mut file, _) = reopened(workbook);
        assert!(file.worksheet_formula("t").unwrap().is_empty());
        let cells = file.worksheet_range("t").unwrap();
        for (row, (_, expected)) in (1..).zip(&cases) {
            assert_eq!(cells.get_value((row, 0)), Some(expected));
        }
    }

    #[test]
    fn long_text_is_refused() {
        let mut workbook = with_tables(&["t"]);
        workbook.row(1, &["x".repeat(32_767).into()]).unwrap();
        let error = workbook.row(2, &["x".repeat(32_768).into()]).unwrap_err();
        assert!(
            error.to_string().starts_with("t, row 2, column =a: "),
            "{error}"
        );
    }

    #[test]
    fn sheets_get_valid_names_and_long_tables_continue() {
        let mut workbook = with_tables(&["a/b", "A:B", "'", "history", &"😀".repeat(20), "t"]);
        workbook.rows = MAX_ROWS - 1;
        workbook.row(1, &[1.into()]).unwrap();
        workbook.row(2, &[2.into()]).unwrap();
        let (mut file, warnings) = reopened(workbook);
        let expected = [
            "a_b",
            "A_B (2)",
            "Sheet",
            "history (2)",
            &"😀".repeat(15),
            "t",
            "t (2)",
        ];
        assert_eq!(file.sheet_names(), expected);
        assert_eq!(warnings.len(), 6);
        let cells = file.worksheet_range("t (2)").unwrap();
        assert_eq!(cells.get_value((1, 0)), Some(&Data::Float(2.0)));
    }
}
