//! Column-aligned output.
//!
//! Column widths are computed from the first 1,000 rows, or fewer if the rows are large. Later rows are written
//! immediately with those widths; a longer value shifts the rest of its row to the right and is not lost. On a
//! terminal, text columns are truncated, widest first, until a row fits. Numbers are never truncated, because that
//! would change their value. If too little of the text would remain, each value is printed on its own line.

use std::io::{self, Write};

use ferrolite_wire::Value;

use super::{Format, cell};

/// The maximum number of rows buffered to compute the widths.
const HELD_ROWS: usize = 1_000;
/// The maximum number of text bytes buffered to compute the widths.
const HELD_BYTES: usize = 4 << 20;
/// The minimum width to which a text column is truncated.
const MIN_COLUMNS: usize = 8;

/// The characters that a grid is drawn with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GridStyle {
    top: Option<[&'static str; 4]>,
    middle: [&'static str; 4],
    bottom: Option<[&'static str; 4]>,
    /// The left border, the cell separator and the right border.
    row: [&'static str; 3],
    /// The number of columns by which a rule is longer than the widest cell.
    overhang: usize,
    /// Whether numbers are right-aligned.
    aligns_numbers: bool,
    /// Whether the output is Markdown, which always has a header and escapes `|` with a backslash.
    is_markdown: bool,
}

impl GridStyle {
    /// `+---+`
    pub const ASCII: Self = Self {
        top: Some(["+", "-", "+", "+"]),
        middle: ["+", "-", "+", "+"],
        bottom: Some(["+", "-", "+", "+"]),
        row: ["| ", " | ", " |"],
        overhang: 2,
        aligns_numbers: true,
        is_markdown: false,
    };
    /// `┌───┐`
    pub const BOX: Self = Self {
        top: Some(["┌", "─", "┬", "┐"]),
        middle: ["├", "─", "┼", "┤"],
        bottom: Some(["└", "─", "┴", "┘"]),
        row: ["│ ", " │ ", " │"],
        ..Self::ASCII
    };
    /// `|---|`
    pub const MARKDOWN: Self = Self {
        top: None,
        middle: ["|", "-", "|", "|"],
        bottom: None,
        is_markdown: true,
        ..Self::ASCII
    };
    /// `---  ---`, as in sqlite3.
    pub const COLUMN: Self = Self {
        top: None,
        middle: ["", "-", "  ", ""],
        bottom: None,
        row: ["", "  ", ""],
        overhang: 0,
        aligns_numbers: false,
        is_markdown: false,
    };

    /// Returns the width of the borders and separators in a row with this many cells.
    fn frame_columns(&self, cells: usize) -> usize {
        let [left, between, right] = self.row.map(cell::columns);
        let gaps = between.saturating_mul(cells.saturating_sub(1));
        left.saturating_add(gaps).saturating_add(right)
    }
}

struct Cell {
    text: String,
    columns: usize,
    is_number: bool,
}

/// The computed layout of a column.
#[derive(Clone, Copy)]
struct Shape {
    width: usize,
    /// The width at which strings are truncated, or `None` for no truncation.
    limit: Option<usize>,
    right: bool,
}

/// A writer of one result in aligned columns. See the [module documentation](self).
pub struct Grid {
    style: GridStyle,
    header: Vec<Cell>,
    shows_header: bool,
    null_value: String,
    /// The user's widths for the first columns. See [`Details`](super::Details).
    widths: Vec<i32>,
    terminal_columns: Option<usize>,
    /// A column whose text is never truncated.
    pub(super) whole_column: Option<usize>,
    held: Vec<Vec<Cell>>,
    held_bytes: usize,
    /// Empty while rows are being buffered.
    shapes: Vec<Shape>,
    /// Whether each value gets its own line, because the terminal is too narrow for a row.
    by_lines: bool,
    has_rows: bool,
}

impl Grid {
    /// A grid with these column names.
    pub fn new(style: GridStyle, format: &Format, widths: &[i32], columns: &[String]) -> Self {
        let name = |name: &String| cell_of(name.as_str().into(), false, style);
        Self {
            style,
            header: columns.iter().map(name).collect(),
            shows_header: format.headers || style.is_markdown,
            null_value: format.null_value.clone(),
            widths: widths.to_vec(),
            terminal_columns: format.terminal_columns,
            whole_column: None,
            held: Vec::new(),
            held_bytes: 0,
            shapes: Vec::new(),
            by_lines: false,
            has_rows: false,
        }
    }

    /// Adds a row.
    ///
    /// # Errors
    /// Returns any error from `out`.
    pub fn row(&mut self, out: &mut dyn Write, values: &[Value]) -> io::Result<()> {
        let cells: Vec<Cell> = values
            .iter()
            .map(|value| {
                let text = cell::text(value, &self.null_value);
                cell_of(text, cell::is_number(value), self.style)
            })
            .collect();
        if !self.shapes.is_empty() {
            return self.write_row(out, &cells);
        }
        self.held_bytes = cells.iter().fold(self.held_bytes, |sum, cell| {
            sum.saturating_add(cell.text.len())
        });
        self.held.push(cells);
        if self.held.len() >= HELD_ROWS || self.held_bytes >= HELD_BYTES {
            self.release(out)?;
        }
        Ok(())
    }

    /// Writes the buffered rows and the bottom border.
    ///
    /// # Errors
    /// Returns any error from `out`.
    pub fn finish(mut self, out: &mut dyn Write) -> io::Result<()> {
        if self.shapes.is_empty() {
            self.release(out)?;
        }
        match self.style.bottom {
            Some(line) if !self.by_lines => self.write_line(out, line),
            _ => Ok(()),
        }
    }

    /// Computes the widths and writes the buffered rows.
    fn release(&mut self, out: &mut dyn Write) -> io::Result<()> {
        self.shapes = self.learn_shapes();
        let needed = self.shapes.iter().map(|shape| shape.width);
        let needed = needed.fold(
            self.style.frame_columns(self.shapes.len()),
            usize::saturating_add,
        );
        let is_too_wide = self.terminal_columns.is_some_and(|window| needed > window);
        self.by_lines = is_too_wide && !self.style.is_markdown && self.widths.is_empty();
        if !self.by_lines {
            if let Some(line) = self.style.top {
                self.write_line(out, line)?;
            }
            if self.shows_header {
                let header = std::mem::take(&mut self.header);
                self.write_cells(out, &header)?;
                self.write_line(out, self.style.middle)?;
            }
        }
        for row in std::mem::take(&mut self.held) {
            self.write_row(out, &row)?;
        }
        Ok(())
    }

    fn learn_shapes(&self) -> Vec<Shape> {
        let mut shapes: Vec<Shape> = self
            .header
            .iter()
            .enumerate()
            .map(|(index, name)| {
                let cells = || self.held.iter().filter_map(|row| row.get(index));
                let header_columns = if self.shows_header { name.columns } else { 0 };
                let widest = cells().map(|cell| cell.columns).max().unwrap_or(0);
                Shape {
                    width: widest.max(header_columns).max(1),
                    limit: None,
                    right: self.style.aligns_numbers
                        && cells().any(|cell| cell.is_number)
                        && cells().all(|cell| cell.is_number || cell.text == self.null_value),
                }
            })
            .collect();
        if let Some(window) = self.terminal_columns {
            // Numbers are never truncated.
            let frame = self.style.frame_columns(shapes.len());
            let is_whole = |index: usize| self.whole_column == Some(index);
            let (mut fixed, mut texts) = (frame, Vec::new());
            for (index, shape) in shapes.iter().enumerate() {
                match shape.right || is_whole(index) {
                    true => fixed = fixed.saturating_add(shape.width),
                    false => texts.push(shape.width),
                }
            }
            let limit = column_limit(&texts, window.saturating_sub(fixed));
            for (_, shape) in shapes.iter_mut().enumerate().filter(|it| !is_whole(it.0)) {
                shape.limit = Some(limit);
                if !shape.right {
                    shape.width = shape.width.min(limit);
                }
            }
        }
        for (shape, &wanted) in shapes.iter_mut().zip(&self.widths) {
            let Ok(width @ 1..) = usize::try_from(wanted.unsigned_abs()) else {
                continue;
            };
            let on_terminal = self.terminal_columns.is_some();
            *shape = Shape {
                width: if on_terminal {
                    width
                } else {
                    shape.width.max(width)
                },
                limit: on_terminal.then_some(width),
                right: wanted < 0,
            };
        }
        shapes
    }

    fn write_row(&mut self, out: &mut dyn Write, cells: &[Cell]) -> io::Result<()> {
        if !self.by_lines {
            return self.write_cells(out, cells);
        }
        if std::mem::replace(&mut self.has_rows, true) {
            out.write_all(b"\n")?;
        }
        let widest = self.header.iter().map(|name| name.columns).max();
        for (name, cell) in self.header.iter().zip(cells) {
            let padding = widest.unwrap_or(0).saturating_sub(name.columns);
            writeln!(out, "{:padding$}{} = {}", "", name.text, cell.text)?;
        }
        Ok(())
    }

    fn write_cells(&self, out: &mut dyn Write, cells: &[Cell]) -> io::Result<()> {
        let [mut before, between, end] = self.style.row;
        for (cell, shape) in cells.iter().zip(&self.shapes) {
            let (text, columns) = match shape.limit {
                Some(limit) if !cell.is_number && cell.columns > limit => {
                    let cut = cell::truncate(cell.text.as_str().into(), limit).into_owned();
                    let columns = cell::columns(&cut);
                    (cut.into(), columns)
                }
                _ => (std::borrow::Cow::Borrowed(cell.text.as_str()), cell.columns),
            };
            let padding = shape.width.saturating_sub(columns);
            let (left, right) = if shape.right {
                (padding, 0)
            } else {
                (0, padding)
            };
            write!(out, "{before}{:left$}{text}{:right$}", "", "")?;
            before = between;
        }
        writeln!(out, "{end}")
    }

    fn write_line(&self, out: &mut dyn Write, line: [&str; 4]) -> io::Result<()> {
        let [start, dash, cross, end] = line;
        for (index, shape) in self.shapes.iter().enumerate() {
            let joint = if index == 0 { start } else { cross };
            let length = shape.width.saturating_add(self.style.overhang);
            write!(out, "{joint}{}", dash.repeat(length))?;
        }
        writeln!(out, "{end}")
    }
}

fn cell_of(text: std::borrow::Cow<'_, str>, is_number: bool, style: GridStyle) -> Cell {
    let mut text = cell::escape_controls(text, false).into_owned();
    if style.is_markdown && text.contains('|') {
        text = text.replace('|', "\\|");
    }
    Cell {
        columns: cell::columns(&text),
        text,
        is_number,
    }
}

/// Returns the largest width limit at which columns of these widths fit into `available`.
fn column_limit(widths: &[usize], available: usize) -> usize {
    let needed = |limit: usize| widths.iter().map(|width| *width.min(&limit)).sum::<usize>();
    let mut low = MIN_COLUMNS;
    let mut high = widths.iter().copied().max().unwrap_or(0);
    let left_over = available.saturating_sub(needed(high));
    if needed(high) <= available {
        return high.saturating_add(left_over).max(low);
    }
    while low < high {
        let middle = low.saturating_add(high).saturating_add(1) / 2;
        if needed(middle) <= available {
            low = middle;
        } else {
            high = middle.saturating_sub(1);
        }
    }
    low
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::super::Mode;
    use super::super::tests::{format, render};
    use super::*;

    /// A row fits the terminal: the widest columns are truncated first, and numbers stay complete.
    #[test]
    fn a_terminal_row_fits_its_window() {
        let narrow = Format {
            terminal_columns: Some(36),
            ..format(Mode::Table)
        };
        let row = vec![
            1_234_567_890_123i64.into(),
            "short".into(),
            "x".repeat(100).into(),
        ];
        let text = render(&narrow, &["n", "s", "long"], &[row]);
        assert_eq!(
            text,
            "+---------------+-------+----------+\n\
             |             n | s     | long     |\n\
             +---------------+-------+----------+\n\
             | 1234567890123 | short | xxxxxxx… |\n\
             +---------------+-------+----------+\n"
        );
        let fitting = Format {
            terminal_columns: Some(30),
            ..format(Mode::Table)
        };
        let text = render(
            &fitting,
            &["a", "b"],
            &[vec!["x".repeat(50).into(), "y".repeat(8).into()]],
        );
        assert!(text.lines().all(|line| cell::columns(line) == 30), "{text}");
    }

    /// A table with too many columns for the terminal is printed in full, one value per line.
    #[test]
    fn what_does_not_fit_goes_line_by_line() {
        let names: Vec<String> = (0..31).map(|n| format!("column_{n}")).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let row: Vec<Value> = (0..31).map(|n| format!("the value {n}").into()).collect();
        let on_terminal = |mode| Format {
            terminal_columns: Some(80),
            ..format(mode)
        };
        for mode in [Mode::Box, Mode::Table, Mode::Column] {
            let text = render(&on_terminal(mode), &names, &[row.clone(), row.clone()]);
            assert_eq!(text.lines().count(), 31 + 1 + 31, "{text}");
            assert!(text.starts_with(" column_0 = the value 0\n"), "{text}");
            assert!(text.ends_with("\ncolumn_30 = the value 30\n"), "{text}");
        }
        let markdown = render(&on_terminal(Mode::Markdown), &names, &[row]);
        assert_eq!(markdown.lines().count(), 3, "it would be no Markdown");
    }

    /// `.width` sets column widths, and truncates no value in a pipe.
    #[test]
    fn columns_have_the_width_asked_for() {
        let shown = |terminal_columns| {
            let format = Format {
                terminal_columns,
                ..format(Mode::Column)
            };
            let columns = ["a", "b", "c"].map(str::to_owned);
            let mut grid = Grid::new(GridStyle::COLUMN, &format, &[4, -3], &columns);
            let mut out = Vec::new();
            let row = ["abcdef".into(), 1.into(), "z".into()];
            grid.row(&mut out, &row).unwrap();
            grid.finish(&mut out).unwrap();
            String::from_utf8(out).unwrap()
        };
        assert_eq!(
            shown(Some(80)),
            "a       b  c\n----  ---  -\nabc…    1  z\n"
        );
        assert_eq!(
            shown(None),
            "a         b  c\n------  ---  -\nabcdef    1  z\n"
        );
    }

    /// A result larger than the buffer is streamed in bounded memory without losing data.
    #[test]
    fn rows_beyond_the_bound_stream_in_fixed_widths() {
        let columns = vec!["n".to_owned(), "t".to_owned()];
        let mut grid = Grid::new(GridStyle::ASCII, &format(Mode::Table), &[], &columns);
        let mut out = Vec::new();
        for n in 0..HELD_ROWS {
            grid.row(&mut out, &[i64::try_from(n).unwrap().into(), "a".into()])
                .unwrap();
            assert_eq!(out.is_empty(), n + 1 < HELD_ROWS);
        }
        let before = out.len();
        grid.row(&mut out, &[1000.into(), "wide value".into()])
            .unwrap();
        assert_eq!(
            String::from_utf8_lossy(&out[before..]),
            "| 1000 | wide value |\n"
        );
        assert!(grid.held.is_empty());
        grid.finish(&mut out).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap().lines().count(),
            3 + HELD_ROWS + 1 + 1
        );
    }
}
