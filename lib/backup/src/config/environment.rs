//! Settings from the environment: the variables and the credentials file that Amazon's tools read.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use ferrolite_text::{expand, ini};

use crate::Error;

/// The environment variables of the process or of a test.
#[derive(Clone, Default)]
pub(crate) struct Environment(BTreeMap<String, String>);

impl Environment {
    /// Reads the process environment, ignoring variables that are not UTF-8.
    pub(crate) fn system() -> Self {
        let variables = std::env::vars_os();
        let texts = variables.filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        Self(texts.collect())
    }

    #[cfg(test)]
    pub(crate) fn of(variables: &[(&str, &str)]) -> Self {
        let texts = variables.iter();
        Self(
            texts
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
        )
    }

    /// Returns the first of these variables that is set and not empty.
    pub(super) fn get(&self, names: &[&str]) -> Option<String> {
        let mut values = names.iter().filter_map(|name| self.0.get(*name));
        values.find(|value| !value.is_empty()).cloned()
    }

    /// Expands `~` and `%NAME%` in the path that the setting `name` holds.
    pub(super) fn path(&self, name: &str, text: &str) -> Result<String, Error> {
        if expand::is_in_use(text.as_ref()) {
            return Ok(text.to_owned());
        }
        let lookup = |variable: &str| match variable {
            "HOME" | "USERPROFILE" => self.get(&["HOME", "USERPROFILE"]),
            _ => self.get(&[variable]),
        };
        // `$NAME` was expanded in the whole document.
        expand::path(&text.replace('$', "$$"), &lookup).map_err(|why| Error::setting(name, why))
    }

    /// Expands `$NAME` and `${NAME}` in a JSON document, as rqlite does. An unset variable expands to nothing. Inside a
    /// JSON string, the value is escaped.
    pub(super) fn expand(&self, text: &str) -> String {
        let mut expanded = String::with_capacity(text.len());
        let mut is_string = false;
        let mut rest = text;
        while let Some(next) = rest.chars().next() {
            let (own, tail) = rest.split_at(next.len_utf8());
            rest = tail;
            match next {
                '"' => is_string = !is_string,
                '\\' if is_string => {
                    let escaped = rest.chars().next().map_or(0, char::len_utf8);
                    let (escaped, tail) = rest.split_at(escaped);
                    expanded.push_str(own);
                    expanded.push_str(escaped);
                    rest = tail;
                    continue;
                }
                '$' => {
                    if let Some((name, tail)) = expand::split_variable(rest) {
                        let value = self.0.get(name).map(String::as_str).unwrap_or_default();
                        if is_string {
                            let quoted = serde_json::Value::from(value).to_string();
                            let inner = quoted.strip_prefix('"').and_then(|s| s.strip_suffix('"'));
                            expanded.push_str(inner.unwrap_or_default());
                        } else {
                            expanded.push_str(value);
                        }
                        rest = tail;
                        continue;
                    }
                }
                _ => {}
            }
            expanded.push_str(own);
        }
        expanded
    }
}

/// Access keys for an object store.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Keys {
    pub(crate) id: String,
    pub(crate) secret: String,
    /// The session token of temporary keys.
    pub(crate) session: Option<String>,
}

/// Omits the keys, which are secret.
impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keys(…)")
    }
}

/// The source of access keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    Known(Keys),
    /// A credentials file. It is read for every request, because other programs rotate the keys.
    File {
        path: PathBuf,
        profile: String,
    },
}

impl Source {
    /// Returns the configured keys, or else those from the environment.
    pub(super) fn find(
        id: Option<String>,
        secret: Option<String>,
        environment: &Environment,
    ) -> Result<Self, Error> {
        let known = |id, secret, session| {
            Self::Known(Keys {
                id,
                secret,
                session,
            })
        };
        match (id, secret) {
            (Some(id), Some(secret)) => return Ok(known(id, secret, None)),
            (Some(_), None) => {
                return Err(Error::setting(
                    "secret_access_key",
                    "required with access_key_id",
                ));
            }
            (None, Some(_)) => {
                return Err(Error::setting(
                    "access_key_id",
                    "required with secret_access_key",
                ));
            }
            (None, None) => {}
        }
        let id = environment.get(&["AWS_ACCESS_KEY_ID"]);
        let secret = environment.get(&["AWS_SECRET_ACCESS_KEY"]);
        if let (Some(id), Some(secret)) = (id, secret) {
            return Ok(known(id, secret, environment.get(&["AWS_SESSION_TOKEN"])));
        }
        let path = environment.get(&["AWS_SHARED_CREDENTIALS_FILE"]);
        let path = path.and_then(|path| expand::home(path).ok());
        let home = environment.get(&["HOME", "USERPROFILE"]).map(PathBuf::from);
        let path = path.or_else(|| Some(home?.join(".aws/credentials")));
        let profile = environment.get(&["AWS_PROFILE"]);
        let profile = profile.unwrap_or_else(|| "default".to_owned());
        match path {
            Some(path) if path.is_file() => Ok(Self::File { path, profile }),
            _ => Err(Error::setting(
                "access_key_id",
                "no keys found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or select a role with the setting credentials",
            )),
        }
    }

