//! Execution of one statement and display of its result.

use std::io::Write;
use std::time::{Duration, Instant};

use ferrolite_wire::Value;

use super::catalog::missing;
use super::connection::{RowSink, StatementOutcome};
use super::pager::Paged;
use super::runner::{Shell, counted};
use super::{caret, query_plan};
use crate::error::{Error, Result};
use crate::render::{Details, Format, Mode, Renderer, cell, formula};
use crate::sql::classify;

/// Renders rows to the shell's output.
struct ToOutput<'s> {
    paged: Paged<'s>,
    format: Format,
    details: &'s Details,
    renderer: Option<Renderer>,
    /// Whether the output is plain CSV or TSV, and no formula has been reported yet.
    reports_formulas: bool,
}

impl RowSink for ToOutput<'_> {
    fn columns(&mut self, columns: &[String]) -> Result<()> {
        self.renderer = Some(Renderer::with_details(&self.format, self.details, columns));
        if self.format.headers {
            columns.iter().for_each(|name| self.report_formula(name));
        }
        Ok(())
    }

    fn row(&mut self, values: Vec<Value>) -> Result<()> {
        for value in &values {
            if let Value::Text(text) | Value::Iso8601(text) = value {
                self.report_formula(text);
            }
        }
        let Some(renderer) = &mut self.renderer else {
            return Ok(());
        };
        let written = renderer.row(&mut self.paged, &values);
        written.map_err(|source| self.paged.output().error(source))
    }
}

impl ToOutput<'_> {
    fn report_formula(&mut self, text: &str) {
        if self.reports_formulas && formula::is_formula(text) {
            self.reports_formulas = false;
            eprintln!(
                "warning: a spreadsheet would run the text {:?} as a formula; for spreadsheets, use --mode spreadsheet",
                cell::truncate(text.into(), 30)
            );
        }
    }

    /// Ends the result, even after an error: buffered rows are shown and JSON is closed.
    fn finish(mut self) -> Result<()> {
        let rendered = match self.renderer.take() {
            Some(renderer) if !self.paged.user_quit() => renderer.finish(&mut self.paged),
            _ => Ok(()),
        };
        self.paged.finish(rendered)
    }
}

impl Shell {
    pub(super) async fn run_statement(&mut self, sql: &str) -> Result<()> {
        self.pointer = None;
        if self.settings.echo {
            self.output.print(&format!("{sql}\n"))?;
        }
        let ran = self.run_and_show(sql).await;
        if let Err(Error::Statement(ferrolite_client::Error::Server { message, .. })) = &ran {
            let suggestion =
                caret::suggestion(sql).map(|suggestion| format!("  hint: {suggestion}"));
            self.pointer = suggestion.or_else(|| caret::point(sql, message));
            // A script that continues after errors searches only once.
            if let Some(table) = message.strip_prefix("no such table: ")
                && self.failures == 0
            {
                let connection = &self.connection;
                let searching =
                    Box::pin(async { Ok(missing::table_hint(connection, table).await) });
                if let Some(hint) = self.interrupts.or_interrupt(searching).await? {
                    let hint = format!("  hint: {}", cell::escape_controls(hint.into(), false));
                    let lines: Vec<String> =
                        self.pointer.take().into_iter().chain([hint]).collect();
                    self.pointer = Some(lines.join("\n"));
                }
            }
        }
        ran
    }

