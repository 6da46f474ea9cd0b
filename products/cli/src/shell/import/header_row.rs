//! Header row detection: finds the column names below any title or grouping rows, and maps them to the table's columns.

use std::collections::BTreeSet;

use super::fields::FieldType;
use super::first_row::{self, Verdict};
use super::json::Key;
use super::numbers;
use super::options::ImportOptions;
use super::plan::MAX_NOTES;
use super::reader::{Reader, SAMPLE_BYTES};
use super::records::{MAX_COLUMNS, Record, Records, too_many_columns};
use super::region::form::{self, Fit, Form, Sums};
use super::separator;
use super::source::{Content, Source};
use crate::error::{Error, Result};
use crate::render::cell;
use crate::sql::literal;

/// The number of leading records that are searched for the header, besides those that are too short for it.
const MAX_LINES_ABOVE: usize = 20;
/// The maximum number of records in the sample.
const MAX_RECORDS: usize = 1_000;
/// The name of the column for R's row names.
const ROW_NAME: &str = "row_name";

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

impl HeaderRow {
    fn new(columns: Vec<String>, first_line: u64, notes: Vec<String>) -> Self {
        Self {
            columns,
            first_line,
            unnamed: None,
            notes,
        }
    }

    /// Returns the header row, if there is one, and the records below it.
    pub(super) fn split<'s>(
        &self,
        sample: &'s [SampleRecord],
    ) -> (Option<&'s SampleRecord>, &'s [SampleRecord]) {
        let (above, rows) =
            sample.split_at(sample.partition_point(|it| it.position < self.first_line));
        let header = above.last();
        (
            header.filter(|it| it.next_position == self.first_line),
            rows,
        )
    }

    /// Learns the form of the rows.
    pub(super) fn form(&self, sample: &[SampleRecord], options: &ImportOptions) -> Form {
        let (header, rows) = self.split(sample);
        let above = sample
            .iter()
            .take_while(|it| it.next_position < self.first_line);
        let mut names = header.map_or(&self.columns, |it| &it.fields).clone();
        names.resize(self.columns.len(), String::new());
        Form::new(
            &names,
            &fields_of(above),
            &fields_of(rows),
            &options.null_texts,
        )
    }

    /// Compares the header row with the rows below it.
    pub(super) fn style(&self, sample: &[SampleRecord]) -> Style {
        let (header, rows) = self.split(sample);
        header.map_or_else(Style::default, |header| Style {
            is_padded: header.is_padded,
            quotes_strings: !header.has_quoted_word && rows.iter().any(|it| it.has_unquoted_value),
        })
    }
}

/// What the header row reveals about the program that wrote a CSV file.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Style {
    /// The names have spaces around them, so those around values are padding too.
    pub is_padded: bool,
    /// Neither names nor values are quoted as a rule, so a quoted number is a string.
    pub quotes_strings: bool,
}

/// A record of the sample.
pub struct SampleRecord {
    line: u64,
    /// The [positions](Reader) of this record and the next.
    position: u64,
    next_position: u64,
    width: usize,
    fields: Vec<String>,
    starts_with_quote: bool,
    is_padded: bool,
    has_unquoted_value: bool,
    has_quoted_word: bool,
    /// The number and content of the first field that cannot be a name.
    odd: Option<(usize, Vec<u8>)>,
}

impl SampleRecord {
    fn new(record: &Record, position: u64, next_position: u64) -> Self {
        let mut numbered = (1usize..).zip(record.fields());
        let odd =
            numbered.find(|(_, field)| field.contains(&0) || std::str::from_utf8(field).is_err());
        let text = |field: &[u8]| String::from_utf8_lossy(field).trim().to_owned();
        let of_type = |wanted| {
            let fields = record
                .fields
                .iter()
                .filter(move |it| it.field_type == wanted);
            fields.map(|it| it.of(&record.text))
        };
        let is_word = |field: &[u8]| {
            field
                .iter()
                .all(|it| it.is_ascii_alphanumeric() || *it == b'_')
        };
        Self {
            is_padded: record.trimmed,
            has_unquoted_value: of_type(FieldType::Plain).any(|it| !it.is_empty()),
            has_quoted_word: of_type(FieldType::Quoted).any(is_word),
            line: record.line,
            position,
            next_position,
            width: record.width(),
            odd: odd.map(|(column, field)| (column, field.to_vec())),
            fields: record.fields().map(text).collect(),
            starts_with_quote: matches!(record.fields[..], [first, ..] if first.field_type == FieldType::Quoted),
        }
    }

