//! Rendering of query results in the supported output formats.
//!
//! Results are streamed. Formats without lookahead (CSV, JSON, list, line and others) write each row immediately.
//! Column formats ([`grid`]) buffer a bounded number of rows to compute the widths and then keep them, so a result of a
//! million rows needs the memory of a thousand.
//!
//! On a *terminal*, values are truncated to its width and control characters are escaped, so that stored escape
//! sequences cannot control it. A *file or pipe* receives every value unchanged.

pub mod cell;
pub(crate) mod formula;
pub mod grid;
mod plain;
pub(crate) mod type_markers;

use std::io::{self, Write};

use ferrolite_wire::Value;

pub use grid::GridStyle;

/// How a result is laid out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Mode {
    /// Table with ASCII borders.
    Table,
    /// Table with Unicode borders.
    Box,
    /// Markdown table.
    Markdown,
    /// Aligned columns without borders.
    Column,
    /// Comma-separated values, quoted where needed (RFC 4180, lines end with a newline).
    Csv,
    /// Array of objects, one row per line. A blob is an object with its Base64 encoding.
    Json,
    /// One `column = value` per line, with an empty line between rows.
    Line,
    /// Values separated by `|`, as in sqlite3.
    List,
    /// Values separated by tabs.
    Tabs,
    /// SQL literals separated by commas.
    Quote,
    /// INSERT statements.
    Insert,
    /// Rows of an HTML table.
    Html,
    /// CSV in which no text runs as a formula
    Spreadsheet,
    /// CSV that also quotes spaces, apostrophes, control characters and non-ASCII text, as sqlite3 does. Only for exports.
    #[value(skip)]
    Sqlite3Csv,
    /// JSON objects without the enclosing array. Only for exports.
    #[value(skip)]
    JsonLines,
}

impl Mode {
    /// The shell's modes, in the order in which they are offered.
    pub const ALL: [Self; 13] = [
        Self::Table,
        Self::Box,
        Self::Markdown,
        Self::Column,
        Self::Csv,
        Self::Json,
        Self::Line,
        Self::List,
        Self::Tabs,
        Self::Quote,
        Self::Insert,
        Self::Html,
        Self::Spreadsheet,
    ];

    /// Returns the mode's name, as accepted by `.mode`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Table => "table",
            Self::Box => "box",
            Self::Markdown => "markdown",
            Self::Column => "column",
            Self::Csv | Self::Sqlite3Csv => "csv",
            Self::Json | Self::JsonLines => "json",
            Self::Line => "line",
            Self::List => "list",
            Self::Tabs => "tabs",
            Self::Quote => "quote",
            Self::Insert => "insert",
            Self::Html => "html",
            Self::Spreadsheet => "spreadsheet",
        }
    }

    /// Looks up a mode by its name, a unique prefix, or the plural that sqlite3 accepts (`columns`, `lines`).
    pub fn from_name(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        let is = |name: &str| Self::ALL.into_iter().find(|mode| mode.name() == name);
        let named = is(&name).or_else(|| is(name.strip_suffix('s')?));
        named.or_else(|| {
            let begins = |mode: &Self| !name.is_empty() && mode.name().starts_with(&name);
            let mut candidates = Self::ALL.into_iter().filter(begins);
            candidates.next().filter(|_| candidates.next().is_none())
        })
    }

    /// Whether column names are shown by default. This follows sqlite3, except that list mode shows them on a terminal,
    /// where no program can mistake them for a row.
    pub fn shows_headers(self, on_terminal: bool) -> bool {
        match self {
            Self::List => on_terminal,
            Self::Tabs | Self::Quote | Self::Insert | Self::Html => false,
            _ => true,
        }
    }

    fn is_csv(self) -> bool {
        matches!(self, Self::Csv | Self::Sqlite3Csv | Self::Spreadsheet)
    }

    fn grid_style(self) -> Option<GridStyle> {
        match self {
            Self::Table => Some(GridStyle::ASCII),
            Self::Box => Some(GridStyle::BOX),
            Self::Markdown => Some(GridStyle::MARKDOWN),
            Self::Column => Some(GridStyle::COLUMN),
            _ => None,
        }
    }
}

/// Excel reads a CSV file as UTF-8 only if it starts with these bytes.
pub(crate) const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The settings that control how a result is rendered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Format {
    /// The layout.
    pub mode: Mode,
    /// Whether column names are written, in modes where they are optional.
    pub headers: bool,
    /// The text for NULL. JSON always writes `null`.
    pub null_value: String,
    /// The terminal width in columns, or `None` for a file or pipe.
    pub terminal_columns: Option<usize>,
}

/// Optional overrides of a mode's defaults.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Details {
    /// The field separator in the list, tabs, quote and CSV modes.
    pub separator: Option<String>,
    /// The row terminator in those modes.
    pub row_end: Option<String>,
    /// The table name in INSERT statements.
    pub table: Option<String>,
    /// The widths of the first columns. A negative width aligns to the right, and 0 means automatic. Longer strings are
    /// truncated on a terminal and widen the column elsewhere.
    pub widths: Vec<i32>,
}