    /// Returns the current keys.
    pub(crate) fn keys(&self) -> Result<Keys, Error> {
        let (path, profile) = match self {
            Self::Known(keys) => return Ok(keys.clone()),
            Self::File { path, profile } => (path, profile.as_str()),
        };
        let failed = |why: String| Error::setting(path.display().to_string(), why);
        let text = ferrolite_text::read_lossy(path).map_err(|error| failed(error.to_string()))?;
        keys_in(&text, profile)
            .map_err(failed)?
            .ok_or_else(|| failed(format!("the profile {profile:?} has no keys in it")))
    }
}

/// Parses the keys of a profile from the `name = value` lines under `[profile]`.
fn keys_in(text: &str, profile: &str) -> Result<Option<Keys>, String> {
    let mut is_inside = false;
    let (mut id, mut secret, mut session) = (None, None, None);
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if let Some(header) = line.strip_prefix('[') {
            is_inside = header
                .split_once(']')
                .is_some_and(|(name, _)| name.trim() == profile);
        } else if let Some((name, value)) = line.split_once('=').filter(|_| is_inside) {
            let key = match name.trim().to_lowercase().as_str() {
                "aws_access_key_id" => &mut id,
                "aws_secret_access_key" => &mut secret,
                "aws_session_token" => &mut session,
                _ => continue,
            };
            let value = value.trim();
            // The secret of a self-hosted store may begin or end with any character, including a quote or `#`.
            let is_enclosed = value.starts_with(['"', '\'', '“', '‘']) && ini::value(value).is_ok();
            let value =
                match is_enclosed || value.contains([' ', '\t', char::REPLACEMENT_CHARACTER]) {
                    true => ini::value(value).map_err(|why| format!("line {number}: {why}"))?,
                    false => value,
                };
            *key = Some(value.to_owned());
        }
    }
    Ok(id.zip(secret).map(|(id, secret)| Keys {
        id,
        secret,
        session,
    }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    /// A quotation mark in a value does not end the enclosing string.
    #[test]
    fn variables() {
        let variables = [("A", "1"), ("B_2", "x\"y\\"), ("EMPTY", "")];
        let environment = Environment::of(&variables);
        for (text, expanded) in [
            ("[$A, \"$A\"]", "[1, \"1\"]"),
            ("\"${A}B $A-$B_2\"", "\"1B 1-x\\\"y\\\\\""),
            ("\"$NONE$EMPTY\"", "\"\""),
            ("\"a\\\"$A\\\\\" $A", "\"a\\\"1\\\\\" 1"),
            ("\"5$ ${A $- é$\"", "\"5$ ${A $- é$\""),
        ] {
            assert_eq!(environment.expand(text), expanded);
        }
    }

    /// Keys are read from the credentials file and the environment, and `Debug` does not reveal them.
    #[test]
    fn keys_from_everywhere() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("credentials");
        let text = "# mine\n[default]\naws_access_key_id = ID1\naws_secret_access_key=S=1\n\n[ other ] ; work\nAWS_ACCESS_KEY_ID='ID2' # new\naws_secret_access_key = S2\naws_session_token = T2\n[half]\naws_access_key_id = ID3";
        std::fs::write(&path, text).unwrap();
        let path = path.to_str().unwrap();
        let find = |variables: &[(&str, &str)]| {
            let environment = Environment::of(variables);
            Source::find(None, None, &environment).and_then(|source| source.keys())
        };
        let file = ("AWS_SHARED_CREDENTIALS_FILE", path);
        let keys = find(&[file]).unwrap();
        assert_eq!((keys.id.as_str(), keys.secret.as_str()), ("ID1", "S=1"));
        let keys = find(&[file, ("AWS_PROFILE", "other")]).unwrap();
        assert_eq!(
            (keys.id.as_str(), keys.session.as_deref()),
            ("ID2", Some("T2"))
        );
        let complaint = find(&[file, ("AWS_PROFILE", "half")])
            .unwrap_err()
            .to_string();
        assert!(complaint.contains("\"half\" has no keys"), "{complaint}");
        let variables = [
            ("AWS_ACCESS_KEY_ID", "ID4"),
            ("AWS_SECRET_ACCESS_KEY", "S4"),
        ];
        let keys = find(&[file, variables[0], variables[1]]).unwrap();
        assert_eq!(keys.id, "ID4");
        assert_eq!(format!("{keys:?}"), "Keys(…)");
        let complaint = find(&variables[..1]).unwrap_err().to_string();
        assert!(complaint.contains("AWS_SECRET_ACCESS_KEY"), "{complaint}");
    }
}
