//! A starting node's part in the [cluster's settings](crate::settings): which values it brings, and whether they suffice.

use ferrolite_consensus::Configuration;

use super::NodeBuilder;
use crate::error::Error;
use crate::options::{Given, Options, Values};
use crate::settings::arguments::{self, Arguments, TLS};
use crate::settings::ledger::Ledger;
use crate::settings::table::{self, BACKUP, BACKUP_KEY, FUNCTIONS, SETTINGS, Value, WEBHOOK};
use crate::storage::store::Store;

/// What a builder knows about the settings beyond the [`Options`].
#[derive(Debug, Clone, Default)]
pub(in crate::node) struct Choices {
    /// Settings that count as given even at their defaults.
    named: Vec<String>,
    changed: Vec<String>,
    arguments: Arguments,
    is_without_backup: bool,
    is_backup_plaintext: bool,
    pub(in crate::node) is_without_tls: bool,
}

impl NodeBuilder {
    /// Confirms that this node's value of a cluster setting, or its lack of one, is meant to replace the cluster's. That happens once all
    /// members were started with it. `name` is the option of `ferrolite serve` without its dashes, or `functions`.
    ///
    /// Otherwise a node inherits the settings that it leaves at their defaults, and fails with [`Error::Setting`] if it lacks the
    /// cluster's backup, backup key, webhook or functions.
    pub fn change_setting(mut self, name: impl Into<String>) -> Self {
        self.choices.changed.push(name.into());
        self
    }

    /// Names the options that were chosen explicitly, so that they are not inherited even if they have their defaults.
    #[doc(hidden)]
    pub fn named_options<S: Into<String>>(mut self, names: impl IntoIterator<Item = S>) -> Self {
        self.choices.named.extend(names.into_iter().map(Into::into));
        self
    }

    /// Confirms that the node no longer uses [certificates](Self::certificates). Otherwise a node that had them refuses to start.
    pub fn without_tls(mut self) -> Self {
        self.choices.is_without_tls = true;
        self
    }

    /// [Confirms](Self::change_setting) that the node has no backup. The cluster's backup ends once all members were started so.
    pub fn without_backup(mut self) -> Self {
        self.choices.is_without_backup = true;
        self.change_setting(BACKUP).change_setting(BACKUP_KEY)
    }

    /// Allows a backup without a key although the data directory is encrypted.
    pub fn backup_plaintext(mut self) -> Self {
        self.choices.is_backup_plaintext = true;
        self
    }

    /// Sets the options of `ferrolite serve` that the data directory [records](crate::recovery::recorded_settings). They must hold no
    /// secret.
    #[doc(hidden)]
    pub fn recorded_arguments(
        mut self,
        tls: Vec<String>,
        backup: Vec<String>,
        webhook: Vec<String>,
    ) -> Self {
        self.choices.arguments = [(TLS, tls), (BACKUP, backup), (WEBHOOK, webhook)].into();
        self
    }

    /// Validates the options, and adds the node's own values of the cluster's settings.
    pub(in crate::node) fn own_options(
        &self,
        functions: &ferrolite_sql::Functions,
    ) -> Result<Options, Error> {
        let (choices, mut options) = (&self.choices, self.options.clone());
        options.is_http_disabled = !self.serves_http;
        crate::settings::validate(&options)?;
        for name in &choices.changed {
            table::find(name).map_err(Error::Options)?;
        }
        if choices.is_without_backup && options.has_backup() {
            return Err(Error::Options(
                "a node without a backup cannot have a backup location".to_owned(),
            ));
        }
        if self.encryption.has_key() && options.has_plain_backup() && !choices.is_backup_plaintext {
            return Err(Error::Setting(
                "the data directory is encrypted, but the backup would not be. Add --backup-key FILE, with a key from `openssl rand -hex \
                 32`, or accept that with --backup-plaintext (`backup_plaintext` in a program)"
                    .to_owned(),
            ));
        }
        let names: Vec<String> = functions
            .signatures()
            .map(|(name, _)| name.to_lowercase())
            .collect();
        let mut local = backup_values(&options)?;
        local.insert(FUNCTIONS.to_owned(), names.text());
        local.extend(
            self.posts
                .as_ref()
                .map(|it| (WEBHOOK.to_owned(), it.identity())),
        );
        let mut values = Values::new();
        for setting in SETTINGS {
            let value = local
                .remove(setting.name)
                .unwrap_or_else(|| setting.text(&options));
            let has = |names: &[String]| names.iter().any(|it| it == setting.name);
            if value != setting.default()
                || has(&choices.changed)
                || setting.kind.is_inherited() && has(&choices.named)
            {
                values.insert(setting.name.to_owned(), value);
            }
        }
        let changed = choices.changed.iter().cloned().collect();
        options.given = Some(Given { values, changed });
        Ok(options)
    }

