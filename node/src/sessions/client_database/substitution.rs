//! Replaces a statement that is not cached by its [shape](crate::sessions::statements::shapes).

use std::sync::Arc;

use ferrolite_wire::Value;

use super::{ClientDatabase, SessionState};
use crate::sessions::client_session::{ClientSession, ExecutionMode};
use crate::sessions::route::Route;
use crate::sessions::statements::shapes::Candidate;
use crate::sessions::text::{Original, Text};

impl ClientDatabase {
    /// Makes `text` refer to the cache's entry for it. Returns false if it is SQL that is not cached.
    pub(super) fn find(&mut self, text: &mut Text) -> bool {
        self.statements().is_ok_and(|it| it.find(text))
    }

    /// Replaces a statement and the values of its parameters, if it has a usable shape.
    pub(super) async fn substitute(
        &mut self,
        text: &mut Text,
        values: &mut Vec<Value>,
    ) -> Option<Original> {
        let (Text::Sql { sql, at }, SessionState::Open(session)) = (&*text, &mut self.state) else {
            return None;
        };
        let is_eager = session.thresholds.eager_shapes;
        let candidate = (session.statements).observe(sql.get(*at..)?, &session.sql, is_eager)?;
        if values.len() > candidate.parameters {
            return None;
        }
        let known = session.statements.touch(&candidate.sql);
        let shape = known.unwrap_or_else(|| candidate.sql.as_str().into());
        if let Some(key) = candidate.unchecked {
            let (statement, shape) = (Arc::<str>::from(candidate.statement), Arc::clone(&shape));
            let check = move |session: &mut ClientSession, mode: ExecutionMode| {
                session.begin();
                let allowance = session.allowance(mode);
                let checked = Candidate::check(&session.sql, &statement, &shape, allowance)?;
                Ok(session.statements.conclude(key, &shape, checked))
            };
            // The statement itself reports an error.
            if !matches!(Box::pin(self.compile(check)).await, Ok(Ok(true))) {
                return None;
            }
        }
        let original = Original {
            len: candidate.statement.len(),
            parameters: candidate.parameters,
        };
        *values = candidate.values(values)?;
        *text = Text::Sql { sql: shape, at: 0 };
        self.session().ok()?.took(Route::Shape);
        Some(original)
    }
}
