//! The [health of the backup](crate::backup_health) and the [missing settings](crate::settings_record), for the metrics and the status
//! page.

use ferrolite_http::{BackupState, Family, Kind, Protection, Sample};

use crate::context::Context;
use crate::settings_record::Setting;

pub(super) fn families(context: &Context) -> Vec<Family> {
    let sample = |setting: Setting| Sample {
        suffix: "",
        labels: vec![("setting", setting.name().to_owned())],
        value: context.settings.missing().contains(&setting).into(),
    };
    let mut families = vec![Family {
        name: "ferrolite_setting_missing",
        help: "1 if this node had the setting at an earlier start, and its removal was not confirmed.",
        kind: Kind::Gauge,
        samples: Setting::ALL.map(sample).into(),
    }];
    families.push(Family::single(
        "ferrolite_encrypted",
        "1 if this node's data directory is encrypted.",
        Kind::Gauge,
        context.encryption.is_some().into(),
    ));
    if let Some(backup) = context.backup_health.assess() {
        families.push(Family::single(
            "ferrolite_backup_behind_seconds",
            "Age of the oldest committed write that is not in the backup.",
            Kind::Gauge,
            backup.behind.as_secs_f64(),
        ));
        families.push(Family::single(
            "ferrolite_backup_stopped",
            "1 while committed writes do not reach the backup, for any reason.",
            Kind::Gauge,
            backup.stop.is_some().into(),
        ));
    }
    families
}

pub(super) fn report(context: &Context) -> Protection {
    let mut protection = Protection::default();
    let missing = context.settings.missing_names().into_iter();
    protection.missing_settings = missing.map(str::to_owned).collect();
    protection.backup = context.backup_health.assess().map(|assessment| {
        let mut backup = BackupState::default();
        backup.behind_seconds = assessment.behind.as_secs();
        backup.stopped = assessment.stop.map(|stop| stop.to_string());
        backup
    });
    protection
}
