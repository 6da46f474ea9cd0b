//! Import planning: a full scan of the file before anything is written.
//!
//! An error in the last line therefore rejects the file before the first line is inserted, and a new table's column
//! types fit all values.
//!
//! Title and grouping rows are skipped if the header is clearly below them. Automatic decisions are recorded in
//! [`Plan::notes`].

use std::io::BufRead;

use ferrolite_wire::Value;

use super::columns::ColumnStats;
use super::header_row::{self, ExistingColumn};
use super::numbers::localized;
use super::options::ImportOptions;
use super::records::{Format, Record, Records};
use super::separator;
use super::source::Source;
use crate::error::{Error, Result};
use crate::shell::runner::counted;
use crate::sql::literal;

/// The size of the sample in which the separator and the header are detected.
const SAMPLE_BYTES: u64 = 256 << 10;
/// The maximum number of columns mentioned in notes.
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
    format: Format,
    first_line: u64,
    null_text: Option<String>,
    /// The conversion for each column.
    treatments: Vec<Treatment>,
}

/// The conversion applied to a column's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Treatment {
    /// Values are stored unchanged.
    Keep,
    /// A numeric column of a new table. Empty values become NULL.
    Number,
    /// Numbers with this decimal separator.
    Localized(u8),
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
    let start = source.start(SAMPLE_BYTES)?;
    let is_cut = u64::try_from(start.len()).unwrap_or(u64::MAX) >= SAMPLE_BYTES;
    let said = separator::said(&start);
    let first_line = match options.skip_lines {
        Some(lines) => lines.saturating_add(1),
        None if said.is_some() => 2,
        None => 1,
    };
    let mut notes = Vec::new();
    let separator = match options.separator.or(said) {
        Some(separator) => separator,
        None => {
            let name = source.name.to_ascii_lowercase();
            let tabs = name.ends_with(".tsv") || name.ends_with(".tab");
            let columns = (!existing.is_empty()).then_some(existing.len());
            let found = separator::find(&start, is_cut, !options.no_quotes, columns, tabs);
            separator::choose(found, &start, &source.name, tabs, &mut notes)?
        }
    };
    let format = Format {
        separator,
        quotes: !options.no_quotes,
        keep_blanks: options.keep_blanks,
    };

    let mut records = Records::new(start.as_slice(), format, &source.name);
    records.skip_to(first_line)?;
    let sample = header_row::sample(&mut records, is_cut)?;
    let head = match existing {
        [] => header_row::new_head(&sample, options, source)?,
        _ => header_row::existing_head(&sample, options, source, existing)?,
    };
    let mut plan = Plan {
        create: None,
        treatments: vec![Treatment::Keep; head.columns.len()],
        columns: head.columns,
        rows: 0,
        short_rows: 0,
        notes,
        format,
        first_line: if sample.is_empty() {
            first_line
        } else {
            head.first_line
        },
        null_text: options.null_text.clone(),
    };
    plan.notes.extend(head.notes);
    let values = plan.survey(source, is_awaited)?;

    let is_new = existing.is_empty();
    if let Some(row) = head.unnamed.filter(|_| options.skip_lines.is_none()) {
        let mut columns = plan.columns.iter().zip(&values);
        let named = columns
            .find(|(name, values)| is_for_numbers(existing, name) && values.begin_with_name(row));
        if let Some((name, _)) = named {
            return Err(Error::Input {
                message: format!(
                    "{} line {row}: this looks like a header row, but {} has different column names, and {name} is \
                     numeric",
                    source.name, options.table
                ),
                advice: Some(header_row::order_advice(row)),
            });
        }
    }
    let treatments = plan.treatments.iter_mut().zip(&plan.columns);
    for ((treatment, name), values) in treatments.zip(&values) {
        // Values for an existing text column are stored unchanged.
        let may_be_numbers = is_new || is_for_numbers(existing, name);
        *treatment = match options.decimal {
            Some(decimal) if may_be_numbers && values.are_numbers(Some(decimal)) => {
                Treatment::Localized(decimal)
            }
            _ if is_new && values.are_numbers(None) => Treatment::Number,
            _ => Treatment::Keep,
        };
    }
    if is_new {
        plan.create = Some(create(
            &options.table,
            &plan.columns,
            &values,
            options.decimal,
        ));
    }
    plan.notes
        .extend(remarks(&plan, &values, existing, options));
    Ok(plan)
}

fn is_for_numbers(existing: &[ExistingColumn], name: &str) -> bool {
    let mut columns = existing.iter();
    columns.any(|column| column.name == name && column.is_for_numbers)
}

