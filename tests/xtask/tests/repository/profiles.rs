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
fn no_program_has_an_override() {
    let packages: Vec<_> = ["release", "dist", "small"]
        .into_iter()
        .flat_map(overrides)
        .map(|it| it.0)
        .collect();
    assert!(!packages.is_empty());
    assert!(!packages.contains(&"ferrolite") && !packages.contains(&"ferrolite-cli"));
}
