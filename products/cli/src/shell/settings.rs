//! What the user has set: how results look, and what is said besides them.

use super::pager::Pager;
use crate::render::{Details, Format, Mode};

/// See the [module](self).
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) mode: Mode,
    /// None until the user says: then it goes by mode and output.
    pub(super) headers: Option<bool>,
    pub(super) null_value: String,
    pub(super) details: Details,
    /// Whether times are shown.
    pub(super) timer: bool,
    /// Whether the number of changed rows is shown.
    pub(super) changes: bool,
    /// Whether statements are shown before they are run.
    pub(super) echo: bool,
    /// Whether their plans are.
    pub(super) plans: bool,
    /// What long results go through.
    pub(super) pager: Option<Pager>,
}

impl Settings {
    /// Another mode brings its own separators along.
    pub(super) fn set_mode(&mut self, mode: Mode, table: Option<String>) {
        self.mode = mode;
        self.details.separator = None;
        self.details.row_end = None;
        if table.is_some() {
            self.details.table = table;
        }
    }

    /// What stands between the fields of a file that is read, if that is said.
    pub(super) fn separator(&self) -> Option<&str> {
        match self.mode {
            Mode::Tabs => Some(self.details.separator.as_deref().unwrap_or("\t")),
            _ => self.details.separator.as_deref(),
        }
    }

    /// The format of a result for a terminal of this width, or for no terminal.
    pub(super) fn format(&self, terminal_columns: Option<usize>) -> Format {
        let by_default = self.mode.shows_headers(terminal_columns.is_some());
        Format {
            mode: self.mode,
            headers: self.headers.unwrap_or(by_default),
            null_value: self.null_value.clone(),
            terminal_columns,
        }
    }

    /// Whether the plan of a query is drawn for people; programs get its rows.
    pub(super) fn draws_plans(&self) -> bool {
        use Mode::{Box, Column, Line, List, Table};
        matches!(self.mode, Box | Column | Line | List | Table)
    }

    /// The settings, one a line, for `.show`.
    pub(super) fn show(&self, terminal_columns: Option<usize>) -> String {
        let on_off = |on: bool| if on { "on" } else { "off" };
        let widths = self.details.widths.iter().map(i32::to_string);
        let separator = self.details.separator.as_deref();
        format!(
            "      mode: {}\n   headers: {}\n nullvalue: {:?}\n separator: {}\n     width: {}\n     timer: {}\n   changes: {}\n      echo: {}\n       eqp: {}\n     pager: {}\n",
            self.mode.name(),
            on_off(self.format(terminal_columns).headers),
            self.null_value,
            separator.map_or("the mode's own".to_owned(), |text| format!("{text:?}")),
            widths.collect::<Vec<_>>().join(" "),
            on_off(self.timer),
            on_off(self.changes),
            on_off(self.echo),
            on_off(self.plans),
            on_off(self.pager.is_some()),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Protects: `.mode tabs` and `.separator` hold for `.import` too, and go with the mode that they were said for.
    #[test]
    fn separators_go_with_modes() {
        let mut settings = Settings {
            mode: Mode::List,
            headers: None,
            null_value: String::new(),
            details: Details::default(),
            timer: false,
            changes: false,
            echo: false,
            plans: false,
            pager: None,
        };
        assert_eq!(settings.separator(), None);
        settings.details.separator = Some(";".to_owned());
        assert_eq!(settings.separator(), Some(";"));
        settings.set_mode(Mode::Tabs, None);
        assert_eq!(settings.separator(), Some("\t"));
        settings.set_mode(Mode::Csv, None);
        assert_eq!(settings.separator(), None);
    }
}
