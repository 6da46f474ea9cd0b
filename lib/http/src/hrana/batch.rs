//! Batches: statements with conditions, by which clients make transactions.

use super::model::{Batch, Condition};
use super::problem::{Problem, Trouble};
use super::result::{Form, Results};
use super::stream::{Stream, take_back};
use crate::body::Output;
use crate::json;
use crate::node::Session;
use crate::refusal::Refusal;

/// How the steps before have ended. Nothing: one was not run.
type Ended = [Option<bool>];

impl Batch {
    /// Refuses conditions about steps that do not come before.
    fn check(&self) -> Result<(), Refusal> {
        let is_sound = |(nth, condition): (usize, Option<&Condition>)| {
            condition.is_none_or(|condition| condition.is_about_steps_before(nth))
        };
        let conditions = self.steps.iter().map(|step| step.condition.as_ref());
        if conditions.enumerate().all(is_sound) {
            return Ok(());
        }
        Err(Refusal::bad(
            "a condition names a step that does not come before",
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

/// Whether the next step is to be run.
fn is_next(condition: Option<&Condition>, ended: &Ended, session: &impl Session) -> bool {
    condition.is_none_or(|condition| condition.holds(ended, !session.in_transaction()))
}

/// Runs a batch, and writes its result as one object.
pub(super) async fn write<S: Session>(
    stream: &mut Stream<S>,
    batch: &Batch,
    out: &mut Output,
) -> Result<(), Trouble> {
    batch.check()?;
    let mut ended = Vec::with_capacity(batch.steps.len());
    let mut problems: Vec<Option<Problem>> = Vec::with_capacity(batch.steps.len());
    out.push(r#"{"step_results":["#);
    for (nth, step) in batch.steps.iter().enumerate() {
        if nth > 0 {
            out.push(",");
        }
        let start = out.position();
        let (end, problem) = if is_next(step.condition.as_ref(), &ended, &stream.session) {
            match stream.execute(&step.stmt, out).await {
                Ok(()) => (Some(true), None),
                Err(Trouble::Here(problem)) => {
                    take_back(out, start, &problem)?;
                    (Some(false), Some(problem))
                }
                Err(trouble) => return Err(trouble),
            }
        } else {
            (None, None)
        };
        if end != Some(true) {
            out.push("null");
        }
        ended.push(end);
        problems.push(problem);
    }
    out.push(r#"],"step_errors":["#);
    json::list(out.text(), &problems, |out, problem| match problem {
        Some(problem) => problem.write(out),
        None => out.push_str("null"),
    });
    out.push("]}");
    Ok(())
}

/// Runs a batch, and writes what comes of it in lines, while it comes.
pub(super) async fn write_lines<S: Session>(
    stream: &mut Stream<S>,
    batch: &Batch,
    out: &mut Output,
) -> Result<(), Refusal> {
    batch.check()?;
    let mut ended = Vec::with_capacity(batch.steps.len());
    for (nth, step) in batch.steps.iter().enumerate() {
        if !is_next(step.condition.as_ref(), &ended, &stream.session) {
            ended.push(None);
            continue;
        }
        let (form, wants_rows) = (
            Form::Lines { step: nth },
            step.stmt.want_rows.unwrap_or(true),
        );
        let mut lines = Results::new(out, form, wants_rows);
        match stream.run(&step.stmt, &mut lines).await {
            Ok(done) => {
                lines.finish(done);
                ended.push(Some(true));
            }
            Err(Trouble::Here(problem)) => {
                let text = out.text();
                json::number(
                    text,
                    format_args!(r#"{{"type":"step_error","step":{nth},"error":"#),
                );
                problem.write(text);
                text.push_str("}\n");
                ended.push(Some(false));
            }
            Err(Trouble::Whole(refusal)) => return Err(refusal),
        }
    }
    Ok(())
}