/// Returns notes about the values of some columns.
fn remarks(
    plan: &Plan,
    values: &[ColumnStats],
    existing: &[ExistingColumn],
    options: &ImportOptions,
) -> Vec<String> {
    let has_commas = plan.format.separator == b';' || values.iter().any(ColumnStats::have_commas);
    let remark = |(name, values): (&String, &ColumnStats)| {
        if !existing.is_empty() && !is_for_numbers(existing, name) {
            return None;
        }
        if values.are_numbers(options.decimal) {
            let in_doubt = options.decimal.is_none() && has_commas;
            let doubt = in_doubt.then(|| values.doubt(name)).flatten();
            // A new column stores NULL for empty values, so it needs no note.
            return doubt.or_else(|| values.note_existing(name).filter(|_| !existing.is_empty()));
        }
        match existing {
            [] => values.note_new(name),
            _ if has_commas => values.note_existing(name).or_else(|| values.doubt(name)),
            _ => values.note_existing(name),
        }
    };
    let named = plan.columns.iter().zip(values);
    named.filter_map(remark).take(MAX_NOTES).collect()
}

impl Plan {
    /// Returns a reader of the rows from the beginning.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn rows<'p>(&'p self, source: &'p Source) -> Result<Rows<'p>> {
        let mut records = Records::new(source.text()?, self.format, &source.name);
        records.skip_to(self.first_line)?;
        Ok(Rows {
            plan: self,
            source,
            records,
            record: Record::default(),
        })
    }

    /// Scans and counts all rows, and collects statistics for each column.
    fn survey(
        &mut self,
        source: &Source,
        is_awaited: &dyn Fn() -> bool,
    ) -> Result<Vec<ColumnStats>> {
        let mut values = vec![ColumnStats::default(); self.columns.len()];
        let (mut count, mut short) = (0u64, 0u64);
        let mut first_short = None;
        let mut first_trimmed = None;
        let (mut last_line, mut last_may_be_sums) = (0, false);
        let mut rows = self.rows(source)?;
        while let Some(record) = rows.next_record()? {
            if count.is_multiple_of(1024) && !is_awaited() {
                return Err(Error::Interrupted);
            }
            count = count.saturating_add(1);
            if record.count() < self.columns.len() {
                short = short.saturating_add(1);
                first_short.get_or_insert((record.line, record.count()));
            }
            if record.trimmed {
                first_trimmed.get_or_insert(record.line);
            }
            last_line = record.line;
            // A totals row begins with a label or an empty field.
            let is_number = |field: &[u8]| field.first().is_some_and(u8::is_ascii_digit);
            last_may_be_sums = record.fields().any(<[u8]>::is_empty)
                && !record.fields().next().is_some_and(is_number);
            for (values, field) in values.iter_mut().zip(record.fields()) {
                // `next_record` has validated the UTF-8.
                match std::str::from_utf8(field) {
                    Ok(text) if self.null_text.as_deref() == Some(text) => {}
                    Ok("") => values.add_empty(record.line),
                    Ok(text) => values.add(text, record.line),
                    Err(_) => {}
                }
            }
        }
        if let Some((line, fields)) = first_short {
            let fields = counted(u64::try_from(fields).unwrap_or(u64::MAX), "field");
            let columns = self.columns.len();
            self.notes
                .push(format!("line {line} has {fields} for {columns} columns"));
        }
        if let Some(line) = first_trimmed {
            self.notes.push(format!(
                "spaces around values are trimmed, first in line {line}; use --keep-blanks to keep them"
            ));
        }
        let sums: Vec<bool> = values
            .iter()
            .filter_map(|column| column.ends_with_sum(last_line))
            .collect();
        if count > 2 && last_may_be_sums && !sums.is_empty() && sums.iter().all(|is_sum| *is_sum) {
            self.notes.push(format!(
                "line {last_line}, the last row, looks like a totals row and is imported as data"
            ));
        }
        (self.rows, self.short_rows) = (count, short);
        Ok(values)
    }

    fn value(&self, column: usize, text: &str) -> Value {
        if self.null_text.as_deref() == Some(text) {
            return Value::Null;
        }
        let is_new = self.create.is_some();
        match self.treatments.get(column) {
            Some(Treatment::Number | Treatment::Localized(_)) if text.is_empty() && is_new => {
                Value::Null
            }
            Some(Treatment::Localized(decimal)) => match localized(text, *decimal) {
                Some(number) => number.into(),
                None => text.into(),
            },
            _ => text.into(),
        }
    }
}

