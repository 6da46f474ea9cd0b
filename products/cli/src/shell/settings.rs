//! The shell's settings: output format and additional output.

use super::pager::Pager;
use crate::render::{Details, Format, Mode};

/// The settings that dot commands change.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) mode: Mode,
    /// `None` until the user sets it. The default depends on the mode and the output.
    pub(super) headers: Option<bool>,
    pub(super) null_value: String,
    pub(super) details: Details,
    /// Whether times are shown.
    pub(super) timer: bool,
    /// Whether the number of changed rows is shown.
    pub(super) changes: bool,
    /// Whether statements are shown before they are run.
    pub(super) echo: bool,
    /// Whether query plans are shown.
    pub(super) plans: bool,
    /// The pager for long results.
    pub(super) pager: Option<Pager>,
}

impl Settings {
    /// Sets the mode and resets the separators to its defaults. `table` is the name in INSERT statements.
    pub(super) fn set_mode(&mut self, mode: Mode, table: Option<String>) {
        self.mode = mode;
        self.details.separator = None;
        self.details.row_end = None;
        self.details.table = table.or(self.details.table.take());
    }

    /// Returns the field separator for `.import`, if the settings specify one.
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

    /// Whether query plans are drawn as trees. Machine-readable modes output the rows instead.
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
            separator.map_or("default for the mode".to_owned(), |text| format!(
                "{text:?}"
            )),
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

    /// `.mode tabs` and `.separator` also apply to `.import`, and a mode change resets the separator.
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