/// A writer of one result. Create it with the column names, pass it each row, and then finish it.
pub struct Renderer {
    layout: Layout,
}

enum Layout {
    Grid(Box<grid::Grid>),
    Plain(plain::Plain),
}

impl Renderer {
    /// Begins a result with these columns.
    pub fn new(format: &Format, columns: &[String]) -> Self {
        Self::with_details(format, &Details::default(), columns)
    }

    /// Like [`new`](Self::new), with overrides of the mode's defaults.
    pub fn with_details(format: &Format, details: &Details, columns: &[String]) -> Self {
        let layout = match format.mode.grid_style() {
            Some(style) => {
                let grid = grid::Grid::new(style, format, &details.widths, columns);
                Layout::Grid(Box::new(grid))
            }
            None => Layout::Plain(plain::Plain::new(format, details, columns)),
        };
        Self { layout }
    }

    /// Exempts a column from truncation on a terminal.
    pub(crate) fn keep_whole(&mut self, column: Option<usize>) {
        if let Layout::Grid(grid) = &mut self.layout {
            grid.whole_column = column;
        }
    }

    /// Writes a row, or buffers it until the widths are known.
    ///
    /// # Errors
    /// Returns any error from `out`.
    pub fn row(&mut self, out: &mut dyn Write, values: &[Value]) -> io::Result<()> {
        match &mut self.layout {
            Layout::Grid(grid) => grid.row(out, values),
            Layout::Plain(plain) => plain.row(out, values),
        }
    }