/// A reader of a file's rows according to its plan.
pub struct Rows<'p> {
    plan: &'p Plan,
    source: &'p Source,
    records: Records<Box<dyn BufRead + Send>>,
    record: Record,
}

impl Rows<'_> {
    /// Returns the next row, or `None` at the end.
    ///
    /// # Errors
    /// Fails if the file cannot be read or a line is invalid.
    pub fn next_row(&mut self) -> Result<Option<Row>> {
        let plan = self.plan;
        let Some(record) = self.next_record()? else {
            return Ok(None);
        };
        let fields = record.fields().take(plan.columns.len()).enumerate();
        let mut values: Vec<Value> = fields
            .map(|(column, field)| plan.value(column, &String::from_utf8_lossy(field)))
            .collect();
        values.resize(plan.columns.len(), Value::Null);
        let line = record.line;
        Ok(Some(Row { line, values }))
    }

    /// Returns the next non-blank record, after checking its width and encoding.
    fn next_record(&mut self) -> Result<Option<&Record>> {
        loop {
            if !self.records.read(&mut self.record)? {
                return Ok(None);
            }
            if !self.record.is_blank() {
                break;
            }
        }
        let (record, columns) = (&self.record, &self.plan.columns);
        if record.width() > columns.len() {
            let number = |n: usize| u64::try_from(n).unwrap_or(u64::MAX);
            return Err(Error::Input {
                message: format!(
                    "{} line {}: {} for {}",
                    self.source.name,
                    record.line,
                    counted(number(record.width()), "value"),
                    counted(number(columns.len()), "column"),
                ),
                advice: Some(format!(
                    "quote values that contain the separator; if fields are not separated by {}, use --separator",
                    separator::name(self.plan.format.separator)
                )),
            });
        }
        for (field, column) in record.fields().zip(columns) {
            if let Some(objection) = self.source.objection(field, record.line, column) {
                return Err(objection);
            }
        }
        Ok(Some(&self.record))
    }
}

