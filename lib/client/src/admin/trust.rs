//! The trust of a cluster that has a secret: invitations, the secret itself, and the CA.

use std::time::Duration;

use ferrolite_wire::{Request, Response, Secret, TrustAction};

use super::{Node, Retry, unexpected};
use crate::{Client, Result};

impl Client {
    /// Returns a string that admits one node within `validity`. This is a Ferrolite extension.
    ///
    /// # Errors
    /// Returns [`Error::Server`](crate::Error::Server) if the client is no administrator, or the cluster has no secret.
    pub async fn invite(&self, validity: Duration) -> Result<String> {
        self.trust(TrustAction::Invite {
            seconds: validity.as_secs(),
        })
        .await
    }

    /// Replaces the cluster secret with one from `ferrolite secret`, and withdraws all invitations. Members and clients are not affected,
    /// unless the CA is replaced too: `with_authority` makes all client strings and CA files invalid.
    ///
    /// # Errors
    /// Same as [`invite`](Self::invite).
    pub async fn rotate_secret(&self, secret: &str, with_authority: bool) -> Result<()> {
        let secret = Secret(secret.to_owned());
        self.trust(TrustAction::Rotate {
            secret,
            with_authority,
        })
        .await
        .map(drop)
    }

    /// Returns the certificate of the cluster's CA in PEM format, for other clients than ours.
    ///
    /// # Errors
    /// Returns [`Error::Server`](crate::Error::Server) if the cluster has no secret.
    pub async fn authority(&self) -> Result<String> {
        self.trust(TrustAction::Authority).await
    }

    /// Makes a cluster with certificates from files forget the revocations that it has replicated. Those in a node's file still apply.
    ///
    /// # Errors
    /// Returns [`Error::Server`](crate::Error::Server) if the client is no administrator, or the cluster has no such certificates.
    pub async fn forget_revocations(&self) -> Result<()> {
        self.trust(TrustAction::ForgetRevocations).await.map(drop)
    }

    /// Every action can be repeated: a lost invitation only expires.
    pub(super) async fn trust(&self, action: TrustAction) -> Result<String> {
        match self.call(Request::Trust { action }, Retry::Always).await? {
            (_, Response::Status { json }) => Ok(json),
            (request, other) => Err(unexpected(&request, &other)),
        }
    }
}

impl Node {
    /// The bytes of the server's configuration, as a JSON array. Not part of the stable API.
    #[doc(hidden)]
    pub async fn configuration(&mut self) -> Result<String> {
        self.json(Request::Trust {
            action: TrustAction::Configuration,
        })
        .await
    }
}
