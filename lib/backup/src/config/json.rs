//! Settings files, in the format of rqlite's automatic backups and restores. `docs/object-stores.md` lists the settings.
//!
//! An unknown setting is an error, because a misspelt one would silently have no effect.

use std::path::Path;

use ferrolite_text::{expand, json};
use serde_json::{Map, Value};

use super::credentials::ROLE_SETTINGS;
use super::draft::{Cloud, Draft};
use super::environment::Environment;
use super::{Config, Location, duration};
use crate::Error;

/// The name of the whole document in errors.
const DOCUMENT: &str = "the settings";

/// Reads a settings file. Errors name the file and, if the setting is present, its line.
pub(super) fn read_file(path: &Path, environment: &Environment) -> Result<Config, Error> {
    let file = path.display().to_string();
    let text = json::read(path).map_err(|error| Error::setting(&file, error.to_string()))?;
    read(&text, environment).map_err(|error| match error {
        Error::Setting { field, why } if field == DOCUMENT => Error::setting(file, why),
        Error::Setting { field, why } => {
            let line = json::line_of(&text, field.trim_start_matches("sub."));
            let line = line.map(|line| format!(" line {line}")).unwrap_or_default();
            Error::setting(format!("{file}{line}: {field}"), why)
        }
        other => other,
    })
}

pub(super) fn read(text: &str, environment: &Environment) -> Result<Config, Error> {
    let value: Value = serde_json::from_str(&environment.expand(text))
        .map_err(|error| Error::setting(DOCUMENT, format!("invalid JSON: {error}")))?;
    let mut fields = Fields::new("", value)?;
    match fields.take("version") {
        None => {}
        Some(version) if version == 1 || version == 0 => {}
        Some(version) => {
            let why = format!("unknown version {version}: expected 1");
            return Err(Error::setting("version", why));
        }
    }
    let kind = fields.needed("type")?;
    let sub = fields.take("sub").unwrap_or(Value::Null);
    let mut sub = Fields::new("sub.", sub)?;
    let place = match kind.as_str() {
        "s3" => s3(&mut sub, environment)?,
        "gcs" => gcs(&mut sub, environment)?,
        "azure" => azure(&mut sub, environment)?,
        "file" => file(&mut sub, text, environment)?,
        other => {
            let why = format!("unknown type {other:?}: expected s3, gcs, azure or file");
            return Err(Error::setting("type", why));
        }
    };
    sub.end()?;
    let mut config = Config::new(place);
    if let Some(interval) = fields.duration("interval")? {
        config.delay = interval;
    }
    config.keep = fields.duration("keep")?;
    if let Some(path) = fields.text("key_file")? {
        config.key_file = Some(environment.path("key_file", &path)?.into());
    }
    config.compress = !fields.flag("no_compress")?.unwrap_or_default();
    for name in ["timestamp", "vacuum", "continue_on_failure"] {
        fields.flag(name)?;
    }
    fields.duration("timeout")?;
    fields.end()?;
    Ok(config)
}

fn s3(sub: &mut Fields, environment: &Environment) -> Result<Location, Error> {
    let draft = Draft {
        region: sub.text("region")?,
        bucket: sub.needed("bucket")?,
        path: sub.text("path")?.unwrap_or_default(),
        in_path: sub.flag("force_path_style")?.filter(|is_forced| *is_forced),
        ..common(sub, &["access_key_id", "secret_access_key"])?
    };
    Ok(Location::Store(sub.named(draft.finish(environment))?))
}

fn gcs(sub: &mut Fields, environment: &Environment) -> Result<Location, Error> {
    let draft = Draft {
        cloud: Cloud::Google,
        region: Some("auto".to_owned()),
        bucket: sub.needed("bucket")?,
        path: sub.text("name")?.unwrap_or_default(),
        in_path: Some(true),
        ..common(
            sub,
            &["access_key_id", "secret_access_key", "credentials_path"],
        )?
    };
    sub.text("project_id")?;
    Ok(Location::Store(sub.named(draft.finish(environment))?))
}

fn azure(sub: &mut Fields, environment: &Environment) -> Result<Location, Error> {
    let draft = Draft {
        cloud: Cloud::Azure,
        bucket: sub.needed("container")?,
        path: sub.text("path")?.unwrap_or_default(),
        ..common(sub, &["account", "account_key", "sas_token"])?
    };
    Ok(Location::Store(sub.named(draft.finish(environment))?))
}

