//! Extraction of a sheet from an xlsx workbook.
//!
//! The cells are streamed once into a temporary JSON Lines file, in which line N holds row N as an array. The rest of
//! the import reads that file, which is much faster than parsing the XML again.

mod cells;

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};

use calamine::{DataRef, Reader, SheetType, SheetVisible, Xlsx};

use super::records::MAX_COLUMNS;
use crate::error::{Error, Result};
use crate::input::{Contents, check_expansion, temporary_file_error};
use crate::progress;
use crate::render::type_markers::STRING_FORMAT;

/// The number of rows that a sheet can have.
const MAX_ROWS: u32 = 1 << 20;
/// The maximum size of the shared strings and of the styles, which are held in memory.
const MAX_RESIDENT_BYTES: u64 = 1 << 30;
/// A sheet with more cells than this, including the empty cells of used rows, must not be sparse.
const FREE_CELLS: u64 = 10_000_000;
/// A sheet is sparse if it has more than this number of cells per value.
const MAX_CELLS_PER_VALUE: u64 = 100;

/// An extracted sheet.
pub(super) struct Sheet {
    pub rows: Contents,
    pub bytes: u64,
    /// The number of unused columns to the left of the table.
    pub margin: usize,
    /// The number of columns of the table.
    pub width: usize,
    /// Whether an export has written the workbook, so that no string stands for a missing number.
    pub marks_strings: bool,
    pub notes: Vec<String>,
}

/// An open workbook.
struct Workbook<'a> {
    xlsx: Xlsx<BufReader<Contents>>,
    file: &'a str,
    bytes: u64,
    has_formulas: bool,
    is_awaited: &'a dyn Fn() -> bool,
}

fn invalid(file: &str, error: impl Display) -> Error {
    Error::input(format!("cannot read the workbook {file}: {error}"))
}

/// Extracts the sheet with the name or one-based number `wanted`, or else the first visible sheet that has values.
pub(super) fn extract(
    contents: Contents,
    bytes: u64,
    file: &str,
    wanted: Option<&str>,
    is_awaited: &dyn Fn() -> bool,
) -> Result<Sheet> {
    let has_formulas =
        check_archive(contents.clone(), bytes).map_err(|error| invalid(file, error))?;
    let xlsx = Xlsx::new(BufReader::new(contents)).map_err(|error| invalid(file, error))?;
    let mut sheets = xlsx.sheets_metadata().to_vec();
    sheets.retain(|sheet| sheet.typ == SheetType::WorkSheet);
    let names: Vec<String> = sheets
        .iter()
        .map(|sheet| format!("{:?}", sheet.name))
        .collect();
    let names = names.join(", ");
    let mut workbook = Workbook {
        xlsx,
        file,
        bytes,
        has_formulas,
        is_awaited,
    };
    if let Some(wanted) = wanted {
        let named = sheets
            .iter()
            .find(|sheet| sheet.name.to_lowercase() == wanted.to_lowercase());
        let numbered = || sheets.get(wanted.parse::<usize>().ok()?.checked_sub(1)?);
        let sheet = named.or_else(numbered).ok_or_else(|| {
            Error::advised(
                format!("{file} has no sheet {wanted:?}"),
                format!("its sheets are {names}"),
            )
        })?;
        let is_empty = || Error::input(format!("the sheet {:?} of {file} is empty", sheet.name));
        return workbook.sheet(&sheet.name)?.ok_or_else(is_empty);
    }
    sheets.sort_by_key(|sheet| sheet.visible != SheetVisible::Visible);
    for name in sheets.iter().map(|sheet| &sheet.name) {
        if let Some(mut sheet) = workbook.sheet(name)? {
            if sheets.len() > 1 {
                sheet.notes.push(format!(
                    "warning: of the sheets {names}, only {name:?} is imported; select another with --sheet"
                ));
            }
            return Ok(sheet);
        }
    }
    Err(Error::input(format!("{file} is empty")))
}

/// Rejects a decompression bomb, and verifies the declared sizes and checksums. Returns whether there may be formulas.
fn check_archive(contents: Contents, bytes: u64) -> io::Result<bool> {
    let mut formulas = FormulaDetector::default();
    let mut archive = zip::ZipArchive::new(BufReader::new(contents))?;
    let mut total = 0u64;
    for index in 0..archive.len() {
        let entry = archive.by_index(index)?;
        let (name, size) = (entry.name_raw().to_ascii_lowercase(), entry.size());
        total = total.saturating_add(size);
        check_expansion(bytes, total)?;
        let is_resident = name.ends_with(b"sharedstrings.xml") || name.ends_with(b"styles.xml");
        if is_resident && size > MAX_RESIDENT_BYTES {
            return Err(io::Error::other(
                "its strings or styles exceed the limit of 1 GiB; save the sheet as CSV",
            ));
        }
        if io::copy(&mut entry.take(size + 1), &mut formulas)? > size {
            return Err(io::Error::other("a part is larger than its declared size"));
        }
    }
    Ok(formulas.found)
}

/// Searches XML for the end tag of a formula, which is much faster than parsing it.
#[derive(Default)]
struct FormulaDetector {
    previous: [u8; 2],
    found: bool,
}

