//! Query results as text, in the formats people and programs want.
//!
//! A result is written while it arrives. The formats that need no look ahead (CSV, JSON, list, line and
//! others) write each row at once; those that draw columns ([`grid`]) hold the first rows back to learn how wide
//! the columns are, up to a bound, and keep to these widths afterwards. So a SELECT of a million rows
//! needs the memory of a thousand.
//!
//! What is written is meant for one of two readers. A *terminal* gets values cut to the window's width
//! and never gets a control character, whatever the database holds: a stored escape sequence must not
//! repaint somebody's screen. A *file or pipe* gets every value whole.

pub mod cell;
pub mod grid;
mod plain;

use std::io::{self, Write};

use ferrolite_wire::Value;

pub use grid::GridStyle;

/// How a result is laid out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Mode {
    /// Columns between lines of `-`, `|` and `+`.
    Table,
    /// Columns between lines drawn with box characters.
    Box,
    /// A table as Markdown writes it.
    Markdown,
    /// Columns with nothing but blanks between them.
    Column,
    /// Comma-separated values, quoted where needed (RFC 4180, lines end with a newline).
    Csv,
    /// An array of objects, one row a line. Blobs are texts of hexadecimal digits.
    Json,
    /// One `column = value` a line, rows apart by an empty line.
    Line,
    /// Values separated by `|`, the way of sqlite3.
    List,
    /// Values separated by tabs.
    Tabs,
    /// Values as SQL writes them, separated by commas.
    Quote,
    /// INSERT statements.
    Insert,
    /// Rows of an HTML table.
    Html,
}

impl Mode {
    /// All modes, in the order in which they are offered.
    pub const ALL: [Self; 12] = [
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
    ];

    /// The mode's name, as `.mode` takes it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Table => "table",
            Self::Box => "box",
            Self::Markdown => "markdown",
            Self::Column => "column",
            Self::Csv => "csv",
            Self::Json => "json",
            Self::Line => "line",
            Self::List => "list",
            Self::Tabs => "tabs",
            Self::Quote => "quote",
            Self::Insert => "insert",
            Self::Html => "html",
        }
    }

    /// The mode with this name, which may be cut short or, as sqlite3 takes it, in the plural (`columns`, `lines`).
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

    /// Whether column names are shown unless somebody says otherwise: the modes in which sqlite3 leaves them out do so too,
    /// unless a person watches who cannot take them for a row.
    pub fn shows_headers(self, on_terminal: bool) -> bool {
        match self {
            Self::List => on_terminal,
            Self::Tabs | Self::Quote | Self::Insert | Self::Html => false,
            _ => true,
        }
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

/// Everything that decides how a result looks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Format {
    /// The layout.
    pub mode: Mode,
    /// Whether column names are written, in the modes that can do without.
    pub headers: bool,
    /// What stands for NULL. JSON writes `null` whatever this is.
    pub null_value: String,
    /// The width of the terminal that the result goes to, in columns; none for a file or a pipe.
    pub terminal_columns: Option<usize>,
}

/// What else can be said about some of the layouts. By default each has its own way.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Details {
    /// What stands between the values of a row, in list, tabs, quote and CSV.
    pub separator: Option<String>,
    /// What ends a row there.
    pub row_end: Option<String>,
    /// The table that INSERT statements name.
    pub table: Option<String>,
    /// How wide columns are, from the first on; below zero they are aligned to the right, and 0 is as wide as needed.
    /// On a terminal longer texts are cut, elsewhere they need more room.
    pub widths: Vec<i32>,
}

/// Writes one result. Made when the column names are known, given each row, and finished.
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

    /// The same where more was said than the format.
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

    /// Writes a row, or holds it back until the widths are known.
    ///
    /// # Errors
    /// What `out` reports.
    pub fn row(&mut self, out: &mut dyn Write, values: &[Value]) -> io::Result<()> {
        match &mut self.layout {
            Layout::Grid(grid) => grid.row(out, values),
            Layout::Plain(plain) => plain.row(out, values),
        }
    }

    /// Ends the result.
    ///
    /// # Errors
    /// What `out` reports.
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

    /// Protects: what each mode looks like, values of every width and kind of character included.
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
                "[{\"id\":1,\"name\":\"Ann, \\\"A\\\"\",\"x\":null},\n{\"id\":20,\"name\":\"größe 漢\",\"x\":\"01FF\"}]\n",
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

    /// Protects: who reads CSV can tell an empty text from no value; and texts that would end a cell, or a statement, too early.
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

    /// Protects: `.separator`, also where a value has the separator in it.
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

    /// Protects: what people type for a mode, and that a wrong word is no mode.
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

    /// Protects: scripts that read an empty result.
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

    /// Protects: JSON stays JSON for numbers that it has no word for, and keeps types apart.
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

    /// Protects: a terminal from what is stored in a database.
    #[test]
    fn a_terminal_gets_no_control_characters() {
        for mode in Mode::ALL {
            let on_terminal = Format {
                terminal_columns: Some(80),
                ..format(mode)
            };
            let text = render(&on_terminal, &["a"], &[vec!["\x1b[2J\u{9b}x\x07\r".into()]]);
            let bad = text.chars().find(|c| c.is_control() && *c != '\n');
            // JSON escapes what JSON calls control characters; the others are escaped like everywhere.
            assert_eq!(bad, None, "{mode:?}: {text:?}");
        }
    }
}
