//! The messages about the unsupported objects of a file.

use ferrolite_sql::import_check::Unsupported;

/// Lists everything that prevents an import, with the remedies. Returns `None` if nothing does.
pub(super) fn refusal(obstacles: &[Unsupported], invalid_text: Option<String>) -> Option<String> {
    let objects = match obstacles {
        [] => return invalid_text,
        [one] => format!("{one}\n`ferrolite import --skip-unsupported` imports everything else"),
        all => {
            let lines: Vec<String> = all
                .iter()
                .map(|it| format!("  {}: {}", it.object, it.reason))
                .collect();
            let collation = match all.iter().any(|it| it.reason.contains("collation")) {
                true => "; --collation NAME=NOCASE replaces a collation",
                false => "",
            };
            format!(
                "{} objects are not supported:\n{}\n`ferrolite import --skip-unsupported` imports everything else; \
                 --without NAME skips one object{collation}",
                all.len(),
                lines.join("\n")
            )
        }
    };
    Some(match invalid_text {
        Some(text) => format!("{objects}\nThe file also has {text}"),
        None => objects,
    })
}

/// Reports an object that the import omits.
pub(super) fn skipped(obstacle: &Unsupported) -> String {
    format!("skipped {}: {}", obstacle.object, obstacle.reason)
}