impl Write for FormulaDetector {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for &byte in bytes {
            let [first, second] = self.previous;
            self.found |= matches!([first, second, byte], [b'/' | b':', b'f', b'>']);
            self.previous = [second, byte];
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Workbook<'_> {
    /// Extracts a sheet. Returns `None` if it has no values.
    fn sheet(&mut self, name: &str) -> Result<Option<Sheet>> {
        let unreadable = |error| invalid(self.file, error);
        let mut cells = self.xlsx.worksheet_cells_reader(name).map_err(unreadable)?;
        let formats: Vec<String> = cells.styles().iter().map(cells::number_format).collect();
        let mut spool = Spool::new().map_err(temporary_file_error)?;
        let bar = progress::bytes_counter("reading");
        let (mut has_placeholders, mut first_error) = (false, None);
        while let Some((cell, style)) = cells.next_cell_with_style_id().map_err(unreadable)? {
            if !(self.is_awaited)() {
                return Err(Error::Interrupted);
            }
            let (row, column) = cell.get_position();
            let line = u64::from(row) + 1;
            match cell.get_value() {
                DataRef::Empty | DataRef::Float(0.0) => has_placeholders = true,
                DataRef::Error(error) if first_error.is_none() => {
                    first_error = Some(format!(
                        "warning: cells with errors are imported as NULL, first {error} in line {line}"
                    ));
                }
                _ => {}
            }
            let format = formats.get(style).map_or("", String::as_str);
            if let Some(value) = cells::to_json(cell.get_value(), format) {
                let written = spool.write(row, column as usize, &value);
                let written = written.and_then(|()| check_expansion(self.bytes, spool.value_bytes));
                written
                    .map_err(|error| Error::input(format!("{} line {line}: {error}", self.file)))?;
                bar.set_position(spool.value_bytes);
            }
        }
        drop(cells);
        let mut notes = Vec::from_iter(first_error);
        if has_placeholders && self.has_formulas {
            notes.extend(self.note_uncalculated(name)?);
        }
        let marks_strings = formats.iter().any(|it| it == STRING_FORMAT);
        spool
            .finish(marks_strings, notes)
            .map_err(temporary_file_error)
    }

    /// Fails if a formula has no stored result, and returns a warning if all results are 0. Libraries write such workbooks.
    fn note_uncalculated(&mut self, name: &str) -> Result<Option<String>> {
        let unreadable = |error| invalid(self.file, error);
        let mut cells = self.xlsx.worksheet_cells_reader(name).map_err(unreadable)?;
        let (mut first_formula, mut has_results) = (None, false);
        while let Some(cell) = cells
            .next_cell_with_formula_metadata()
            .map_err(unreadable)?
        {
            if cell.formula.is_none() {
                continue;
            }
            first_formula.get_or_insert(u64::from(cell.pos.0) + 1);
            has_results |= cell.value != DataRef::Float(0.0);
            if cell.value == DataRef::Empty {
                return Err(Error::advised(
                    format!(
                        "{} line {}: a formula has no stored result",
                        self.file,
                        u64::from(cell.pos.0) + 1
                    ),
                    "to calculate it, save the workbook in a spreadsheet program",
                ));
            }
        }
        Ok(first_formula.filter(|_| !has_results).map(|line| {
            format!(
                "warning: the stored result of every formula is 0, first in line {line}; if they were never calculated, \
                 recalculate and save the workbook in a spreadsheet program"
            )
        }))
    }
}

/// The writer of the temporary file.
struct Spool {
    out: BufWriter<File>,
    /// The row and column of the latest value.
    last: Option<(u32, usize)>,
    /// The leftmost used column.
    margin: usize,
    columns: usize,
    rows: u64,
    values: u64,
    value_bytes: u64,
}

impl Spool {
    fn new() -> io::Result<Self> {
        Ok(Self {
            out: BufWriter::new(tempfile::tempfile()?),
            last: None,
            margin: usize::MAX,
            columns: 0,
            rows: 0,
            values: 0,
            value_bytes: 0,
        })
    }

    fn write(&mut self, row: u32, column: usize, json: &str) -> io::Result<()> {
        if column >= MAX_COLUMNS {
            return Err(io::Error::other(format!("more than {MAX_COLUMNS} columns")));
        }
        if row >= MAX_ROWS || self.last >= Some((row, column)) {
            return Err(io::Error::other("the position of a cell is invalid"));
        }
        let gap = match self.last.replace((row, column)) {
            Some((last_row, last_column)) if last_row == row => {
                self.out.write_all(b",")?;
                column - last_column - 1
            }
            last => {
                let (end, last_row) = last.map_or(("", 0), |(last_row, _)| ("]", last_row));
                write!(self.out, "{end}{}[", "\n".repeat((row - last_row) as usize))?;
                self.rows += 1;
                column
            }
        };
        write!(self.out, "{}{json}", "null,".repeat(gap))?;
        self.margin = self.margin.min(column);
        self.columns = self.columns.max(column + 1);
        self.values += 1;
        self.value_bytes += json.len() as u64;
        if self.rows * self.columns as u64 > FREE_CELLS.max(self.values * MAX_CELLS_PER_VALUE) {
            return Err(io::Error::other(format!(
                "the sheet exceeds the limit of {FREE_CELLS} cells or {MAX_CELLS_PER_VALUE} cells per value; delete \
                 stray cells to the right of the table"
            )));
        }
        Ok(())
    }

    fn finish(mut self, marks_strings: bool, notes: Vec<String>) -> io::Result<Option<Sheet>> {
        if self.last.is_none() {
            return Ok(None);
        }
        self.out.write_all(b"]")?;
        let mut file = self.out.into_inner()?;
        Ok(Some(Sheet {
            bytes: file.stream_position()?,
            rows: Contents::new(file),
            margin: self.margin,
            width: self.columns - self.margin,
            marks_strings,
            notes,
        }))
    }
}