/// Reads the settings that all stores share, and the settings about credentials that are named in `keys`.
fn common(sub: &mut Fields, keys: &[&'static str]) -> Result<Draft, Error> {
    let mut draft = Draft {
        endpoint: sub.text("endpoint")?,
        trusted: sub.text("ca_file")?,
        proxy: sub.text("proxy")?,
        ..Draft::default()
    };
    for name in keys.iter().copied().chain(ROLE_SETTINGS) {
        let value = sub.text(name)?;
        draft.credentials.extend(value.map(|value| (name, value)));
    }
    Ok(draft)
}

/// Where rqlite writes one file, this uses a directory with the same name.
fn file(sub: &mut Fields, document: &str, environment: &Environment) -> Result<Location, Error> {
    let (folder, name) = (sub.needed("dir")?, sub.text("name")?.unwrap_or_default());
    let folder = environment.path("sub.dir", &folder)?;
    // With an unset variable, `$DISK/backup` would name a new directory in the root.
    if !expand::is_in_use(&Path::new(&folder).join(&name))
        && let Ok(written) = serde_json::from_str::<Value>(document)
        && let Some(written) = written.pointer("/sub/dir").and_then(Value::as_str)
        && let Some((variable, _)) = written.strip_prefix('$').and_then(expand::split_variable)
        && environment.get(&[variable]).is_none()
    {
        return Err(sub.wrong(
            "dir",
            format!("the environment variable {variable} is not set"),
        ));
    }
    if !Path::new(&folder).is_absolute() {
        return Err(Error::setting("sub.dir", "must be an absolute path"));
    }
    Ok(Location::Folder(Path::new(&folder).join(name)))
}

/// The settings that have not been consumed yet.
struct Fields {
    /// The prefix of their names in error messages.
    prefix: &'static str,
    rest: Map<String, Value>,
}

impl Fields {
    fn new(prefix: &'static str, value: Value) -> Result<Self, Error> {
        match value {
            Value::Object(rest) => Ok(Self { prefix, rest }),
            _ => {
                let name = prefix.strip_suffix('.').unwrap_or(DOCUMENT);
                Err(Error::setting(name, "expected an object with settings"))
            }
        }
    }

    fn wrong(&self, name: &str, why: impl Into<String>) -> Error {
        Error::setting(format!("{}{name}", self.prefix), why)
    }

    /// Adds the prefix to the setting that an error names.
    fn named<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        result.map_err(|error| match error {
            Error::Setting { field, why } => self.wrong(&field, why),
            other => other,
        })
    }

    fn take(&mut self, name: &str) -> Option<Value> {
        self.rest.remove(name).filter(|value| !value.is_null())
    }

    /// Takes a string setting. An empty string counts as absent, because an unset variable expands to one.
    fn text(&mut self, name: &str) -> Result<Option<String>, Error> {
        match self.take(name) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text).filter(|text| !text.is_empty())),
            Some(_) => Err(self.wrong(name, "expected a string")),
        }
    }

    fn needed(&mut self, name: &str) -> Result<String, Error> {
        let text = self.text(name)?;
        text.ok_or_else(|| self.wrong(name, "required"))
    }

    fn flag(&mut self, name: &str) -> Result<Option<bool>, Error> {
        match self.take(name) {
            None => Ok(None),
            Some(Value::Bool(flag)) => Ok(Some(flag)),
            Some(_) => Err(self.wrong(name, "expected true or false")),
        }
    }

    /// Takes a duration, given as a string or a number of nanoseconds.
    fn duration(&mut self, name: &str) -> Result<Option<std::time::Duration>, Error> {
        let text = match self.take(name) {
            None => return Ok(None),
            Some(Value::String(text)) => text,
            Some(Value::Number(nanos)) => {
                let nanos = nanos.as_u64().filter(|nanos| *nanos > 0);
                let nanos = nanos.ok_or_else(|| self.wrong(name, "expected more than 0"))?;
                return Ok(Some(std::time::Duration::from_nanos(nanos)));
            }
            Some(_) => return Err(self.wrong(name, "expected a duration, such as \"5m\"")),
        };
        let read = duration(&text).map_err(|why| self.wrong(name, why))?;
        Ok(Some(read))
    }

    fn end(self) -> Result<(), Error> {
        match self.rest.keys().next() {
            None => Ok(()),
            Some(name) => Err(self.wrong(name, "unknown setting")),
        }
    }
}