    async fn run_and_show(&mut self, sql: &str) -> Result<()> {
        let values = self.parameters.values_for(sql);
        if query_plan::is_query_plan(sql) && self.settings.draws_plans() {
            return self.show_plan(sql, &values).await;
        }
        let kind = classify(sql);
        if self.settings.plans && (kind.is_read_only || kind.counts_changes) {
            let explained = format!("EXPLAIN QUERY PLAN {sql}");
            // The statement itself reports the other errors.
            if let Err(error) = self.show_plan(&explained, &values).await
                && error.is_state_lost()
            {
                return Err(error);
            }
        }
        let started = Instant::now();
        let pager = self.settings.pager.clone().filter(|_| self.is_typed());
        let mut format = self.settings.format(self.output.terminal_columns());
        if format.mode == Mode::List && query_plan::is_program(sql) {
            // Use sqlite3's layout for bytecode listings.
            format.mode = Mode::Column;
            format.headers = true;
        }
        if format.mode == Mode::Spreadsheet && kind.returns_rows {
            self.output.mark_as_utf8()?;
        }
        let is_plain = matches!(format.mode, Mode::Csv | Mode::Tabs);
        let mut sink = ToOutput {
            reports_formulas: is_plain && !self.output.is_terminal(),
            format,
            paged: Paged::new(&mut self.output, pager),
            details: &self.settings.details,
            renderer: None,
        };
        let running = self.connection.run_with(sql, &values, &mut sink);
        let ran = self.interrupts.or_interrupt(running).await;
        let elapsed = started.elapsed();
        let user_quit = sink.paged.user_quit();
        let finished = sink.finish();
        if user_quit {
            return finished;
        }
        let done = ran?;
        finished?;
        self.summarise(sql, done, elapsed)
    }

    async fn show_plan(&mut self, sql: &str, values: &[Value]) -> Result<()> {
        let mut rows = Vec::new();
        let running = self.connection.run_with(sql, values, &mut rows);
        self.interrupts.or_interrupt(running).await?;
        self.output.print(&query_plan::draw(&rows))
    }

    /// Prints the shell's own text, through the pager if it is long.
    pub(super) fn show_pages(&mut self, text: &str) -> Result<()> {
        let pager = self.settings.pager.clone().filter(|_| self.is_typed());
        let text = match self.output.is_terminal() {
            true => cell::escape_controls(text.into(), true),
            false => text.into(),
        };
        let mut paged = Paged::new(&mut self.output, pager);
        let written = paged.write_all(text.as_bytes());
        paged.finish(written)
    }

    /// Prints the summary line below a result.
    fn summarise(&mut self, sql: &str, done: StatementOutcome, elapsed: Duration) -> Result<()> {
        let changed = match done {
            StatementOutcome::Changed(rows) if classify(sql).counts_changes => Some(rows),
            _ => None,
        };
        if let Some(changed) = changed {
            self.changed_rows.0 = changed;
            self.changed_rows.1 = self.changed_rows.1.saturating_add(changed);
        }
        if self.settings.changes {
            let (last, total) = self.changed_rows;
            let line = format!("changes: {last}   total_changes: {total}\n");
            self.output.print(&line)?;
        }
        if !self.prints_summary() {
            return Ok(());
        }
        let what = match (done, changed) {
            (StatementOutcome::Rows(rows), _) => Some(counted(rows, "row")),
            (_, Some(changed)) => Some(format!("{} changed", counted(changed, "row"))),
            _ => None,
        };
        let time = self.settings.timer.then(|| duration(elapsed));
        let parts: Vec<String> = what.into_iter().chain(time).collect();
        if parts.is_empty() {
            return Ok(());
        }
        let line = format!("({})\n", parts.join(", "));
        if self.output.is_terminal() {
            self.output.print(&line)
        } else {
            // The output is for a program, so the time goes to standard error.
            eprint!("{line}");
            Ok(())
        }
    }

    /// Whether a summary line is printed below each result.
    pub(super) fn prints_summary(&self) -> bool {
        self.is_typed() || (self.settings.timer && !self.is_interactive)
    }
}

/// Formats a duration with up to three digits: `0.12 ms`, `3.2 ms`, `1.25 s`.
fn duration(elapsed: Duration) -> String {
    let ms = elapsed.as_secs_f64() * 1e3;
    match ms {
        _ if ms < 1.0 => format!("{ms:.2} ms"),
        _ if ms < 100.0 => format!("{ms:.1} ms"),
        _ if ms < 1000.0 => format!("{ms:.0} ms"),
        _ => format!("{:.2} s", ms / 1e3),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Durations are formatted readably.
    #[test]
    fn times_read_well() {
        assert_eq!(duration(Duration::from_micros(123)), "0.12 ms");
        assert_eq!(duration(Duration::from_micros(3210)), "3.2 ms");
        assert_eq!(duration(Duration::from_millis(345)), "345 ms");
        assert_eq!(duration(Duration::from_millis(1250)), "1.25 s");
    }
}