    /// Ends the result.
    ///
    /// # Errors
    /// Returns any error from `out`.
    pub fn finish(self, out: &mut dyn Write) -> io::Result<()> {
        match self.layout {
            Layout::Grid(grid) => grid.finish(out),
            Layout::Plain(plain) => plain.finish(out),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;

    pub(super) fn format(mode: Mode) -> Format {
        Format {
            mode,
            headers: true,
            null_value: String::new(),
            terminal_columns: None,
        }
    }

    pub(super) fn render(format: &Format, columns: &[&str], rows: &[Vec<Value>]) -> String {
        let columns: Vec<String> = columns.iter().map(|&name| name.to_owned()).collect();
        let mut out = Vec::new();
        let mut renderer = Renderer::new(format, &columns);
        for row in rows {
            renderer.row(&mut out, row).unwrap();
        }
        renderer.finish(&mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    fn sample() -> Vec<Vec<Value>> {
        vec![
            vec![1.into(), "Ann, \"A\"".into(), Value::Null],
            vec![
                20.into(),
                "größe 漢".into(),
                Value::Blob(vec![1, 255].into()),
            ],
        ]
    }

    /// Each mode renders as expected, including wide and special characters.
    #[test]
    fn every_mode_has_its_look() {
        let columns = ["id", "name", "x"];
        let golden = [
            (
                Mode::Table,
                "+----+----------+---------+\n\
                 | id | name     | x       |\n\
                 +----+----------+---------+\n\
                 |  1 | Ann, \"A\" |         |\n\
                 | 20 | größe 漢 | X'01FF' |\n\
                 +----+----------+---------+\n",
            ),
            (
                Mode::Box,
                "┌────┬──────────┬─────────┐\n\
                 │ id │ name     │ x       │\n\
                 ├────┼──────────┼─────────┤\n\
                 │  1 │ Ann, \"A\" │         │\n\
                 │ 20 │ größe 漢 │ X'01FF' │\n\
                 └────┴──────────┴─────────┘\n",
            ),
            (
                Mode::Markdown,
                "| id | name     | x       |\n\
                 |----|----------|---------|\n\
                 |  1 | Ann, \"A\" |         |\n\
                 | 20 | größe 漢 | X'01FF' |\n",
            ),
            (
                Mode::Column,
                "id  name      x      \n\
                 --  --------  -------\n\
                 1   Ann, \"A\"         \n\
                 20  größe 漢  X'01FF'\n",
            ),
            (
                Mode::Csv,
                "id,name,x\n1,\"Ann, \"\"A\"\"\",\n20,größe 漢,X'01FF'\n",
            ),
            (
                Mode::Json,
                "[{\"id\":1,\"name\":\"Ann, \\\"A\\\"\",\"x\":null},\n{\"id\":20,\"name\":\"größe 漢\",\"x\":{\"$base64\":true,\"encoded\":\"Af8=\"}}]\n",
            ),
            (
                Mode::Line,
                "  id = 1\nname = Ann, \"A\"\n   x = \n\n  id = 20\nname = größe 漢\n   x = X'01FF'\n",
            ),
            (
                Mode::List,
                "id|name|x\n1|Ann, \"A\"|\n20|größe 漢|X'01FF'\n",
            ),
            (
                Mode::Tabs,
                "id\tname\tx\n1\tAnn, \"A\"\t\n20\tgröße 漢\tX'01FF'\n",
            ),
            (
                Mode::Quote,
                "'id','name','x'\n1,'Ann, \"A\"',NULL\n20,'größe 漢',X'01FF'\n",
            ),
            (
                Mode::Insert,
                "INSERT INTO \"table\"(\"id\",\"name\",\"x\") VALUES(1,'Ann, \"A\"',NULL);\n\
                 INSERT INTO \"table\"(\"id\",\"name\",\"x\") VALUES(20,'größe 漢',X'01FF');\n",
            ),
            (
                Mode::Html,
                "<TR><TH>id</TH>\n<TH>name</TH>\n<TH>x</TH>\n</TR>\n\
                 <TR><TD>1</TD>\n<TD>Ann, &quot;A&quot;</TD>\n<TD></TD>\n</TR>\n\
                 <TR><TD>20</TD>\n<TD>größe 漢</TD>\n<TD>X&#39;01FF&#39;</TD>\n</TR>\n",
            ),
        ];
        for (mode, expected) in golden {
            assert_eq!(
                render(&format(mode), &columns, &sample()),
                expected,
                "{mode:?}"
            );
        }
    }

    /// CSV distinguishes an empty string from NULL, and delimiters inside values are escaped.
    #[test]
    fn values_stay_apart() {
        let rows = [
            vec!["".into(), Value::Null, "a\nb".into()],
            vec![" a".into(), "b c".into(), "d ".into()],
            vec!["it's".into(), "a|b".into(), "<&>".into()],
        ];
        let columns = ["a", "b", "c"];
        let shown = |mode| render(&format(mode), &columns, &rows);
        assert_eq!(
            shown(Mode::Csv),
            "a,b,c\n\"\",,\"a\nb\"\n\" a\",b c,\"d \"\nit's,a|b,<&>\n"
        );
        assert!(shown(Mode::Markdown).contains("| a\\|b |"));
        assert!(shown(Mode::Insert).ends_with("VALUES('it''s','a|b','<&>');\n"));
        assert!(shown(Mode::Html).contains("<TD>&lt;&amp;&gt;</TD>"));
    }

    /// `.separator` is honoured, including for values that contain the separator.
    #[test]
    fn separators_are_free() {
        let details = Details {
            separator: Some(";".to_owned()),
            row_end: Some("\r\n".to_owned()),
            ..Details::default()
        };
        let shown = |mode| {
            let format = Format {
                headers: false,
                ..format(mode)
            };
            let names = ["a".to_owned(), "b".to_owned()];
            let mut renderer = Renderer::with_details(&format, &details, &names);
            let mut out = Vec::new();
            renderer.row(&mut out, &["x;y".into(), 1.into()]).unwrap();
            renderer.finish(&mut out).unwrap();
            String::from_utf8(out).unwrap()
        };
        assert_eq!(shown(Mode::List), "x;y;1\r\n");
        assert_eq!(shown(Mode::Csv), "\"x;y\";1\r\n");
        assert_eq!(shown(Mode::Quote), "'x;y';1\r\n");
    }

    /// Mode names and their abbreviations are recognized, and other words are rejected.
    #[test]
    fn modes_have_names() {
        for mode in Mode::ALL {
            assert_eq!(Mode::from_name(mode.name()), Some(mode));
        }
        for (name, mode) in [
            ("columns", Some(Mode::Column)),
            ("LINES", Some(Mode::Line)),
            ("col", Some(Mode::Column)),
            ("ins", Some(Mode::Insert)),
            ("li", None),
            ("", None),
            ("xml", None),
        ] {
            assert_eq!(Mode::from_name(name), mode, "{name:?}");
        }
    }

    /// An empty result is well-formed.
    #[test]
    fn an_empty_result_is_well_formed() {
        assert_eq!(render(&format(Mode::Json), &["a"], &[]), "[]\n");
        assert_eq!(render(&format(Mode::Csv), &["a"], &[]), "a\n");
        assert_eq!(render(&format(Mode::Line), &["a"], &[]), "");
        assert_eq!(
            render(&format(Mode::Table), &["a"], &[]),
            "+---+\n| a |\n+---+\n+---+\n"
        );
    }

    /// JSON output stays valid for infinite numbers and preserves types.
    #[test]
    fn json_numbers() {
        let row = vec![
            Value::Float(f64::INFINITY),
            Value::Float(1.0),
            Value::Integer(i64::MIN),
            Value::Boolean(true),
        ];
        let text = render(&format(Mode::Json), &["a", "b", "c", "d"], &[row]);
        assert_eq!(
            text,
            "[{\"a\":9.0e+999,\"b\":1.0,\"c\":-9223372036854775808,\"d\":true}]\n"
        );
    }

    /// Stored control characters never reach a terminal.
    #[test]
    fn a_terminal_gets_no_control_characters() {
        for mode in Mode::ALL {
            let on_terminal = Format {
                terminal_columns: Some(80),
                ..format(mode)
            };
            let text = render(&on_terminal, &["a"], &[vec!["\x1b[2J\u{9b}x\x07\r".into()]]);
            let text = match mode {
                Mode::Spreadsheet => text.replace("\r\n", "\n"),
                _ => text,
            };
            let bad = text.chars().find(|c| c.is_control() && *c != '\n');
            // JSON escapes its own control characters; the others are escaped as in every mode.
            assert_eq!(bad, None, "{mode:?}: {text:?}");
        }
    }
}
