//! Selects the credentials for an object store.
//!
//! Roles, web identity and metadata services are selected only by the setting `credentials`. Environment variables supply their
//! details, but never enable them.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use super::environment::{Environment, Source};
use crate::Error;

/// The settings that select and configure a role. URLs and files use the same names.
pub(super) const ROLE_SETTINGS: [&str; 6] = [
    "credentials",
    "credentials_endpoint",
    "role_arn",
    "token_file",
    "client_id",
    "tenant_id",
];

const INSTANCE_METADATA: &str = "http://169.254.169.254";
const CONTAINER_METADATA: &str = "http://169.254.170.2";
const GOOGLE_METADATA: &str = "metadata.google.internal";
const AZURE_AUTHORITY: &str = "https://login.microsoftonline.com";

/// The credentials, which also determine the protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Credentials {
    /// Includes Google's HMAC keys, which work with its S3 interface.
    Aws(AwsIdentity),
    Google(GoogleIdentity),
    Azure {
        account: String,
        identity: AzureIdentity,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AwsIdentity {
    Keys(Source),
    Instance {
        endpoint: String,
    },
    Container {
        endpoint: String,
        token: Option<Secret>,
        token_file: Option<PathBuf>,
    },
    Web {
        endpoint: String,
        role: String,
        session: String,
        token_file: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum GoogleIdentity {
    ServiceAccount(PathBuf),
    Instance { endpoint: String },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AzureIdentity {
    AccountKey(Secret),
    Sas(Secret),
    Managed {
        endpoint: String,
        client: Option<String>,
    },
    Workload {
        endpoint: String,
        client: String,
        tenant: String,
        token_file: String,
    },
}

/// A string that `Debug` does not show.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Secret(String);

impl Secret {
    pub(crate) fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// The URL of an AWS service in a region.
pub(crate) fn amazon_endpoint(service: &str, region: &str) -> String {
    let suffix = if region.starts_with("cn-") { ".cn" } else { "" };
    format!("https://{service}.{region}.amazonaws.com{suffix}")
}

/// Consumes the settings about credentials. A setting that the selected credentials do not use is an error.
pub(super) struct Selection<'a> {
    pub(super) settings: BTreeMap<&'static str, String>,
    pub(super) environment: &'a Environment,
}

impl Selection<'_> {
    pub(super) fn s3(mut self, region: &str) -> Result<Credentials, Error> {
        let identity = match self.take("credentials", &[]).as_deref() {
            None | Some("keys") => self.keys()?,
            Some("instance") => {
                let disabled = self.environment.get(&["AWS_EC2_METADATA_DISABLED"]);
                if disabled.is_some_and(|flag| flag.eq_ignore_ascii_case("true")) {
                    let why = "instance conflicts with AWS_EC2_METADATA_DISABLED=true";
                    return Err(Error::setting("credentials", why));
                }
                let endpoint = self.endpoint(&["AWS_EC2_METADATA_SERVICE_ENDPOINT"]);
                AwsIdentity::Instance {
                    endpoint: endpoint.unwrap_or_else(|| INSTANCE_METADATA.to_owned()),
                }
            }
            Some("container") => self.container()?,
            Some("web_identity") => {
                let endpoint = self.endpoint(&["AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"]);
                let session = self.environment.get(&["AWS_ROLE_SESSION_NAME"]);
                AwsIdentity::Web {
                    endpoint: endpoint.unwrap_or_else(|| amazon_endpoint("sts", region)),
                    role: self.require("role_arn", "AWS_ROLE_ARN")?,
                    session: session.unwrap_or_else(|| "ferrolite".to_owned()),
                    token_file: self.require("token_file", "AWS_WEB_IDENTITY_TOKEN_FILE")?,
                }
            }
            Some(_) => return Err(unknown("keys, instance, container or web_identity")),
        };
        self.finish(Credentials::Aws(identity))
    }

    fn keys(&mut self) -> Result<AwsIdentity, Error> {
        let id = self.take("access_key_id", &[]);
        let secret = self.take("secret_access_key", &[]);
        Source::find(id, secret, self.environment).map(AwsIdentity::Keys)
    }

    fn container(&mut self) -> Result<AwsIdentity, Error> {
        let variable = |name| self.environment.get(&[name]);
        let token = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN").map(Secret);
        let endpoint = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
            .map(|path| format!("{CONTAINER_METADATA}/{}", path.trim_start_matches('/')))
            .or_else(|| variable("AWS_CONTAINER_CREDENTIALS_FULL_URI"));
        let endpoint = self.endpoint(&[]).or(endpoint).ok_or_else(|| {
            let why = "required, unless AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or AWS_CONTAINER_CREDENTIALS_FULL_URI is set";
            Error::setting("credentials_endpoint", why)
        })?;
        let token_file = self.take("token_file", &["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"]);
        Ok(AwsIdentity::Container {
            endpoint,
            token,
            token_file: token_file.map(PathBuf::from),
        })
    }

    pub(super) fn google(mut self) -> Result<Credentials, Error> {
        let credentials = match self.take("credentials", &[]).as_deref() {
            None | Some("keys") => self.google_keys()?,
            Some("instance") => {
                let host = self.environment.get(&["GCE_METADATA_HOST"]);
                let default = format!("http://{}", host.as_deref().unwrap_or(GOOGLE_METADATA));
                let endpoint = self.endpoint(&[]).unwrap_or(default);
                Credentials::Google(GoogleIdentity::Instance { endpoint })
            }
            Some(_) => return Err(unknown("keys or instance")),
        };
        self.finish(credentials)
    }

    /// In order of precedence: HMAC keys in the settings, `credentials_path`, HMAC keys in the environment, a service account there.
    fn google_keys(&mut self) -> Result<Credentials, Error> {
        let keys = ["access_key_id", "secret_access_key"];
        let has_keys = keys.iter().any(|name| self.settings.contains_key(name));
        let account =
            |path: String| Credentials::Google(GoogleIdentity::ServiceAccount(path.into()));
        if let Some(path) = self.take("credentials_path", &[]).filter(|_| !has_keys) {
            return Ok(account(path));
        }
        match self.keys() {
            Ok(keys) => Ok(Credentials::Aws(keys)),
            Err(error) if has_keys => Err(error),
            Err(_) => self.require("credentials_path", "GOOGLE_APPLICATION_CREDENTIALS").map(account).map_err(|_| {
                let why = "no keys found: set GOOGLE_APPLICATION_CREDENTIALS, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for HMAC keys, or select the instance's service account with credentials=instance";
                Error::setting("credentials", why)
            }),
        }
    }

    pub(super) fn azure(mut self) -> Result<Credentials, Error> {
        let account = self.require("account", "AZURE_STORAGE_ACCOUNT")?;
        let account = name("account", account)?;
        let identity = match self.take("credentials", &[]).as_deref() {
            None | Some("keys") => self.azure_keys()?,
            Some("instance") => {
                let default = format!("{INSTANCE_METADATA}/metadata/identity/oauth2/token");
                AzureIdentity::Managed {
                    endpoint: self.endpoint(&["IDENTITY_ENDPOINT"]).unwrap_or(default),
                    client: self.take("client_id", &["AZURE_CLIENT_ID"]),
                }
            }
            Some("web_identity") => {
                let endpoint = self.endpoint(&["AZURE_AUTHORITY_HOST"]);
                AzureIdentity::Workload {
                    endpoint: endpoint.unwrap_or_else(|| AZURE_AUTHORITY.to_owned()),
                    client: self.require("client_id", "AZURE_CLIENT_ID")?,
                    tenant: name("tenant_id", self.require("tenant_id", "AZURE_TENANT_ID")?)?,
                    token_file: self.require("token_file", "AZURE_FEDERATED_TOKEN_FILE")?,
                }
            }
            Some(_) => return Err(unknown("keys, instance or web_identity")),
        };
        self.finish(Credentials::Azure { account, identity })
    }

    fn azure_keys(&mut self) -> Result<AzureIdentity, Error> {
        let key = |key| AzureIdentity::AccountKey(Secret(key));
        let sas = |token| AzureIdentity::Sas(Secret(token));
        let found = (self.take("account_key", &[]).map(key))
            .or_else(|| self.take("sas_token", &[]).map(sas))
            .or_else(|| self.environment.get(&["AZURE_STORAGE_KEY"]).map(key))
            .or_else(|| self.environment.get(&["AZURE_STORAGE_SAS_TOKEN"]).map(sas));
        found.ok_or_else(|| {
            let why = "no keys found: set AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN, or select an identity with the setting credentials";
            Error::setting("account_key", why)
        })
    }

    /// A setting, or else the first of `variables` that is set.
    fn take(&mut self, name: &str, variables: &[&str]) -> Option<String> {
        let setting = self.settings.remove(name).filter(|value| !value.is_empty());
        setting.or_else(|| self.environment.get(variables))
    }

    fn require(&mut self, name: &str, variable: &str) -> Result<String, Error> {
        self.take(name, &[variable])
            .ok_or_else(|| Error::setting(name, format!("required, unless {variable} is set")))
    }

    fn endpoint(&mut self, variables: &[&str]) -> Option<String> {
        self.take("credentials_endpoint", variables)
    }

    fn finish(self, credentials: Credentials) -> Result<Credentials, Error> {
        let why =
            "not used by the selected credentials: remove it, or change the setting credentials";
        match self.settings.keys().next() {
            Some(name) => Err(Error::setting(*name, why)),
            None => Ok(credentials),
        }
    }
}

fn unknown(expected: &str) -> Error {
    Error::setting("credentials", format!("expected {expected}"))
}

/// Validates a value that becomes part of a URL.
fn name(field: &str, value: String) -> Result<String, Error> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-.".contains(c);
    match value.chars().all(is_allowed) {
        true => Ok(value),
        false => Err(Error::setting(
            field,
            "expected letters, digits, dots and hyphens",
        )),
    }
}
