//! Statements whose clients want to know all of them: columns, rows, and what was done.

use std::sync::Arc;

use ferrolite_wire::Value;

use super::ClientDatabase;
use super::execution::Noting;
use crate::sessions::failure::Failure;
use crate::sessions::params::Params;
use crate::sessions::result_set::{Done, Head, Part, ResultSet};
use crate::sessions::staleness;
use crate::sessions::streaming::Client;
use crate::sessions::text::Text;

impl ClientDatabase {
    /// Runs a statement, and gives `client` its result.
    pub(super) async fn answer_uncounted(
        &mut self,
        text: Text,
        params: Vec<Value>,
        client: &mut impl Client<ResultSet>,
    ) -> Result<(), Failure> {
        if let Some((setting, end)) = self.settle_setting(&text)? {
            let shown = staleness::shown(setting, self.staleness);
            let end = end - text.start();
            return client.take(Part::of_setting(shown, end)).await;
        }
        if let Some(end) = self.settle_deletion(&text).await? {
            let end = end - text.start();
            return client.take(Part::of_setting(None, end)).await;
        }
        let (attempt, mut params) = (self.attempt(), Arc::new(Params::new(params)));
        let mut client = Noting {
            client,
            has_rows: false,
        };
        loop {
            self.get_ready(&attempt).await?;
            match self.share(&text, params).await? {
                Ok((effect, end)) => {
                    let known = self.statements()?.get(&text);
                    let parameters = known.map_or(0, |known| known.statement.parameter_count());
                    let done = Done {
                        effect,
                        parameters,
                        end: end - text.start(),
                    };
                    return client.take(Part::of_effect(Head::of_write(), done)).await;
                }
                Err(given_back) => params = given_back,
            }
            let ran = self.query_once::<ResultSet>(text.clone(), Arc::clone(&params), &mut client);
            match ran.await {
                Err(_) if !client.has_rows && self.may_repeat(&attempt) => {}
                done => return done,
            }
        }
    }

    /// What a statement is, without running it, and where the text goes on after it.
    pub(crate) async fn describe(&mut self, text: &Text) -> Result<(Head, usize), Failure> {
        let text = text.clone();
        self.prepare_by(move |session| session.describe(&text))
            .await
    }
}