    /// Returns the fields up to the last non-empty one.
    fn used(&self) -> &[String] {
        self.fields.get(..self.width).unwrap_or_default()
    }

    /// Like [`used`](Self::used), without the empty name that programs give to a row index.
    fn names(&self) -> &[String] {
        self.used()
            .strip_prefix(&[String::new()])
            .unwrap_or(self.used())
    }

    /// Returns the number of non-empty fields.
    fn filled(&self) -> usize {
        self.used().iter().filter(|field| !field.is_empty()).count()
    }

    fn judge(&self, below: &[Self]) -> Verdict {
        first_row::judge(self.used(), below.iter().map(Self::used))
    }

    fn has_numbers(&self) -> bool {
        let is_number = |field: &String| numbers::Kind::of(field) != numbers::Kind::Text;
        self.used().iter().any(is_number)
    }
}

fn fields_of<'s>(records: impl IntoIterator<Item = &'s SampleRecord>) -> Vec<&'s [String]> {
    records.into_iter().map(|it| &it.fields[..]).collect()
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
        sample.push(SampleRecord::new(&record, record.line, records.line()));
    }
    if is_cut && sample.len() > 1 && sample.len() < MAX_RECORDS {
        sample.pop();
    }
    Ok(sample)
}

/// Reads the first records of a sheet or of JSON. Returns `None` if the rows are objects, which need no header row.
pub(super) fn sample_rows(mut reader: Reader<'_>) -> Result<Option<Vec<SampleRecord>>> {
    let (mut sample, mut record, mut bytes) = (Vec::new(), Record::default(), 0);
    while sample.len() < MAX_RECORDS
        && bytes < SAMPLE_BYTES
        && reader.read(&mut record)?
        && reader.keys().is_none()
    {
        bytes += (record.text.len() + record.count()) as u64;
        sample.push(SampleRecord::new(
            &record,
            reader.position - 1,
            reader.position,
        ));
    }
    Ok(reader.keys().is_none().then_some(sample))
}

/// Returns the number of records among which the header may be.
fn searched(sample: &[SampleRecord], usual: usize) -> usize {
    let prose = sample.iter().take_while(|it| it.fields.len() < usual);
    prose.count() + MAX_LINES_ABOVE
}

/// Finds the header row of a table whose rows usually have `usual` values.
fn find_header(sample: &[SampleRecord], usual: usize) -> Option<&SampleRecord> {
    let first = first_candidate(sample, usual);
    // Titles and summaries can be as wide as the table. They differ from its rows, and from a header row above units.
    let is_header = |(index, record): &(usize, &SampleRecord)| {
        let (above, below) = sample.split_at(*index);
        let below = below.get(1..).unwrap_or_default();
        let is_title = |first: &SampleRecord| {
            let mut lines = above.iter().filter(|it| it.position >= first.position);
            let span = lines
                .clone()
                .map(|it| it.next_position - it.position)
                .sum::<u64>();
            first.position < record.position
                && first.used() != record.used()
                && (first.position + span < record.position
                    || lines.any(|it| {
                        it.width != record.width && it.filled() == it.width
                            || !it.used().iter().all(|it| is_name(it))
                    }))
        };
        let heads_the_rows = || {
            let form = Form::new(&record.fields, &fields_of(above), &fields_of(below), &[]);
            let fit = |it: &SampleRecord| form.judge(form::line(&it.fields), &Sums::default());
            form.has_values_in(record.width..=record.fields.len())
                && above.iter().all(|it| fit(it) != Fit::Row)
        };
        first.is_none_or(is_title)
            && record.width >= usual.max(2)
            && form::has_only_names(record.names())
            && heads_the_rows()
    };
    // A line of a summary may lack its first field too, so a header row with all names takes precedence.
    let records = sample.iter().enumerate().take(searched(sample, usual));
    let (named, indexed): (Vec<_>, Vec<_>) =
        records.partition(|(_, it)| it.names().len() == it.width);
    named
        .into_iter()
        .chain(indexed)
        .find(is_header)
        .map(|it| it.1)
        .or(first)
}

