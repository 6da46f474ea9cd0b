//! The list of the cluster's settings. A value is text, in the units of the option of `ferrolite serve` that has its name.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::options::{Given, Options};

pub(crate) const LATENCY: &str = "latency-ms";
pub(crate) const BACKUP: &str = "backup";
pub(crate) const BACKUP_KEY: &str = "backup-key";
pub(crate) const WEBHOOK: &str = "cdc-config";
pub(crate) const FUNCTIONS: &str = "functions";

/// The settings that suit a cluster's machines or its own backup, and that a restored cluster therefore does not get.
const NOT_RESTORED: [&str; 7] = [
    "voters",
    "standbys",
    "no-role-management",
    LATENCY,
    "read-lease",
    "backup-delay-ms",
    "keep",
];

const MIB: u128 = 1 << 20;
const MILLISECOND: u128 = 1_000_000;

/// What a node does if it has no value, or another one than the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// It inherits the value. Its own takes precedence, so that a cluster without a leader can be retuned.
    Tuning,
    /// It inherits the value. Its own applies only once all members have it.
    Policy,
    /// It refuses to start, unless all members have its value.
    Destination,
    /// It refuses to start.
    Key,
    /// It refuses to start if it lacks an item of the list, unless it is the only member.
    Functions,
}

impl Kind {
    pub(crate) const fn is_inherited(self) -> bool {
        matches!(self, Self::Tuning | Self::Policy)
    }
}

/// A row of the table.
#[derive(Debug)]
pub(crate) struct Setting {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    get: fn(&Options) -> String,
    set: fn(&mut Options, &str) -> Option<()>,
    /// The values that the option accepts, if it is a number.
    range: Option<RangeInclusive<u64>>,
}

/// A setting that is a field of [`Options`].
macro_rules! field {
    ($name:expr, $kind:ident, $field:ident) => {
        field!($name, $kind, $field, range None)
    };
    ($name:expr, $kind:ident, $field:ident, range $range:expr) => {
        Setting {
            name: $name,
            kind: Kind::$kind,
            get: |options| options.$field.text(),
            set: |options, text| Value::read(text).map(|value| options.$field = value),
            range: $range,
        }
    };
    ($name:expr, $kind:ident, $field:ident, $range:expr) => {
        field!($name, $kind, $field, range Some($range))
    };
}

/// A setting that needs a file, credentials or code on each node. Its value only identifies them, and is empty on a node without.
const fn local(name: &'static str, kind: Kind) -> Setting {
    Setting {
        name,
        kind,
        get: |_| String::new(),
        set: |_, _| Some(()),
        range: None,
    }
}

#[rustfmt::skip]
pub(crate) const SETTINGS: &[Setting] = &[
    field!("voters", Tuning, voters, 1..=255),
    field!("standbys", Tuning, standbys, 0..=255),
    Setting {
        get: |options| (!options.manage_roles).text(),
        set: |options, text| bool::read(text).map(|is_off| options.manage_roles = !is_off),
        ..local("no-role-management", Kind::Tuning)
    },
    field!(LATENCY, Tuning, latency, 1..=10_000),
    field!("read-lease", Policy, read_lease),
    local(BACKUP, Kind::Destination),
    local(BACKUP_KEY, Kind::Key),
    #[cfg(feature = "backup")]
    Setting {
        get: |options| backup(options).delay.text(),
        set: |options, text| Value::read(text).map(|delay| options.backup.iter_mut().for_each(|it| it.delay = delay)),
        range: Some(100..=86_400_000),
        ..local("backup-delay-ms", Kind::Tuning)
    },
    #[cfg(feature = "backup")]
    Setting {
        get: |options| backup(options).keep.map(ferrolite_backup::duration_text).unwrap_or_default(),
        set: |options, text| {
            let keep = (!text.is_empty()).then(|| ferrolite_backup::duration(text)).transpose().ok();
            keep.map(|keep| options.backup.iter_mut().for_each(|it| it.keep = keep))
        },
        ..local("keep", Kind::Policy)
    },
    local(WEBHOOK, Kind::Destination),
    field!("no-http", Tuning, is_http_disabled),
    field!("no-implicit-create", Policy, no_implicit_create),
    field!("tenant-domain", Policy, tenant_domain),
    field!("rqlite-foreign-keys-off", Policy, rqlite_foreign_keys_off),
    field!("allow-origin", Policy, allowed_origins),
    field!("allow-host", Policy, allowed_hosts),
    field!("jwt-audience", Policy, jwt_audiences),
    field!("busy-timeout-ms", Tuning, busy_timeout, 0..=u64::MAX),
    field!("idle-transaction-ms", Tuning, idle_transaction, 0..=u64::MAX),
    field!("idle-writer-ms", Tuning, idle_writer, 0..=u64::MAX),
    field!("max-transaction-mib", Tuning, max_transaction_bytes, 1..=65_536),
    field!("max-value-mib", Tuning, max_value_bytes, 1..=954),
    field!("max-statement-mib", Tuning, max_statement_bytes, 8..=1 << 30),
    field!("max-temporary-mib", Tuning, max_temporary_bytes, 1..=1 << 30),
    field!("max-statement-ms", Tuning, max_statement_time, 0..=u64::MAX),
    field!("reader-log-mib", Tuning, reader_log_bytes, 1..=1_048_576),
    local(FUNCTIONS, Kind::Functions),
];

/// The configuration of the backup, or one with the defaults.
#[cfg(feature = "backup")]
fn backup(options: &Options) -> ferrolite_backup::Config {
    let nowhere = || ferrolite_backup::Config::new(ferrolite_backup::Location::Folder("".into()));
    options.backup.clone().unwrap_or_else(nowhere)
}

