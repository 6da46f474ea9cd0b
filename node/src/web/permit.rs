//! Authenticates HTTP requests, and tracks their senders' rights while they run.

use std::sync::Arc;

use ferrolite_http::{Authority, Credentials, Forwarded, Pending, Permit, Rights};
use ferrolite_users::{Level, schema};

use super::gate::HttpCaller;
use crate::users::{Subject, Users};

/// The sender of a request, and the database that the request is about.
struct Sender {
    subject: Subject,
    database: String,
}

impl Authority for Sender {
    fn rights(&self) -> Pending<'_, Rights> {
        Box::pin(async { rights(self.subject.rights(&self.database).await) })
    }

    fn revoked(&self, needed: Rights) -> Pending<'_, ()> {
        Box::pin(async move {
            let needed = match level(needed) {
                _ if needed.cluster => (schema::DATABASE.to_owned(), Level::Admin),
                Level::None if needed.status => return self.subject.loses_admission().await,
                level => (self.database.clone(), level),
            };
            self.subject.loses(&[needed]).await;
        })
    }
}

/// Authenticates a request, and issues its permit.
pub(super) async fn issue(
    users: &Arc<Users>,
    caller: &HttpCaller,
    credentials: &Credentials,
    forwarded: Forwarded<'_>,
    database: &str,
) -> Permit {
    caller.begin_check();
    let (mut subject, is_unchecked) =
        Subject::of_request(Arc::clone(users), &caller.caller, &claim(credentials)).await;
    // A proxy does not describe the client whose rights have to be watched. A client without a name is then
    // anonymous, unless it has more rights than that: then it is local to the forwarding node, or a node itself.
    if let Some(client) = subject.forwarding_for(forwarded.user) {
        let is_client = match forwarded.rights {
            _ if forwarded.user.is_some() => true,
            Some(granted) => rights(client.rights(database).await).covers(granted),
            None => false,
        };
        if is_client {
            subject = client;
        }
    }
    let (granted, is_provisional) = subject.provisional_rights(database).await;
    let granted = rights(granted);
    caller.end_check(granted != Rights::default());
    let permit = Permit::new(credentials, subject.name().await, forwarded.limit(granted));
    let permit = permit.provisional(is_unchecked || is_provisional);
    let permit = permit.with_caller(caller.caller.description());
    let database = database.to_owned();
    // The forwarded rights concern one database. On others, only an administrator has the rights of the node.
    let is_limited = forwarded.rights.is_some_and(|granted| !granted.cluster);
    let reader = subject.forwarding_for(None).filter(|_| is_limited);
    let permit = permit.with_extension(Arc::new(reader.unwrap_or_else(|| subject.clone())));
    permit.revocable_by(Arc::new(Sender { subject, database }))
}

pub(super) fn claim(credentials: &Credentials) -> ferrolite_users::Credentials {
    match credentials {
        Credentials::Nobody => ferrolite_users::Credentials::Nobody,
        Credentials::Password { name, password } => ferrolite_users::Credentials::Password {
            name: name.clone(),
            password: password.clone(),
        },
        Credentials::Token(token) => ferrolite_users::Credentials::Token(token.clone()),
    }
}

/// Rights in the terms of the HTTP crate.
pub(super) fn rights(rights: ferrolite_users::Rights) -> Rights {
    Rights {
        read: rights.database >= Level::Read,
        write: rights.database >= Level::Write,
        replace: rights.database >= Level::Admin,
        status: rights.status,
        cluster: rights.cluster,
    }
}

/// The level on a database that these rights amount to.
pub(super) fn level(rights: Rights) -> Level {
    match rights {
        Rights { replace: true, .. } => Level::Admin,
        Rights { write: true, .. } => Level::Write,
        Rights { read: true, .. } => Level::Read,
        _ => Level::None,
    }
}