/// Below a title, numbers are names only if they are years.
fn is_name(text: &str) -> bool {
    let is_year = |year: u16| (1800..2200).contains(&year);
    numbers::Kind::of(text) == numbers::Kind::Text || text.parse().is_ok_and(is_year)
}

/// Finds the first record that has a name for most columns.
fn first_candidate(sample: &[SampleRecord], usual: usize) -> Option<&SampleRecord> {
    let is_complete =
        |record: &SampleRecord| record.width >= usual && record.filled() == record.width;
    for (index, record) in sample.iter().enumerate().take(searched(sample, usual)) {
        let (above, below) = (sample.get(..index)?, sample.get(index + 1..)?);
        let is_detached = below
            .first()
            .is_some_and(|next| next.position > record.next_position);
        // A row that groups columns is followed by a row of names, and then by numbers.
        let is_grouping = matches!(below, [next, data @ ..]
            if is_complete(next) && !next.has_numbers() && !data.is_empty() && data.iter().take(5).all(SampleRecord::has_numbers));
        let is_mostly_named =
            record.fields.len() >= usual && record.filled() > 1 && record.filled() * 2 >= usual;
        // An index with several levels leaves several leading names empty. So does a title on the right, but it has spaces.
        let unnamed = record.used().iter().take_while(|name| name.is_empty());
        let has_levels = above.is_empty()
            && !record.used().iter().any(|name| name.contains(' '))
            && record.width >= usual
            && record.filled() + unnamed.count() == record.width;
        if record.width >= usual && record.filled() == record.names().len()
            || ((is_mostly_named || has_levels) && !is_detached && !is_grouping)
        {
            let incomplete = above.last().filter(|last| last.fields.len() >= usual);
            if above.is_empty() || record.used().iter().all(|it| is_name(it)) {
                return incomplete
                    .filter(|_| record.judge(below) == Verdict::Data)
                    .or(Some(record));
            }
            return incomplete;
        }
    }
    sample.first().filter(|first| first.fields.len() >= usual)
}

/// Whether each row starts with a quoted name that has no field in the header row, as R's `write.table` writes it.
fn has_row_names(sample: &[SampleRecord]) -> bool {
    let [header, rows @ ..] = sample else {
        return false;
    };
    let names = header.fields.len();
    names > 1
        && header.filled() == names
        && header.odd.is_none()
        && rows
            .first()
            .is_some_and(|row| row.position == header.next_position && row.width > names)
        && rows.iter().all(|row| row.fields.len() == names + 1)
        && sample.iter().all(|record| record.starts_with_quote)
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
    let is_explicit = options.skip_lines.is_some();
    if !is_explicit && has_row_names(sample) {
        let mut notes = vec![format!(
            "warning: line {0} lacks one name, so the first column is named row_name; if that line is a title, use --skip {0}",
            first.line
        )];
        let names = [&[ROW_NAME.to_owned()], first.used()].concat();
        let columns = column_names(&names, names.len(), &mut notes);
        return Ok(HeaderRow::new(columns, first.next_position, notes));
    }
    let head = match find_header(sample, usual) {
        _ if is_explicit => first,
        Some(head) => head,
        None => {
            return Err(Error::advised(
                format!(
                    "{} line {}: {} of {usual} columns have no name",
                    source.name,
                    first.line,
                    usual.saturating_sub(first.filled()),
                ),
                format!(
                    "if the header row is further down, skip the lines above it, for example with --skip {}; to \
                     use this line and generate the names of the last columns, use --skip {}",
                    first.line,
                    first.line.saturating_sub(1)
                ),
            ));
        }
    };
    if let Some((column, field)) = &head.odd
        && let Some(objection) = source.objection(field, head.line, &column.to_string())
    {
        return Err(objection);
    }
    let (above, rest) = sample.split_at(sample.partition_point(|it| it.position < head.position));
    let verdict = match is_explicit {
        true => Verdict::Header,
        false => head.judge(rest.get(1..).unwrap_or_default()),
    };
    let mut notes = Vec::new();
    if verdict == Verdict::Data {
        let note = format!(
            "warning: line {} looks like data, and is imported as a row{}; name the columns with --columns, or use --skip {} if it is \
             the header row",
            head.line,
            if above.is_empty() {
                ""
            } else {
                " without the lines above it"
            },
            head.position - 1
        );
        let columns = given_head(rest, &[], &[], &options.table, source)?.columns;
        let first_line = if above.is_empty() { 1 } else { head.position };
        return Ok(HeaderRow::new(columns, first_line, vec![note]));
    }
    if !above.is_empty() {
        notes.push(format!(
            "the header row is line {}, and the lines above it are skipped; use --skip 0 to start at the first line",
            head.line
        ));
    } else if (verdict == Verdict::Unknown || usual == 1)
        && (sample.len() > 1 || head.has_numbers())
    {
        let names = head.used().join(", ");
        notes.push(format!(
            "line {} is used as the header row: {}; if it is data, use --no-header",
            head.line,
            cell::truncate(names.into(), 60)
        ));
    }
    // An empty field at the end of the header row is a column if there are values below it.
    let widest = sample
        .iter()
        .filter(|record| record.position >= head.position)
        .map(|record| record.width)
        .max();
    let count = match source.content {
        Content::Sheet { width, .. } => width,
        _ => widest
            .unwrap_or(0)
            .min(head.fields.len())
            .max(if is_explicit { usual } else { 1 }),
    };
    if count > MAX_COLUMNS {
        return Err(too_many_columns(&source.name, head.line));
    }
    let columns = column_names(&with_names_above(head, above.last()), count, &mut notes);
    Ok(HeaderRow::new(columns, head.next_position, notes))
}

