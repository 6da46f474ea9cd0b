//! Fetches and caches temporary credentials, for the services that `object_store` cannot be restricted to.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hyper::Request;
use object_store::CredentialProvider;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::super::clients::retry;
use super::no_credentials;
use super::{Failure, Transport};
use crate::http::Body;

/// Credentials are renewed this long before they expire.
const MARGIN: Duration = Duration::from_secs(120);
/// Bounds the lifetime that a service may claim.
const MAX_LIFETIME: Duration = Duration::from_secs(12 * 3600);

/// The protocol of a service that returns credentials as JSON.
pub(super) trait Issuer: Send + Sync {
    type Credential: Send + Sync;

    fn request(&self) -> Result<Request<Body>, Failure>;

    /// Extracts the credential and its remaining lifetime.
    fn parse(response: &Value) -> Option<(Self::Credential, Duration)>;
}

pub(super) struct Cached<I: Issuer> {
    issuer: I,
    transport: Transport,
    /// The credential and the time of its renewal.
    current: Mutex<Option<(Arc<I::Credential>, Instant)>>,
}

impl<I: Issuer> Cached<I> {
    pub(super) fn new(issuer: I, transport: Transport) -> Arc<Self> {
        Arc::new(Self {
            issuer,
            transport,
            current: Mutex::default(),
        })
    }

    async fn fetch(&self) -> Result<(I::Credential, Duration), Failure> {
        let (retry, start, mut retries) = (retry(), Instant::now(), 0);
        let response = loop {
            let result = self.transport.send(self.issuer.request()?).await;
            let may_retry = retries < retry.max_retries && start.elapsed() < retry.retry_timeout;
            match result {
                Err(failure) if failure.is_retryable() && may_retry => {}
                result => break result?,
            }
            sleep(retry.backoff.init_backoff * (1 << retries)).await;
            retries += 1;
        };
        let json = serde_json::from_slice(&response.body).unwrap_or_default();
        I::parse(&json).ok_or_else(|| no_credentials(&self.transport.place))
    }
}

impl<I: Issuer> fmt::Debug for Cached<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.transport.place)
    }
}

#[async_trait]
impl<I: Issuer> CredentialProvider for Cached<I> {
    type Credential = I::Credential;

    /// Concurrent callers wait for one renewal.
    async fn get_credential(&self) -> object_store::Result<Arc<I::Credential>> {
        let mut current = self.current.lock().await;
        if let Some((credential, renewal)) = &*current
            && Instant::now() < *renewal
        {
            return Ok(Arc::clone(credential));
        }
        let (credential, lifetime) = self.fetch().await?;
        let credential = Arc::new(credential);
        let renewal = Instant::now() + lifetime.min(MAX_LIFETIME).saturating_sub(MARGIN);
        *current = Some((Arc::clone(&credential), renewal));
        Ok(credential)
    }
}