fn create(table: &str, columns: &[String], values: &[ColumnStats], decimal: Option<u8>) -> String {
    let definitions: Vec<String> = columns
        .iter()
        .zip(values)
        .map(|(name, values)| {
            format!(
                "{} {}",
                literal::identifier(name),
                values.declared_type(decimal)
            )
        })
        .collect();
    format!(
        "CREATE TABLE {} ({})",
        literal::identifier(table),
        definitions.join(", ")
    )
}

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::MAX_NOTES as MOST_NOTES;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;
    use proptest::prelude::*;

    /// Returns the plan for a file, and its rows as strings.
    fn planned(text: &str, options: &str, existing: &[&str]) -> Result<(Plan, Vec<String>)> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("f.csv");
        std::fs::write(&path, text).unwrap();
        let words = format!("{options} {} t", path.display());
        let words: Vec<String> = words.split_whitespace().map(str::to_owned).collect();
        let options = super::super::options::parse(&words).unwrap();
        let mut source = Source::open(&options)?;
        source.name = "f.csv".to_owned();
        let column = |&name: &&str| ExistingColumn {
            name: name.to_owned(),
            is_for_numbers: name == "b",
        };
        let existing: Vec<ExistingColumn> = existing.iter().map(column).collect();
        let plan = make(&source, &options, &existing, &|| true)?;
        let mut all = Vec::new();
        let mut rows = plan.rows(&source)?;
        while let Some(row) = rows.next_row()? {
            let values = row.values.iter().map(|value| match value {
                Value::Text(text) => format!("{text:?}"),
                other => {
                    assert_eq!(*other, Value::Null);
                    "-".to_owned()
                }
            });
            all.push(values.collect::<Vec<_>>().join(" "));
        }
        drop(rows);
        assert_eq!(plan.rows, u64::try_from(all.len()).unwrap());
        Ok((plan, all))
    }

    const ROWS: [&str; 2] = [r#""1" "Ana" "12.5""#, r#""2" "B, C" -"#];
    const CREATE: &str = r#"CREATE TABLE "t" ("id" INTEGER, "name" TEXT, "score" REAL)"#;

    /// Different spellings of the same data produce the same table, and automatic decisions are reported.
    #[test]
    fn one_table_has_many_forms() {
        for (text, options, note) in [
            ("id,name,score\n1,Ana,12.5\n2,\"B, C\",\n", "", ""),
            (
                "id;name;score\r\n1;Ana;12.5\r\n2;B, C;\r\n",
                "",
                "semicolons",
            ),
            ("id\tname\tscore\n1\tAna\t12.5\n2\tB, C\t\n", "", "tabs"),
            (
                "id;name;score\n1;Ana;12,5\n2;B, C;\n",
                "--decimal ,",
                "semicolons",
            ),
            ("sep=;\nid;name;score\n1;Ana;12.5\n2;B, C;\n", "", ""),
            ("sep=,\nid,name,score\n1,Ana,12.5\n2,\"B, C\",\n", "", ""),
            (
                "id, name, score\n1, Ana, 12.5\n2, \"B, C\", \n",
                "",
                "spaces around values",
            ),
            ("id ,name ,score \n1,Ana,12.5\n2,\"B, C\",\n", "", ""),
            ("id,name,score,\n1,Ana,12.5,\n2,\"B, C\",,\n", "", ""),
            (
                "id,name,score\n\n1,Ana,12.5\n  \n2,\"B, C\",\n,,\n,,\n",
                "",
                "",
            ),
            (
                "Report 2024,,\n,,\nid,name,score\n1,Ana,12.5\n2,\"B, C\",\n",
                "",
                "line 3",
            ),
            (
                "# Exported today\nid,name,score\n1,Ana,12.5\n2,\"B, C\",\n",
                "",
                "line 2",
            ),
            (
                "Person,,Values\nid,name,score\n1,Ana,12.5\n2,\"B, C\",\n",
                "",
                "line 2",
            ),
            (
                "old,names,here\nid,name,score\n1,Ana,12.5\n2,\"B, C\",\n",
                "--skip 1",
                "",
            ),
            (
                "id,name,score\n1,Ana,12.5\n2,\"B, C\",NA\n",
                "--null NA",
                "",
            ),
            (
                "id,name,score\n1,Ana,12.5\n2,\"B, C\"\n",
                "",
                "line 3 has 2 fields for 3 columns",
            ),
        ] {
            let (plan, rows) = planned(text, options, &[]).unwrap();
            assert_eq!(rows, ROWS, "{text}");
            assert_eq!(plan.create.as_deref(), Some(CREATE), "{text}");
            let notes = plan.notes.join("\n");
            assert!(
                notes.contains(note) && notes.is_empty() == note.is_empty(),
                "{text}: {notes}"
            );
        }
    }

    /// Missing and duplicate names are replaced, and files with one column or one line are accepted.
    #[test]
    fn columns_get_names() {
        for (text, options, expected) in [
            (",name\n0,Ana\n", "", r#""column1" INTEGER, "name" TEXT"#),
            (
                "a,A,a_2\n1,2,3\n",
                "",
                r#""a" INTEGER, "A_3" INTEGER, "a_2" INTEGER"#,
            ),
            (
                "a,,\n1,2,3\n",
                "--skip 0",
                r#""a" INTEGER, "column2" INTEGER, "column3" INTEGER"#,
            ),
            ("word\n\"\"\nx y\n", "", r#""word" TEXT"#),
            ("a,b\n", "", r#""a" TEXT, "b" TEXT"#),
            ("name\nAna\nBob\nMuster, Erika\n", "", r#""name" TEXT"#),
            (
                "land,2023,2024\nFR,1,2\n",
                "",
                r#""land" TEXT, "2023" INTEGER, "2024" INTEGER"#,
            ),
        ] {
            let create = planned(text, options, &[]).unwrap().0.create.unwrap();
            assert_eq!(create, format!("CREATE TABLE \"t\" ({expected})"), "{text}");
        }
    }

    /// A header maps values to columns and is not imported as a row. Without a header, values are assigned in order.
    #[test]
    fn a_header_finds_its_table() {
        for (text, options, columns, rows) in [
            ("a,b\n1,2\n", "", "a b", [r#""1" "2""#].as_slice()),
            ("B,A\n1,2\n", "", "b a", &[r#""1" "2""#]),
            ("b\n1\n", "", "b", &[r#""1""#]),
            ("Report,\na,b\n1,2\n", "", "a b", &[r#""1" "2""#]),
            (
                "01,2\n,\n1.10,\n",
                "",
                "a b",
                &[r#""01" "2""#, r#""1.10" """#],
            ),
            ("x\n1,2\n", "", "a b", &[r#""x" -"#, r#""1" "2""#]),
            ("1,5;2,5\n", "--decimal ,", "a b", &[r#""1,5" "2.5""#]),
            ("x,y\n1,2\n", "--skip 1", "a b", &[r#""1" "2""#]),
        ] {
            let (plan, all) = planned(text, options, &["a", "b"]).unwrap();
            assert_eq!(
                (plan.columns.join(" ").as_str(), all.as_slice()),
                (
                    columns,
                    &rows.iter().map(|&row| row.to_owned()).collect::<Vec<_>>()[..]
                ),
                "{text}"
            );
            assert_eq!(plan.create, None);
        }
    }

    /// A totals row gets a note, and data is not mistaken for totals.
    #[test]
    fn totals_are_noticed() {
        for (text, expected) in [
            ("a,b,c\nx,1,2.5\ny,2,3.25\nTotal,,5.75\n", true),
            ("a,b,c\nx,1,2.5\ny,2,3.25\nz,,5.5\n", false),
            ("a\n1\n2\n3\n", false),
            ("a,b\n1,\n2,x\n3,\n", false),
            ("a,b\nx,1\ny,\nz,\n", false),
        ] {
            let notes = planned(text, "", &[]).unwrap().0.notes.join("\n");
            assert_eq!(notes.contains("totals row"), expected, "{text}: {notes}");
        }
    }

    /// An invalid file is rejected with its line number and a remedy.
    #[test]
    fn what_does_not_fit_is_explained() {
        let existing = ["a", "b", "c"];
        for (text, options, existing, message, advice) in [
            (
                "a,b\n1,2\n1,2,3\n",
                "",
                [].as_slice(),
                "f.csv line 3: 3 values for 2 columns",
                "commas",
            ),
            (
                "a,b\n1,\"2\n",
                "",
                &[],
                "f.csv line 2: field 2 has an unterminated quote",
                "--no-quotes",
            ),
            (
                "a,b\n1,2\0\n",
                "",
                &[],
                "f.csv line 2, column b: the value contains a NUL",
                "tr -d",
            ),
            (
                "a,b;c,d\ne,f;g,h\n",
                "",
                &[],
                "commas or semicolons",
                "--separator ';'",
            ),
            (
                "a,,\n1,2,3\n4,5,6\n",
                "",
                &[],
                "f.csv line 1: 2 of 3 columns have no name",
                "--skip 0",
            ),
            (
                "x,name\n5,1\n6,2\n",
                "",
                &["a", "b"],
                "line 1: this looks like a header row",
                "--skip 1",
            ),
            (
                "a,name\n5,1\n",
                "",
                &["a", "b"],
                "t has no column \"name\"",
                "by position with --skip 1",
            ),
            ("\n\n", "", &[], "no header row", ""),
            (
                "a,b,c,d\n1,2,3,4\n",
                "",
                &existing,
                "f.csv line 1: t has no column \"d\"",
                "ADD COLUMN \"d\"",
            ),
        ] {
            let error = planned(text, options, existing).unwrap_err();
            assert!(error.to_string().contains(message), "{text}: {error}");
            assert!(
                error.advice().unwrap_or_default().contains(advice),
                "{text}: {error:?}"
            );
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(100))]
        /// No file causes a panic, and the rows that are read match the plan.
        #[test]
        fn any_file_is_judged(pieces in proptest::collection::vec(prop_oneof![
            proptest::sample::select(vec![",", ";", "\t", "|", "\n", "\r\n", "\n", "\"", " ", "a", "b", "1", "0.5", "1,5", "sep=", "\0", "é"])
                .prop_map(|piece| piece.as_bytes().to_vec()),
            any::<u8>().prop_map(|byte| vec![byte]),
        ], 0..40), exists in any::<bool>()) {
            let mut file = tempfile::NamedTempFile::new().unwrap();
            std::io::Write::write_all(&mut file, &pieces.concat()).unwrap();
            let options = ImportOptions {
                file: file.path().display().to_string(),
                ..ImportOptions::default()
            };
            let column = |name: &str| ExistingColumn { name: name.to_owned(), is_for_numbers: name == "b" };
            let existing = if exists { vec![column("a"), column("b")] } else { Vec::new() };
            let planned = Source::open(&options)
                .and_then(|source| Ok((make(&source, &options, &existing, &|| true)?, source)));
            if let Ok((plan, source)) = planned {
                let mut rows = plan.rows(&source).unwrap();
                let mut count = 0;
                while let Some(row) = rows.next_row().unwrap() {
                    prop_assert_eq!(row.values.len(), plan.columns.len());
                    count += 1;
                }
                prop_assert_eq!(count, plan.rows);
                prop_assert_eq!(plan.create.is_none(), exists);
            }
        }
    }
}