    /// Refuses a start without something that the cluster or the node's last start had, and records this start. `members` is the
    /// configuration in the log, unless the node is a spare.
    pub(in crate::node) fn check_settings(
        &self,
        store: &Store,
        members: Option<&Configuration>,
    ) -> Result<(), Error> {
        let members = members.filter(|it| it.member(self.id).is_some());
        members
            .map_or(Ok(()), |it| store.settings.check(it))
            .map_err(Error::Setting)?;
        let before = arguments::read(store.directory()).inspect_err(|error| {
            log::warn!(error:%; "cannot determine whether this node had TLS or a backup before; check its options");
        });
        let (before, mut now) = (before.ok(), Arguments::new());
        let is_changed = |name| self.choices.changed.iter().any(|it| it == name);
        // Once the records have this node's backup, they decide.
        let is_recorded = Ledger::new(members).get(self.id, BACKUP).is_some();
        for (name, is_present, may_lack) in [
            (
                TLS,
                self.certificates.is_some(),
                self.choices.is_without_tls,
            ),
            (
                BACKUP,
                self.options.has_backup(),
                is_recorded || is_changed(BACKUP),
            ),
            (WEBHOOK, self.posts.is_some(), true),
        ] {
            let had = before.as_ref().and_then(|it| it.get(name));
            let refuse = |what: &str, confirmation: &str| {
                let options = had
                    .filter(|it| !it.is_empty())
                    .map_or("its previous options".to_owned(), |it| it.join(" "));
                Err(Error::Setting(format!(
                    "this node had {what}, but was started without it. Start it with {options}, or confirm the change with {confirmation}"
                )))
            };
            let had_key = had.is_some_and(|it| it.iter().any(|it| it == "--backup-key"));
            if is_present {
                now.insert(
                    name,
                    self.choices
                        .arguments
                        .get(name)
                        .cloned()
                        .unwrap_or_default(),
                );
            } else if had.is_some() && !may_lack {
                let what = if name == TLS { "TLS" } else { "a backup" };
                return refuse(
                    what,
                    &format!("--no-{name} (`without_{name}` in a program)"),
                );
            }
            if had_key && self.options.has_plain_backup() && !is_recorded && !is_changed(BACKUP_KEY)
            {
                return refuse("a backup key", "--change-setting backup-key");
            }
        }
        if before.unwrap_or_default() != now
            && let Err(error) = arguments::write(store.directory(), &now)
        {
            log::warn!(error:%; "cannot record the TLS, backup and webhook options in the data directory");
        }
        Ok(())
    }
}

/// Identifies the backup's location and key.
#[cfg(feature = "backup")]
fn backup_values(options: &Options) -> Result<Values, Error> {
    use ferrolite_backup::Location;

    let Some(config) = &options.backup else {
        return Ok(Values::new());
    };
    let mut place = config.place.clone();
    match &mut place {
        Location::Folder(path) => {
            *path = std::path::absolute(&*path)
                .unwrap_or_else(|_| path.clone())
                .components()
                .collect()
        }
        Location::Store(store) => {
            store.endpoint = store
                .endpoint
                .as_deref()
                .map(crate::settings::without_credentials)
        }
    }
    let key = config
        .key_fingerprint()
        .map_err(|error| Error::Setting(format!("cannot use the backup key: {error}")))?;
    let key = key.map(|it| {
        (
            BACKUP_KEY.to_owned(),
            format!("the key with fingerprint {it:08x}"),
        )
    });
    Ok(key
        .into_iter()
        .chain([(BACKUP.to_owned(), place.to_string())])
        .collect())
}

#[cfg(not(feature = "backup"))]
#[allow(clippy::unnecessary_wraps)]
fn backup_values(_: &Options) -> Result<Values, Error> {
    Ok(Values::new())
}
