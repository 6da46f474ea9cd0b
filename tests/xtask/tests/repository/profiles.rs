//! The packaged programs have no symbol tables, which would add a fifth to their size.

/// Cargo resets `strip` for a package that has any override.
#[test]
fn the_overrides_of_programs_repeat_strip() {
    let manifest = include_str!("../../../../Cargo.toml");
    let (_, overrides) = manifest.split_once("[profile.dist.package]").unwrap();
    let overrides = overrides.lines().take_while(|line| !line.starts_with('['));
    let programs: Vec<&str> = overrides
        .filter(|line| line.starts_with("ferrolite =") || line.starts_with("ferrolite-cli ="))
        .collect();
    assert_eq!(programs.len(), 2);
    for line in programs {
        assert!(line.contains(r#"strip = "symbols""#), "{line}");
    }
}
