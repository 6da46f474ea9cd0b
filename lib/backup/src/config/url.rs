//! Backup locations given as URLs.

use percent_encoding::percent_decode_str;

use super::credentials::ROLE_SETTINGS;
use super::draft::{Cloud, Draft};
use super::environment::Environment;
use super::{Location, Store};
use crate::{Error, sys};

/// The location in a URL, or `None` if the text is not a URL.
pub(super) fn read(text: &str, environment: &Environment) -> Result<Option<Location>, Error> {
    let Some((scheme, rest)) = text.split_once("://") else {
        return Ok(None);
    };
    let wrong = |why: &str| Error::setting(format!("{scheme}://"), why);
    match scheme {
        "file" => {
            // Any other host would refer to another machine.
            let path = rest.strip_prefix("localhost").unwrap_or(rest);
            if !path.starts_with('/') {
                return Err(wrong("must be followed by an absolute path"));
            }
            let path = decode(path).ok_or_else(|| wrong("invalid percent-encoding"))?;
            Ok(Some(Location::Folder(sys::path_from_url(&path))))
        }
        "s3" | "gs" | "az" => Ok(Some(Location::Store(store(scheme, rest, environment)?))),
        _ => Err(wrong(
            "unknown scheme: expected s3, gs, az, file, or a directory",
        )),
    }
}

fn store(scheme: &str, text: &str, environment: &Environment) -> Result<Store, Error> {
    let (place, parameters) = text.split_once('?').unwrap_or((text, ""));
    let (bucket, path) = place.split_once('/').unwrap_or((place, ""));
    let exposed = "must not contain credentials, which other users could see: use environment variables or a settings file";
    if bucket.contains('@') {
        return Err(Error::setting("bucket", exposed));
    }
    let mut draft = Draft {
        cloud: match scheme {
            "gs" => Cloud::Google,
            "az" => Cloud::Azure,
            _ => Cloud::S3,
        },
        bucket: bucket.to_owned(),
        path: path.to_owned(),
        ..Draft::default()
    };
    let is_azure = draft.cloud == Cloud::Azure;
    for parameter in parameters.split('&').filter(|it| !it.is_empty()) {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        let wrong = |why: &str| Error::setting(name, why);
        let value = decode(value).ok_or_else(|| wrong("invalid percent-encoding"))?;
        match name {
            "endpoint" => draft.endpoint = Some(value),
            "ca" => draft.trusted = Some(value),
            "proxy" if value.contains('@') => return Err(wrong(exposed)),
            "proxy" => draft.proxy = Some(value),
            "account" if is_azure => drop(draft.credentials.insert("account", value)),
            "region" if !is_azure => draft.region = Some(value),
            "path_style" if !is_azure => {
                draft.in_path = Some(match value.as_str() {
                    "" | "true" | "1" => true,
                    "false" | "0" => false,
                    _ => return Err(wrong("expected true or false")),
                });
            }
            _ => {
                let Some(name) = ROLE_SETTINGS.into_iter().find(|known| *known == name) else {
                    let own = if is_azure {
                        "account"
                    } else {
                        "region, path_style"
                    };
                    let roles = ROLE_SETTINGS.join(", ");
                    let why = format!(
                        "unknown setting: expected one of endpoint, {own}, ca, proxy, {roles}"
                    );
                    return Err(wrong(&why));
                };
                draft.credentials.insert(name, value);
            }
        }
    }
    let is_google = draft.cloud == Cloud::Google;
    let selected = draft.credentials.get("credentials");
    if is_google
        && selected.is_none_or(|selected| selected != "instance")
        && let Some(account) = environment.get(&["GOOGLE_APPLICATION_CREDENTIALS"])
    {
        draft.credentials.insert("credentials_path", account);
    }
    // Stores other than Amazon's rarely have a host name for each bucket.
    if is_google || draft.endpoint.is_some() {
        draft.in_path.get_or_insert(true);
    }
    draft.finish(environment)
}

/// Decodes percent-encoding, and rejects malformed escapes.
fn decode(text: &str) -> Option<String> {
    // `percent_decode_str` would keep a malformed escape as it is.
    let is_escape = |rest: &str| {
        let digits = rest.as_bytes().first_chunk::<2>();
        digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
    };
    if !text.split('%').skip(1).all(is_escape) {
        return None;
    }
    Some(percent_decode_str(text).decode_utf8().ok()?.into_owned())
}
