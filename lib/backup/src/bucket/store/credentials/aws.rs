//! Credentials for S3: access keys, instance roles, container roles and web identity.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use async_trait::async_trait;
use hyper::Request;
use hyper::header::AUTHORIZATION;
use object_store::CredentialProvider;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential, AwsCredentialProvider};
use serde_json::Value;
use url::Url;

use super::super::clients::retry;
use super::cache::{Cached, Issuer};
use super::{
    Checked, Failure, Kind, Service, Transport, address, build_failed, connect, is_header_value,
    read_token,
};
use crate::Error;
use crate::config::{AwsIdentity, Secret, Source, Store};
use crate::http::Body;

pub(super) fn provider(
    store: &Store,
    identity: &AwsIdentity,
) -> Result<AwsCredentialProvider, Error> {
    let checked = |inner, place: &str, token_file| -> AwsCredentialProvider {
        Arc::new(Checked {
            inner,
            place: place.to_owned(),
            token_file,
            is_valid: |keys: &AwsCredential| {
                is_header_value(&keys.key_id) && keys.token.as_deref().is_none_or(is_header_value)
            },
        })
    };
    Ok(match identity {
        AwsIdentity::Keys(source) => checked(Arc::new(Keys(source.clone())), "access_key_id", None),
        AwsIdentity::Instance { endpoint } => {
            let (url, transport) = connect(store, endpoint, Service::Metadata)?;
            let builder = AmazonS3Builder::new().with_metadata_endpoint(address::base(&url));
            checked(extract(builder, &transport)?, &transport.place, None)
        }
        AwsIdentity::Container {
            endpoint,
            token,
            token_file,
        } => {
            let (url, transport) = connect(store, endpoint, Service::Metadata)?;
            let container = Container {
                url,
                token: token.clone(),
                token_file: token_file.clone(),
            };
            let place = transport.place.clone();
            checked(Cached::new(container, transport), &place, None)
        }
        AwsIdentity::Web {
            endpoint,
            role,
            session,
            token_file,
        } => {
            let (url, transport) = connect(store, endpoint, Service::Tokens)?;
            let builder = AmazonS3Builder::new()
                .with_config(AmazonS3ConfigKey::StsEndpoint, url.as_str())
                .with_config(AmazonS3ConfigKey::RoleArn, role)
                .with_config(AmazonS3ConfigKey::RoleSessionName, session)
                .with_config(AmazonS3ConfigKey::WebIdentityTokenFile, token_file);
            let inner = extract(builder, &transport)?;
            checked(inner, &transport.place, Some(token_file.into()))
        }
    })
}

/// The library exposes its providers only through a client, which is built for this purpose and sends no other request.
fn extract(
    builder: AmazonS3Builder,
    transport: &Transport,
) -> Result<AwsCredentialProvider, Error> {
    let builder = builder
        .with_bucket_name("unused")
        .with_http_connector(transport.clone())
        .with_retry(retry());
    let client = builder.build().map_err(|error| build_failed(&error))?;
    Ok(Arc::clone(client.credentials()))
}

#[derive(Debug)]
struct Keys(Source);

#[async_trait]
impl CredentialProvider for Keys {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let keys = self.0.keys().map_err(|error| match error {
            Error::Setting { field, why } => Failure::new(Kind::Setting, &field, why),
            other => Failure::new(Kind::Setting, "access_key_id", other.to_string()),
        })?;
        Ok(Arc::new(AwsCredential {
            key_id: keys.id,
            secret_key: keys.secret,
            token: keys.session,
        }))
    }
}

/// ECS task roles and EKS Pod Identity. The library's own provider falls back to instance metadata unless there is a token file.
struct Container {
    url: Url,
    token: Option<Secret>,
    token_file: Option<PathBuf>,
}

impl Issuer for Container {
    type Credential = AwsCredential;

    fn request(&self) -> Result<Request<Body>, Failure> {
        let mut request = Request::get(self.url.as_str());
        if let Some(path) = &self.token_file {
            request = request.header(AUTHORIZATION, read_token(path)?);
        } else if let Some(token) = &self.token {
            request = request.header(AUTHORIZATION, token.expose());
        }
        request.body(Body::default()).map_err(|_| {
            let why = "the container's authorization token contains an invalid character";
            Failure::new(Kind::Setting, "credentials", why)
        })
    }

    fn parse(response: &Value) -> Option<(AwsCredential, Duration)> {
        let text = |name| Some(response.get(name)?.as_str()?.to_owned());
        let expiry = chrono::DateTime::parse_from_rfc3339(&text("Expiration")?).ok()?;
        let expiry = Duration::from_secs(expiry.timestamp().try_into().ok()?);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).ok()?;
        let credential = AwsCredential {
            key_id: text("AccessKeyId")?,
            secret_key: text("SecretAccessKey")?,
            token: text("Token"),
        };
        Some((credential, expiry.saturating_sub(now)))
    }
}
