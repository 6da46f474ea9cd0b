//! The overrides of the optimized profiles.

fn overrides(profile: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let manifest = include_str!("../../../../Cargo.toml");
    let table = manifest.split_once(&format!("[profile.{profile}.package]"));
    let lines = table
        .unwrap_or_default()
        .1
        .lines()
        .take_while(|line| !line.starts_with('['));
    lines.filter_map(|line| line.split_once(" = "))
}

/// Cargo resets `strip` for a package that has any override. Symbol tables would add a fifth to a program.
#[test]
fn the_override_of_a_program_strips_it() {
    let all: Vec<_> = ["release", "dist", "small"]
        .into_iter()
        .flat_map(overrides)
        .collect();
    assert!(!all.is_empty());
    for (package, settings) in all {
        let is_program = matches!(package, "ferrolite" | "ferrolite-cli");
        let strips = settings.contains(r#"strip = "symbols""#);
        assert!(!is_program || strips, "{package}");
    }
}