/// Returns the setting with this name, or a message that lists all names.
pub(crate) fn find(name: &str) -> Result<&'static Setting, String> {
    SETTINGS.iter().find(|it| it.name == name).ok_or_else(|| {
        let names: Vec<_> = SETTINGS.iter().map(|it| it.name).collect();
        format!(
            "{name:?} is not a setting of the cluster; these are: {}",
            names.join(", ")
        )
    })
}

/// Options to read defaults from, and to try values on.
fn defaults() -> &'static Options {
    static DEFAULTS: std::sync::LazyLock<Options> = std::sync::LazyLock::new(Options::default);
    &DEFAULTS
}

impl Setting {
    pub(crate) fn text(&self, options: &Options) -> String {
        (self.get)(options)
    }

    /// Whether a restored cluster gets the value of its backup.
    pub(crate) fn is_restored(&self) -> bool {
        self.kind.is_inherited() && !NOT_RESTORED.contains(&self.name)
    }

    pub(crate) fn default(&self) -> String {
        self.text(defaults())
    }

    /// Returns `None`, and changes nothing, if the text is malformed.
    pub(super) fn apply(&self, options: &mut Options, text: &str) -> Option<()> {
        (self.set)(options, text)
    }

    /// Validates an operator's value, and returns it as nodes write it.
    pub(crate) fn normalize(&self, text: &str) -> Result<String, String> {
        let (name, mut options) = (self.name, defaults().clone());
        #[cfg(feature = "backup")]
        options.backup.replace(backup(defaults()));
        if let Some(range) = &self.range
            && !text.parse().is_ok_and(|number| range.contains(&number))
        {
            let (least, most) = (range.start(), range.end());
            return Err(format!(
                "invalid value {text:?} for {name}: expected a number from {least} to {most}"
            ));
        }
        if self.apply(&mut options, text).is_none() {
            return Err(format!(
                "invalid value {text:?} for {name}: write it as for `ferrolite serve --{name}`, or as true or false"
            ));
        }
        super::validate(&options).map_err(|error| error.to_string())?;
        Ok(self.text(&options))
    }

    /// The message of a node that lacks the cluster's value.
    pub(crate) fn refusal(&self, expected: &str, given: &Given) -> String {
        let name = self.name;
        let own = given.values.get(name).map_or("none", String::as_str);
        let remedy = match self.kind {
            Kind::Functions => "Define the same functions".to_owned(),
            _ => format!("Start it with the same --{name} as the other nodes"),
        };
        format!(
            "the cluster's {name} is {expected}, but this node has {own}. {remedy}. If the change is intended, start each node with \
             --change-setting {name} (`change_setting` in a program), or run `ferrolite settings unset {name}`"
        )
    }
}

/// The type of a setting.
pub(crate) trait Value: Sized {
    fn text(&self) -> String;
    fn read(text: &str) -> Option<Self>;
}

impl Value for bool {
    fn text(&self) -> String {
        self.to_string()
    }

    fn read(text: &str) -> Option<Self> {
        text.parse().ok()
    }
}

/// A count.
impl Value for usize {
    fn text(&self) -> String {
        self.to_string()
    }

    fn read(text: &str) -> Option<Self> {
        text.parse().ok()
    }
}

/// Writes a number of `unit`s. An embedding program can choose a value in between, which gets the `suffix` of the smallest unit.
fn scaled(value: u128, unit: u128, suffix: &str) -> String {
    match value.is_multiple_of(unit) {
        true => (value / unit).to_string(),
        false => format!("{value}{suffix}"),
    }
}

fn unscaled(text: &str, unit: u128, suffix: &str) -> Option<u128> {
    match text.strip_suffix(suffix) {
        Some(exact) => exact.parse().ok(),
        None => unit.checked_mul(text.parse().ok()?),
    }
}

/// A size.
impl Value for u64 {
    fn text(&self) -> String {
        scaled((*self).into(), MIB, "B")
    }

    fn read(text: &str) -> Option<Self> {
        unscaled(text, MIB, "B")?.try_into().ok()
    }
}

impl Value for Duration {
    fn text(&self) -> String {
        scaled(self.as_nanos(), MILLISECOND, "ns")
    }

    fn read(text: &str) -> Option<Self> {
        let nanos = unscaled(text, MILLISECOND, "ns")?;
        (nanos <= Self::MAX.as_nanos()).then(|| Self::from_nanos_u128(nanos))
    }
}

/// A size whose default depends on the machine.
impl Value for Option<u64> {
    fn text(&self) -> String {
        self.as_ref().map(u64::text).unwrap_or_default()
    }

    fn read(text: &str) -> Option<Self> {
        u64::read(text)
            .map(Some)
            .or(text.is_empty().then_some(None))
    }
}

/// A timeout that 0 disables.
impl Value for Option<Duration> {
    fn text(&self) -> String {
        self.unwrap_or_default().text()
    }

    fn read(text: &str) -> Option<Self> {
        Duration::read(text).map(|it| (!it.is_zero()).then_some(it))
    }
}

impl Value for Option<String> {
    fn text(&self) -> String {
        self.clone().unwrap_or_default()
    }

    fn read(text: &str) -> Option<Self> {
        Some((!text.is_empty()).then(|| text.to_owned()))
    }
}

/// A set, separated by commas.
impl Value for Vec<String> {
    fn text(&self) -> String {
        let escaped = self
            .iter()
            .map(|it| it.replace('%', "%25").replace(',', "%2C"));
        let items: std::collections::BTreeSet<_> = escaped.collect();
        Self::from_iter(items).join(",")
    }

    fn read(text: &str) -> Option<Self> {
        let items = text.split(',').filter(|it| !it.is_empty());
        Some(
            items
                .map(|it| it.replace("%2C", ",").replace("%25", "%"))
                .collect(),
        )
    }
}
