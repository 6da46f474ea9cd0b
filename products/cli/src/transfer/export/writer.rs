//! Writing of rows in the tabular formats, with warnings about the values that a format cannot represent.

use std::collections::BTreeMap;
use std::io::{self, Write};

use ferrolite_wire::Value;

use super::workbook::{self, Workbook};
use crate::render::{Details, Format, Mode, Renderer, formula};
use crate::shell::runner::counted;

const FORMULA: &str = "a spreadsheet would run text as a formula; for spreadsheets, export to .xlsx or use --format spreadsheet";
const BLOB: &str = "blobs are written as hexadecimal text";
const LONG_NUMBER: &str = "numbers that a spreadsheet cannot hold exactly are written as text";

/// A format that holds only column names and rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableFormat {
    Csv,
    SpreadsheetCsv,
    Tsv,
    Json,
    JsonLines,
    Xlsx,
}

impl TableFormat {
    /// Returns the warning that a value needs in this format.
    fn caveat(self, value: &Value) -> Option<&'static str> {
        match (self, value) {
            (Self::Json | Self::JsonLines, _) => None,
            (_, Value::Blob(_)) => Some(BLOB),
            (Self::Csv | Self::Tsv, Value::Text(text)) => {
                formula::is_formula(text).then_some(FORMULA)
            }
            (Self::Xlsx, Value::Integer(_) | Value::Float(_)) => {
                workbook::number(value).is_none().then_some(LONG_NUMBER)
            }
            _ => None,
        }
    }

    /// Returns `None` for a workbook.
    fn renderer(self, columns: &[String]) -> Option<Renderer> {
        let mode = match self {
            Self::Csv => Mode::Sqlite3Csv,
            Self::SpreadsheetCsv => Mode::Spreadsheet,
            Self::Tsv => Mode::Csv,
            Self::Json => Mode::Json,
            Self::JsonLines => Mode::JsonLines,
            Self::Xlsx => return None,
        };
        let format = Format {
            mode,
            headers: true,
            null_value: String::new(),
            terminal_columns: None,
        };
        let details = Details {
            separator: (self == Self::Tsv).then(|| "\t".to_owned()),
            ..Details::default()
        };
        Some(Renderer::with_details(&format, &details, columns))
    }
}

/// Writes one table, or several to a workbook.
pub(crate) struct TableWriter<'o> {
    format: TableFormat,
    out: &'o mut (dyn Write + Send),
    renderer: Option<Renderer>,
    workbook: Option<Workbook>,
    table: String,
    columns: Vec<String>,
    rows: u64,
    /// For each warning, the number of values and the location of the first.
    caveats: BTreeMap<&'static str, (u64, String)>,
}

impl<'o> TableWriter<'o> {
    pub(crate) fn new(format: TableFormat, out: &'o mut (dyn Write + Send)) -> Self {
        Self {
            format,
            out,
            renderer: None,
            workbook: (format == TableFormat::Xlsx).then(Workbook::default),
            table: String::new(),
            columns: Vec::new(),
            rows: 0,
            caveats: BTreeMap::new(),
        }
    }

    /// Starts a table.
    pub(crate) fn begin(&mut self, table: &str, columns: &[String]) -> io::Result<()> {
        (self.table, self.columns, self.rows) = (table.to_owned(), columns.to_vec(), 0);
        let header: Vec<Value> = columns.iter().cloned().map(Value::Text).collect();
        self.inspect(&header);
        self.renderer = self.format.renderer(columns);
        if self.format == TableFormat::SpreadsheetCsv {
            self.out.write_all(crate::render::BYTE_ORDER_MARK)?;
        }
        match &mut self.workbook {
            Some(workbook) => workbook.begin(table, columns),
            None => Ok(()),
        }
    }

    pub(crate) fn row(&mut self, values: &[Value]) -> io::Result<()> {
        self.rows += 1;
        self.inspect(values);
        match (&mut self.renderer, &mut self.workbook) {
            (Some(renderer), _) => renderer.row(self.out, values),
            (None, Some(workbook)) => workbook.row(self.rows, values),
            (None, None) => Err(io::Error::other("a row precedes its table")),
        }
    }

    /// Completes the output, and returns the warnings.
    pub(crate) fn finish(self) -> io::Result<Vec<String>> {
        if let Some(renderer) = self.renderer {
            renderer.finish(self.out)?;
        }
        let saved = self.workbook.map(|workbook| workbook.save(self.out));
        let mut warnings = saved.transpose()?.unwrap_or_default();
        for (caveat, (count, first)) in self.caveats {
            warnings.push(format!(
                "{first} ({} in all): {caveat}",
                counted(count, "value")
            ));
        }
        Ok(warnings)
    }

    fn inspect(&mut self, values: &[Value]) {
        for (value, column) in values.iter().zip(&self.columns) {
            if let Some(caveat) = self.format.caveat(value) {
                let first = || (0, location(&self.table, self.rows, column));
                self.caveats.entry(caveat).or_insert_with(first).0 += 1;
            }
        }
    }
}

/// Describes the position of a value. Row 0 is the header.
pub(super) fn location(table: &str, row: u64, column: &str) -> String {
    match row {
        0 => format!("{table}, name of column {column}"),
        _ => format!("{table}, row {row}, column {column}"),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn written(format: TableFormat, rows: &[[Value; 2]]) -> (String, Vec<String>) {
        let mut out = Vec::new();
        let mut writer = TableWriter::new(format, &mut out);
        writer.begin("t", &["a".into(), "@b".into()]).unwrap();
        rows.iter().for_each(|row| writer.row(row).unwrap());
        let warnings = writer.finish().unwrap();
        (String::from_utf8_lossy(&out).into_owned(), warnings)
    }

    #[test]
    fn text_formats_and_their_warnings() {
        let rows = [
            ["=1".into(), (-2).into()],
            ["".into(), Value::Null],
            ["é".into(), "x;y z".into()],
        ];
        let warning = format!("t, name of column @b (2 values in all): {FORMULA}");
        for (format, expected, warns) in [
            (
                TableFormat::Csv,
                "a,@b\n=1,-2\n\"\",\n\"é\",\"x;y z\"\n",
                true,
            ),
            (TableFormat::Tsv, "a\t@b\n=1\t-2\n\"\"\t\né\tx;y z\n", true),
            (
                TableFormat::SpreadsheetCsv,
                "\u{feff}a,'@b\r\n'=1,-2\r\n\"\",\r\né,\"x;y z\"\r\n",
                false,
            ),
            (
                TableFormat::JsonLines,
                "{\"a\":\"=1\",\"@b\":-2}\n{\"a\":\"\",\"@b\":null}\n{\"a\":\"é\",\"@b\":\"x;y z\"}\n",
                false,
            ),
        ] {
            let warnings = Vec::from_iter(warns.then(|| warning.clone()));
            assert_eq!(written(format, &rows), (expected.to_owned(), warnings));
        }
        assert_eq!(written(TableFormat::JsonLines, &[]).0, "");
    }

    #[test]
    fn a_workbook_reports_changed_values() {
        let rows = [
            [i64::MAX.into(), "".into()],
            [1.into(), Value::Blob(vec![1].into())],
        ];
        let expected = [
            format!("t, row 2, column @b (1 value in all): {BLOB}"),
            format!("t, row 1, column a (1 value in all): {LONG_NUMBER}"),
        ];
        assert_eq!(written(TableFormat::Xlsx, &rows).1, expected);
    }
}
