//! The loop of the adapters in Rust, which cancel calls by dropping their futures.

use std::collections::BTreeMap;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::{LocalSet, spawn_local};

use crate::protocol::{Cancel, Kind, Outcome, Report, Request};

/// The requests of one connection.
pub type Requests = mpsc::UnboundedReceiver<Request>;
/// The meaning and the text of an error.
pub type Failure = (Outcome, String);

/// Runs `connection` for each connection, until standard input ends.
///
/// # Errors
/// Returns an error if a request is malformed.
pub async fn serve(connection: impl AsyncFn(Requests) + 'static) -> std::io::Result<()> {
    let (sender, mut lines) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        std::io::stdin()
            .lines()
            .try_for_each(|line| sender.send(line))
    });
    let (connection, mut open) = (Rc::new(connection), BTreeMap::new());
    let dispatch = async {
        while let Some(line) = lines.recv().await {
            let request: Request = serde_json::from_str(&line?)?;
            let sender = open.entry(request.connection).or_insert_with(|| {
                let ((sender, requests), connection) =
                    (mpsc::unbounded_channel(), Rc::clone(&connection));
                spawn_local(async move { connection(requests).await });
                sender
            });
            sender.send(request).map_err(std::io::Error::other)?;
        }
        Ok(())
    };
    LocalSet::new().run_until(dispatch).await
}

impl Request {
    /// Returns the statements as one string.
    pub fn sql(&self) -> String {
        let texts: Vec<_> = self.statements.iter().map(|it| it.sql.as_str()).collect();
        texts.join("; ")
    }

    /// Whether the result is reported.
    pub fn is_read(&self) -> bool {
        self.statements.iter().all(|it| it.kind == Kind::Read)
    }

    /// Writes the report.
    pub fn report(&self, result: Result<Vec<String>, Failure>) {
        let (values, (outcome, error)) = match result {
            Ok(values) => (values, (Outcome::Ok, String::new())),
            Err(failure) => (Vec::new(), failure),
        };
        let report = Report {
            connection: self.connection,
            outcome,
            values,
            error,
        };
        println!("{}", serde_json::json!(report));
    }

    /// Runs `call`, or drops it at the point of cancellation.
    ///
    /// # Errors
    /// Returns the classified error of the call, or the cancellation.
    pub async fn run<T, E: ToString>(
        &self,
        call: impl Future<Output = Result<T, E>>,
        classify: fn(&E) -> Outcome,
    ) -> Result<T, Failure> {
        let result = cancelled(self.cancel, call).await;
        let result = result.ok_or((Outcome::Unknown, "cancelled".to_owned()))?;
        result.map_err(|error| (classify(&error), error.to_string()))
    }
}

async fn cancelled<T>(cancel: Option<Cancel>, call: impl Future<Output = T>) -> Option<T> {
    let mut call = pin!(call);
    let mut waits = 0;
    let counted = poll_fn(|context| match call.as_mut().poll(context) {
        Poll::Ready(result) => Poll::Ready(Some(result)),
        Poll::Pending => {
            waits += 1;
            match cancel == Some(Cancel::Waits(waits)) {
                true => Poll::Ready(None),
                false => Poll::Pending,
            }
        }
    });
    let timeout = async {
        match cancel {
            Some(Cancel::Milliseconds(limit)) => {
                tokio::time::sleep(Duration::from_millis(limit)).await;
            }
            _ => pending().await,
        }
    };
    tokio::select! {
        result = counted => result,
        () = timeout => None,
    }
}
