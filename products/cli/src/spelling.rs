//! Errors and suggestions for misspelled names.

use crate::error::Error;

/// Returns the known name that `name` is probably a misspelling of. Names that differ in their numbers are not misspellings.
pub(crate) fn nearest<'k>(name: &str, known: &'k [String]) -> Option<&'k str> {
    let digits = |text: &str| text.matches(char::is_numeric).collect::<String>();
    let limit = (name.chars().count() / 4).min(2);
    let candidates = known.iter().filter(|it| digits(it) == digits(name));
    candidates
        .map(|it| {
            (
                strsim::osa_distance(&it.to_lowercase(), &name.to_lowercase()),
                it.as_str(),
            )
        })
        .filter(|(distance, _)| *distance <= limit)
        .min()
        .map(|(_, it)| it)
}

/// The error for a table or column (`kind`) that a database does not have.
pub(crate) fn missing(database: &str, kind: &str, name: &str, known: &[String]) -> Error {
    Error::Input {
        message: format!("the database {database} has no {kind} {name}"),
        advice: nearest(name, known).map(|near| format!("did you mean {near}?")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_close_names_are_suggested() {
        let known = ["shop", "a", "tenant-1"].map(str::to_owned);
        for name in ["shpo", "shops", "SHOP"] {
            assert_eq!(nearest(name, &known), Some("shop"));
        }
        for name in ["news", "b", "shop2", "tenant-2"] {
            assert_eq!(nearest(name, &known), None);
        }
    }
}
