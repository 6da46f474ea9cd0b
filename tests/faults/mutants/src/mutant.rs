//! Mutants and their application to source code.
//!
//! A checker that has never detected a bug is untested. Each [`Mutant`] replaces a few lines of source code to
//! introduce one defect, such as a missing sync, a premature response or an off-by-one index.
//!
//! All mutants are compiled in at once, because a build takes longer than most searches. Both versions of each replaced
//! fragment are compiled, and [an environment variable](SWITCH) selects which one runs. With no mutant enabled, the
//! program behaves as usual.

/// The environment variable that names the enabled mutant.
pub const SWITCH: &str = "FERROLITE_MUTANT";

/// The code that is appended to each mutated crate.
pub const ASKS: &str = r#"
pub(crate) fn mutant(name: &str) -> bool {
    extern crate std;
    static ON: std::sync::OnceLock<Option<std::string::String>> = std::sync::OnceLock::new();
    ON.get_or_init(|| std::env::var("FERROLITE_MUTANT").ok()).as_deref() == Some(name)
}
"#;

/// One defect.
pub struct Mutant {
    /// The name on the command line.
    pub name: &'static str,
    /// A description of the defect.
    pub defect: &'static str,
    pub edits: &'static [Edit],
}

/// A replacement in one file of the workspace. Matching ignores whitespace.
pub struct Edit {
    pub file: &'static str,
    pub from: &'static str,
    pub to: To,
}

/// The replacement code.
pub enum To {
    /// Other statements, or none.
    Statements(&'static str),
    /// Another expression of the same type.
    Expression(&'static str),
    /// Code in which `ON` evaluates to whether the mutant is enabled.
    Text(&'static str),
}

pub const fn statements(file: &'static str, from: &'static str, to: &'static str) -> Edit {
    let to = To::Statements(to);
    Edit { file, from, to }
}

pub const fn expression(file: &'static str, from: &'static str, to: &'static str) -> Edit {
    let to = To::Expression(to);
    Edit { file, from, to }
}

pub const fn text(file: &'static str, from: &'static str, to: &'static str) -> Edit {
    let to = To::Text(to);
    Edit { file, from, to }
}

/// Applies an edit. Its text must occur exactly once in the source.
pub fn apply(source: &str, mutant: &Mutant, edit: &Edit) -> Result<String, String> {
    let solid: Vec<(usize, char)> = source
        .char_indices()
        .filter(|(_, c)| !c.is_whitespace())
        .collect();
    let wanted: Vec<char> = edit.from.chars().filter(|c| !c.is_whitespace()).collect();
    let places: Vec<usize> = (0..=solid.len().saturating_sub(wanted.len()))
        .filter(|&at| {
            let here = solid.iter().skip(at).map(|(_, c)| c);
            here.take(wanted.len()).eq(wanted.iter())
        })
        .collect();
    let [at] = places.as_slice() else {
        return Err(format!(
            "{} places instead of one in {}:\n{}",
            places.len(),
            edit.file,
            edit.from
        ));
    };
    let start = solid.get(*at).map_or(0, |(start, _)| *start);
    let last = at + wanted.len().saturating_sub(1);
    let end = solid.get(last).map_or(0, |(last, c)| last + c.len_utf8());
    let (before, rest) = source.split_at(start);
    let (from, after) = rest.split_at(end.saturating_sub(start));
    let on = format!("crate::mutant({:?})", mutant.name);
    let both = match edit.to {
        To::Statements(to) => format!("if {on} {{ {to} }} else {{ {from} }}"),
        To::Expression(to) => format!("(if {on} {{ {to} }} else {{ {from} }})"),
        To::Text(to) => to.replace("ON", &on),
    };
    Ok(format!("{before}{both}{after}"))
}
