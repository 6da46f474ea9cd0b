//! Access tokens for Google Cloud Storage, from a service account's key or from the metadata server.
//!
//! The providers of `object_store` do not fit: one ignores the `token_uri` of a key file; the other prefers a user's `gcloud` login
//! and falls back to a fixed metadata address.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper::Request;
use hyper::header::CONTENT_TYPE;
use object_store::client::{CryptoProvider, Signer, SigningAlgorithm};
use object_store::gcp::{GcpCredential, GcpCredentialProvider};
use serde_json::{Value, json};

use super::super::crypto::Crypto;
use super::cache::{Cached, Issuer};
use super::{Checked, Failure, Kind, Service, address, connect, is_header_value};
use crate::Error;
use crate::config::{GoogleIdentity, Store};
use crate::http::Body;

const SCOPE: &str = "https://www.googleapis.com/auth/devstorage.read_write";
const DEFAULT_TOKEN_URI: &str = "https://oauth2.googleapis.com/token";
const METADATA_PATH: &str = "/computeMetadata/v1/instance/service-accounts/default/token";
const GRANT_TYPE: &str = "urn%3Aietf%3Aparams%3Aoauth%3Agrant-type%3Ajwt-bearer";

pub(super) fn provider(
    store: &Store,
    identity: &GoogleIdentity,
) -> Result<GcpCredentialProvider, Error> {
    let (issuer, transport) = match identity {
        GoogleIdentity::ServiceAccount(path) => {
            let account = Account::read(path)?;
            let (_, transport) = connect(store, &account.token_uri, Service::Tokens)?;
            (Tokens::Account(account), transport)
        }
        GoogleIdentity::Instance { endpoint } => {
            let (url, transport) = connect(store, endpoint, Service::Metadata)?;
            let url = format!("{}{METADATA_PATH}", address::base(&url));
            (Tokens::Metadata(url), transport)
        }
    };
    Ok(Arc::new(Checked {
        place: transport.place.clone(),
        inner: Cached::new(issuer, transport),
        token_file: None,
        is_valid: |token: &GcpCredential| is_header_value(&token.bearer),
    }))
}

enum Tokens {
    Account(Account),
    Metadata(String),
}

impl Issuer for Tokens {
    type Credential = GcpCredential;

    fn request(&self) -> Result<Request<Body>, Failure> {
        let failed = |why: String| Failure::new(Kind::Setting, "credentials", why);
        let request = match self {
            Self::Metadata(url) => Request::get(url)
                .header("metadata-flavor", "Google")
                .body(Body::default()),
            Self::Account(account) => {
                let assertion = account.assertion();
                let assertion = assertion.map_err(|error| failed(error.to_string()))?;
                Request::post(&account.token_uri)
                    .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
                    .body(format!("grant_type={GRANT_TYPE}&assertion={assertion}").into())
            }
        };
        request.map_err(|error| failed(error.to_string()))
    }

    fn parse(response: &Value) -> Option<(GcpCredential, Duration)> {
        let bearer = response.get("access_token")?.as_str()?.to_owned();
        let seconds = response.get("expires_in").and_then(Value::as_u64);
        let lifetime = Duration::from_secs(seconds.unwrap_or_default());
        Some((GcpCredential { bearer }, lifetime))
    }
}

struct Account {
    email: String,
    key: Box<dyn Signer>,
    token_uri: String,
}

impl Account {
    fn read(path: &Path) -> Result<Self, Error> {
        let invalid = |why: &str| Error::setting(path.display().to_string(), why);
        let text = ferrolite_text::json::read(path).map_err(|error| invalid(&error.to_string()))?;
        let file: Value = serde_json::from_str(&text).map_err(|_| invalid("invalid JSON"))?;
        let field = |name: &str| file.get(name).and_then(Value::as_str);
        let required = |name: &str| {
            let why = format!("{name} is missing: expected the key file of a service account");
            field(name).ok_or_else(|| invalid(&why))
        };
        let email = required("client_email")?.to_owned();
        let key = Crypto.sign(SigningAlgorithm::RS256, required("private_key")?.as_bytes());
        let token_uri = field("token_uri").unwrap_or(DEFAULT_TOKEN_URI);
        address::parse("", token_uri).map_err(|_| invalid("token_uri is not a URL"))?;
        Ok(Self {
            email,
            key: key.map_err(|_| invalid("private_key is not an RSA key"))?,
            token_uri: token_uri.to_owned(),
        })
    }

    /// A signed JWT, which the token service exchanges for an access token.
    fn assertion(&self) -> object_store::Result<String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = now.unwrap_or_default().as_secs();
        let header = json!({"alg": "RS256", "typ": "JWT"});
        let claims = json!({
            "iss": self.email, "scope": SCOPE, "aud": self.token_uri, "iat": now, "exp": now + 3600,
        });
        let message = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
        let message = message.join(".");
        let signature = URL_SAFE_NO_PAD.encode(self.key.sign(message.as_bytes())?);
        Ok(format!("{message}.{signature}"))
    }
}
