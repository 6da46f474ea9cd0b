//! The rights of a request's sender, and their revocation while the request runs.

use std::any::Any;
use std::borrow::Cow;
use std::fmt;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use ferrolite_wire::ErrorCode;
use hyper::body::Body as _;

use crate::access::{Credentials, Rights};
use crate::body::guarded::Guarded;
use crate::body::{Body, CHUNK_BYTES};
use crate::failure::Failure;

/// A future that an [`Authority`] returns.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Tracks the rights of one authenticated sender on one database as they change.
pub trait Authority: Send + Sync {
    /// The sender's current rights, including every change that the node has applied.
    fn rights(&self) -> Pending<'_, Rights>;

    /// Completes when the sender no longer has all of the `needed` rights.
    fn revoked(&self, needed: Rights) -> Pending<'_, ()>;
}

/// The sender of a request and their rights. The default permit allows nothing.
#[derive(Clone, Default)]
pub struct Permit {
    rights: Rights,
    user: Option<Arc<str>>,
    /// Identifies a sender who has no user name.
    token: Option<Arc<str>>,
    caller: Option<Cow<'static, str>>,
    /// None if the rights never change.
    authority: Option<Arc<dyn Authority>>,
    extension: Option<Arc<dyn Any + Send + Sync>>,
    /// The node could not determine the sender's rights, so a later request may get more.
    is_provisional: bool,
    may_have_lost_name: bool,
}

impl fmt::Debug for Permit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Permit")
            .field("rights", &self.rights)
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}

/// Permits are equal if they give the same sender the same rights.
impl PartialEq for Permit {
    fn eq(&self, other: &Self) -> bool {
        self.has_sender_of(other) && self.caller == other.caller && self.rights == other.rights
    }
}

impl Eq for Permit {}

impl Permit {
    /// A permit for a sender who presented `credentials`. Its rights never change.
    pub fn new(credentials: &Credentials, user: Option<Arc<str>>, rights: Rights) -> Self {
        let token = match credentials {
            Credentials::Token(token) if user.is_none() => Some(Arc::from(token.as_str())),
            _ => None,
        };
        Self {
            rights,
            user,
            token,
            ..Self::default()
        }
    }

    /// The same permit, marked if the node could not determine the sender's rights at the moment: it has not loaded the users, or
    /// logins are throttled.
    #[must_use]
    pub fn provisional(self, is_provisional: bool) -> Self {
        Self {
            is_provisional,
            ..self
        }
    }

    pub(crate) fn with_lost_name(self, may_have_lost_name: bool) -> Self {
        Self {
            may_have_lost_name,
            ..self
        }
    }

    /// Whether the request names no database, and its client may have dropped the name from its URL. libSQL's clients do that unless
    /// a slash follows the name.
    pub fn may_have_lost_name(&self) -> bool {
        self.may_have_lost_name
    }

    pub(crate) fn is_provisional(&self) -> bool {
        self.is_provisional
    }

    /// The same permit with a description of the identity that the transport has established. If the request is
    /// forwarded, the other node receives it in [`Node::forwarded_caller`](crate::Node::forwarded_caller).
    #[must_use]
    pub fn with_caller(self, description: Cow<'static, str>) -> Self {
        Self {
            caller: Some(description),
            ..self
        }
    }

    pub(crate) fn caller(&self) -> Option<&str> {
        self.caller.as_deref()
    }

    pub(crate) fn with_rights(&self, rights: Rights) -> Self {
        Self {
            rights,
            ..self.clone()
        }
    }

    /// The same permit, which `authority` can revoke.
    #[must_use]
    pub fn revocable_by(self, authority: Arc<dyn Authority>) -> Self {
        Self {
            authority: Some(authority),
            ..self
        }
    }

    /// The same permit with a value of its issuer, such as the sender's identity for checks on other databases.
    #[must_use]
    pub fn with_extension(self, extension: Arc<dyn Any + Send + Sync>) -> Self {
        Self {
            extension: Some(extension),
            ..self
        }
    }

    /// The [issuer's value](Self::with_extension), if it has this type.
    pub fn extension<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        self.extension.clone()?.downcast().ok()
    }

    /// The sender's rights when the request arrived.
    pub fn rights(&self) -> Rights {
        self.rights
    }

    /// The user's name, if the sender has one.
    pub fn user(&self) -> Option<&Arc<str>> {
        self.user.as_ref()
    }

    /// Whether both permits were issued to the same user, or to bearers of the same token.
    pub fn has_sender_of(&self, other: &Self) -> bool {
        self.user == other.user && self.token == other.token
    }

    /// Fails if the sender no longer has the `needed` rights.
    pub(crate) async fn check(&self, needed: Rights) -> Result<(), Failure> {
        match &self.authority {
            Some(authority) if !authority.rights().await.covers(needed) => Err(revocation()),
            _ => Ok(()),
        }
    }

    /// Completes when the sender no longer has the `needed` rights.
    pub(crate) async fn revoked(&self, needed: Rights) {
        match &self.authority {
            Some(authority) => authority.revoked(needed).await,
            None => std::future::pending().await,
        }
    }

    /// Makes a body that is still being produced end when the sender loses one of the `needed` rights.
    pub(crate) fn guard(self, needed: Rights, body: Body) -> Body {
        let is_small = |length| length <= CHUNK_BYTES as u64;
        let is_done =
            matches!(body, Body::Whole(_)) || body.size_hint().exact().is_some_and(is_small);
        if self.authority.is_none() || is_done {
            return body;
        }
        Body::Guarded(Guarded::new(body, async move {
            self.revoked(needed).await;
            revocation()
        }))
    }

    /// Runs `work`, and abandons it when the sender loses one of the `needed` rights.
    pub(crate) async fn during<T, E: From<Failure>>(
        &self,
        needed: Rights,
        mut work: Pin<&mut impl Future<Output = Result<T, E>>>,
    ) -> Result<T, E> {
        let mut revoked = pin!(self.revoked(needed));
        let mut has_begun = false;
        poll_fn(|context| {
            // Work that completes at once is never watched. Later the watch comes first, because busy work would use up the task's
            // budget before it.
            let mut is_revoked = has_begun && revoked.as_mut().poll(context).is_ready();
            if !is_revoked && let Poll::Ready(done) = work.as_mut().poll(context) {
                return Poll::Ready(done);
            }
            if !std::mem::replace(&mut has_begun, true) {
                is_revoked = revoked.as_mut().poll(context).is_ready();
            }
            match is_revoked {
                true => Poll::Ready(Err(revocation().into())),
                false => Poll::Pending,
            }
        })
        .await
    }
}

fn revocation() -> Failure {
    Failure::new(
        ErrorCode::AUTH,
        "not authorized: access was revoked while the request ran; writes that were already being committed may have taken effect",
    )
}
