//! Validates the settings of an object store, from a URL or a file, and completes them from the environment.

use std::collections::BTreeMap;

use super::credentials::Selection;
use super::environment::Environment;
use super::{Credentials, Store};
use crate::Error;
use crate::http::{Proxies, Proxy};

pub(super) const GOOGLE: &str = "https://storage.googleapis.com";

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Cloud {
    #[default]
    S3,
    Google,
    Azure,
}

/// The settings as written.
#[derive(Default)]
pub(super) struct Draft {
    pub(super) cloud: Cloud,
    pub(super) endpoint: Option<String>,
    pub(super) region: Option<String>,
    pub(super) bucket: String,
    pub(super) path: String,
    pub(super) in_path: Option<bool>,
    pub(super) trusted: Option<String>,
    pub(super) proxy: Option<String>,
    /// The settings about credentials, by name.
    pub(super) credentials: BTreeMap<&'static str, String>,
}

impl Draft {
    pub(super) fn finish(mut self, environment: &Environment) -> Result<Store, Error> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        if self.bucket.is_empty() || !self.bucket.chars().all(is_allowed) {
            let why = "expected a name of letters, digits, dots and hyphens";
            let is_azure = self.cloud == Cloud::Azure;
            return Err(Error::setting(
                if is_azure { "container" } else { "bucket" },
                why,
            ));
        }
        if self.path.chars().any(char::is_control) {
            return Err(Error::setting(
                "path",
                "must not contain control characters",
            ));
        }
        let endpoint = self.endpoint.filter(|endpoint| !endpoint.is_empty());
        let endpoint = endpoint.or_else(|| match self.cloud {
            Cloud::S3 => environment.get(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]),
            Cloud::Google => Some(GOOGLE.to_owned()),
            Cloud::Azure => None,
        });
        let mut endpoint = endpoint.map(|endpoint| match endpoint.contains("://") {
            true => endpoint,
            false => format!("https://{endpoint}"),
        });
        // The endpoint appears in messages. On Azure, its query would be a shared access signature.
        let has_secret =
            |url: &String| url.contains('@') || (self.cloud == Cloud::Azure && url.contains('?'));
        if endpoint.as_ref().is_some_and(has_secret) {
            let why = "must not contain credentials: use the settings for keys";
            return Err(Error::setting("endpoint", why));
        }
        let region = self.region.filter(|region| !region.is_empty());
        let region = region.or_else(|| environment.get(&["AWS_REGION", "AWS_DEFAULT_REGION"]));
        let region = region.unwrap_or_else(|| "us-east-1".to_owned());
        for name in ["credentials_path", "token_file"] {
            if let Some(path) = self.credentials.get_mut(name) {
                *path = environment.path(name, path)?;
            }
        }
        let trusted = self.trusted.map(|path| environment.path("ca_file", &path));
        let selection = Selection {
            settings: self.credentials,
            environment,
        };
        let credentials = match self.cloud {
            Cloud::S3 => selection.s3(&region)?,
            Cloud::Google => selection.google()?,
            Cloud::Azure => selection.azure()?,
        };
        if let Credentials::Azure { account, .. } = &credentials {
            endpoint.get_or_insert_with(|| format!("https://{account}.blob.core.windows.net"));
        }
        Ok(Store {
            endpoint,
            region,
            bucket: self.bucket,
            path: self.path.trim_matches('/').to_owned(),
            in_path: self.in_path,
            trusted: trusted.transpose()?.map(Into::into),
            credentials: Box::new(credentials),
            proxies: Box::new(proxies(self.proxy.as_deref(), environment)?),
        })
    }
}

fn proxies(setting: Option<&str>, environment: &Environment) -> Result<Proxies, Error> {
    // These variables also serve other programs, so an unsupported value does not stop backups.
    let variable = |names: [&str; 2]| {
        let proxy = Proxy::parse(&environment.get(&names)?);
        if proxy.is_none() {
            let [_, variable] = names;
            log::warn!(variable; "backups ignore the proxy: expected http://HOST:PORT");
        }
        proxy
    };
    let (http, https) = match setting {
        Some("none") => (None, None),
        None | Some("") => (
            variable(["http_proxy", "HTTP_PROXY"]),
            variable(["https_proxy", "HTTPS_PROXY"]),
        ),
        Some(url) => {
            let invalid = || Error::setting("proxy", "expected http://HOST:PORT or none");
            let proxy = Proxy::parse(url).ok_or_else(invalid)?;
            (Some(proxy.clone()), Some(proxy))
        }
    };
    let exceptions = environment.get(&["no_proxy", "NO_PROXY"]);
    Ok(Proxies {
        http,
        https,
        exceptions: exceptions.unwrap_or_default(),
    })
}