/// Surveys are exported with two header rows: the questions, and below them the choices, a placeholder or nothing.
fn with_names_above(head: &SampleRecord, above: Option<&SampleRecord>) -> Vec<String> {
    let is_questions = |it: &&SampleRecord| {
        it.next_position == head.position
            && it.filled() > 1
            && it.fields.len() == head.fields.len()
            && it.used().iter().all(|it| is_name(it))
    };
    let Some(above) = above.filter(is_questions) else {
        return head.used().to_vec();
    };
    let name = |(name, question): (&String, &String)| match name.as_str() {
        "" | "Response" | "Open-Ended Response" if !question.is_empty() => question.clone(),
        _ => name.clone(),
    };
    head.fields.iter().zip(&above.fields).map(name).collect()
}

/// The columns of a file without a header row: those that the user has `named`, those of the `existing` table, or generated ones.
pub(super) fn given_head(
    sample: &[SampleRecord],
    named: &[String],
    existing: &[ExistingColumn],
    table: &str,
    source: &Source,
) -> Result<HeaderRow> {
    let mut columns: Vec<String> = Vec::new();
    for name in named.iter().map(|it| it.trim()) {
        let column = match find_column(existing, name) {
            _ if name.is_empty() => Err("a name is empty".to_owned()),
            None if !existing.is_empty() => Err(format!("{table} has no column {name:?}")),
            found => Some(found.map_or(name, String::as_str))
                .filter(|it| !columns.iter().any(|other| other.eq_ignore_ascii_case(it)))
                .ok_or_else(|| format!("{name:?} is listed twice")),
        };
        columns.push(
            column
                .map_err(|problem| Error::input(format!("--columns: {problem}")))?
                .to_owned(),
        );
    }
    if named.is_empty() {
        columns.extend(existing.iter().map(|it| it.name.clone()));
    }
    if columns.is_empty() {
        let width = match source.content {
            Content::Sheet { width, .. } => Some(width),
            _ => sample.iter().map(|record| record.width).max(),
        };
        let width = width.ok_or_else(|| Error::input(format!("{} has no rows", source.name)))?;
        columns = column_names(&[], width, &mut Vec::new());
    }
    if columns.len() > MAX_COLUMNS {
        return Err(too_many_columns(
            &source.name,
            sample.first().map_or(1, |it| it.line),
        ));
    }
    Ok(HeaderRow::new(columns, 1, Vec::new()))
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
        if changed.len() > MAX_NOTES {
            let more = format!("and {} more", changed.len() - MAX_NOTES);
            changed.splice(MAX_NOTES.., [more]);
        }
        notes.push(format!(
            "warning: columns without a unique name are named {}",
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

/// Finds the column with this name, or else with a similar one.
fn find_column<'e>(existing: &'e [ExistingColumn], name: &str) -> Option<&'e String> {
    let mut names = existing.iter().map(|column| &column.name);
    let exact = names
        .clone()
        .find(|column| column.eq_ignore_ascii_case(name));
    exact.or_else(|| names.find(|column| plain(column) == plain(name)))
}

/// Maps the keys of JSON objects to the columns of the existing table, or to those of a new one.
pub(super) fn key_columns(
    keys: &[Key],
    options: &ImportOptions,
    source: &Source,
    existing: &[ExistingColumn],
    notes: &mut Vec<String>,
) -> Result<Vec<String>> {
    let mut columns: Vec<String> = Vec::new();
    for Key { name, line } in keys {
        let place = format!("{} line {line}", source.name);
        columns.push(match find_column(existing, name) {
            _ if name.contains('\0') => {
                return Err(Error::input(format!(
                    "{place}: a key contains a NUL character"
                )));
            }
            _ if existing.is_empty() => name.clone(),
            Some(column) if !columns.contains(column) => column.clone(),
            Some(column) => {
                return Err(Error::input(format!(
                    "{place}: {name:?} is a second key for the column {column}"
                )));
            }
            None => {
                return Err(Error::advised(
                    format!("{place}: {} has no column {name:?}", options.table),
                    add_column_advice(&options.table, name),
                ));
            }
        });
    }
    Ok(if existing.is_empty() {
        column_names(&columns, columns.len(), notes)
    } else {
        columns
    })
}

fn add_column_advice(table: &str, name: &str) -> String {
    format!(
        "add the column with ALTER TABLE {} ADD COLUMN {}, or remove it from the file",
        literal::identifier(table),
        literal::identifier(name)
    )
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
    let column = |name: &String| find_column(existing, name);
    let in_order: Vec<String> = existing.iter().map(|column| column.name.clone()).collect();
    let by_order = HeaderRow {
        columns: in_order.clone(),
        first_line: 1,
        unnamed: sample.first().map(|first| first.line),
        notes: Vec::new(),
    };
    let widths: Vec<usize> = sample.iter().map(|record| record.width).collect();
    let usual = separator::most_frequent(&widths);
    let most = match options.skip_lines {
        Some(_) => 1,
        None => searched(sample, usual),
    };
    for record in sample.iter().take(most) {
        let find_all = |names: &[String]| {
            let columns = names
                .iter()
                .map(|name| column(name).cloned())
                .collect::<Option<Vec<_>>>()?;
            let is_unique = BTreeSet::from_iter(&columns).len() == columns.len();
            (is_unique && columns.len() >= usual).then_some(columns)
        };
        // A table that was created from such a file has generated names.
        let find_generated = || {
            let is_first = sample
                .first()
                .is_some_and(|it| it.position == record.position);
            let mut names =
                Vec::from_iter((is_first && has_row_names(sample)).then(|| ROW_NAME.to_owned()));
            names.extend_from_slice(record.used());
            let count = names.len().max(usual.min(record.fields.len()));
            let may_fit = count <= existing.len() && record.filled() > 0;
            may_fit.then(|| find_all(&column_names(&names, count, &mut Vec::new())))?
        };
        if let Some(columns) = find_all(record.used()).or_else(find_generated) {
            let how = match columns == in_order {
                true => "is skipped".to_owned(),
                false => format!("maps the values to the columns {}", columns.join(", ")),
            };
            let notes = vec![format!("line {} is a header row and {how}", record.line)];
            return Ok(HeaderRow::new(columns, record.next_position, notes));
        }
    }
    let Some(first) = sample.first().filter(|_| options.skip_lines.is_none()) else {
        return Ok(by_order);
    };
    let (known, unknown): (Vec<&String>, Vec<&String>) =
        first.used().iter().partition(|name| column(name).is_some());
    match unknown.first() {
        Some(name) if !known.is_empty() => Err(Error::advised(
            format!(
                "{} line {}: {} has no column {name:?}",
                source.name, first.line, options.table
            ),
            match first.width <= existing.len() {
                true => order_advice(first.line),
                false => format!(
                    "{}; if the line is data, use --skip {}",
                    add_column_advice(&options.table, name),
                    first.line.saturating_sub(1)
                ),
            },
        )),
        _ if first.has_numbers() => Ok(by_order),
        _ => Ok(HeaderRow {
            notes: vec![format!(
                "line {0} names no column of {1}, and is imported as data; if it is a header row, use --skip {0}",
                first.line, options.table
            )],
            ..by_order
        }),
    }
}
