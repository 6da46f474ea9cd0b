//! Batches: sequences of conditional statements, from which clients build transactions.

use super::error::{RequestError, StreamError};
use super::model::{Batch, Condition};
use super::result::{Layout, ResultWriter};
use super::stream::Stream;
use crate::body::Output;
use crate::json;
use crate::node::Session;
use crate::refusal::Refusal;

/// Whether each earlier step succeeded. `None` if it was skipped.
type Ended = [Option<bool>];

impl Batch {
    /// Rejects conditions that do not refer to an earlier step.
    pub(super) fn check(&self) -> Result<(), Refusal> {
        let is_valid = |(nth, condition): (usize, Option<&Condition>)| {
            condition.is_none_or(|condition| condition.is_about_steps_before(nth))
        };
        let conditions = self.steps.iter().map(|step| step.condition.as_ref());
        if conditions.enumerate().all(is_valid) {
            return Ok(());
        }
        Err(Refusal::bad_request(
            "a batch condition must refer to an earlier step",
        ))
    }
}

impl Condition {
    fn is_about_steps_before(&self, nth: usize) -> bool {
        match self {
            Self::Ok { step } | Self::Error { step } => *step < nth,
            Self::Not { cond } => cond.is_about_steps_before(nth),
            Self::And { conds } | Self::Or { conds } => {
                conds.iter().all(|cond| cond.is_about_steps_before(nth))
            }
            Self::IsAutocommit => true,
        }
    }

    fn holds(&self, ended: &Ended, is_autocommit: bool) -> bool {
        let holds = |cond: &Self| cond.holds(ended, is_autocommit);
        match self {
            Self::Ok { step } => ended.get(*step) == Some(&Some(true)),
            Self::Error { step } => ended.get(*step) == Some(&Some(false)),
            Self::Not { cond } => !holds(cond),
            Self::And { conds } => conds.iter().all(holds),
            Self::Or { conds } => conds.iter().any(holds),
            Self::IsAutocommit => is_autocommit,
        }
    }
}

/// Whether the next step runs.
fn is_next(condition: Option<&Condition>, ended: &Ended, session: &impl Session) -> bool {
    condition.is_none_or(|condition| condition.holds(ended, !session.in_transaction()))
}

/// Completes the first error of a batch that has committed writes. Some clients send a script as a batch, and report
/// only this message.
fn with_progress<S>(mut error: StreamError, ended: &Ended, stream: &Stream<S>) -> StreamError {
    if ended.iter().all(|end| *end == Some(true)) {
        error.message.extend(stream.script.note(false));
    }
    error
}

/// Runs a batch, and writes its result as one object.
pub(super) async fn write<S: Session>(
    stream: &mut Stream<S>,
    batch: &Batch,
    out: &mut Output,
) -> Result<(), RequestError> {
    stream.begin_script();
    let mut ended = Vec::with_capacity(batch.steps.len());
    let mut errors: Vec<Option<StreamError>> = Vec::with_capacity(batch.steps.len());
    out.push(r#"{"step_results":["#);
    for (nth, step) in batch.steps.iter().enumerate() {
        if nth > 0 {
            out.push(",");
        }
        let start = out.position();
        let (end, error) = if is_next(step.condition.as_ref(), &ended, &stream.session) {
            match stream.execute(&step.stmt, out).await {
                Ok(()) => (Some(true), None),
                Err(RequestError::Statement(error)) => {
                    stream.discard_partial_result(out, start, &error)?;
                    (Some(false), Some(with_progress(error, &ended, stream)))
                }
                Err(request_error) => return Err(request_error),
            }
        } else {
            (None, None)
        };
        if end != Some(true) {
            out.push("null");
        }
        ended.push(end);
        errors.push(error);
    }
    out.push(r#"],"step_errors":["#);
    json::list(out.text(), &errors, |out, error| match error {
        Some(error) => error.write(out),
        None => out.push_str("null"),
    });
    out.push("]}");
    Ok(())
}

/// Runs a batch and streams its result as newline-delimited JSON.
pub(super) async fn write_lines<S: Session>(
    stream: &mut Stream<S>,
    batch: &Batch,
    out: &mut Output,
) -> Result<(), Refusal> {
    stream.begin_script();
    let mut ended = Vec::with_capacity(batch.steps.len());
    for (nth, step) in batch.steps.iter().enumerate() {
        if !is_next(step.condition.as_ref(), &ended, &stream.session) {
            ended.push(None);
            continue;
        }
        let (layout, wants_rows) = (
            Layout::Lines { step: nth },
            step.stmt.want_rows.unwrap_or(true),
        );
        let mut lines = ResultWriter::new(out, layout, wants_rows);
        match stream.run(&step.stmt, &mut lines).await {
            Ok(done) => {
                lines.finish(done);
                ended.push(Some(true));
            }
            Err(RequestError::Statement(error)) => {
                if stream.is_write(&step.stmt) {
                    lines.fail();
                }
                let text = out.text();
                json::number(
                    text,
                    format_args!(r#"{{"type":"step_error","step":{nth},"error":"#),
                );
                with_progress(error, &ended, stream).write(text);
                text.push_str("}\n");
                ended.push(Some(false));
            }
            Err(RequestError::Fatal(refusal)) => return Err(refusal),
        }
    }
    Ok(())
}
