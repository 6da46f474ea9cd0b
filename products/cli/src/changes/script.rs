//! Groups the statements of a feed into transactions, each followed by the position to resume from.

use ferrolite_client::changes::{Change, FullPosition, Position};

use super::statement;

/// The state of the SQL script that is being written.
#[derive(Debug, Default)]
pub(super) struct Script {
    /// The last change of the open transaction.
    open: Option<FullPosition>,
}

impl Script {
    /// The lines for the next change.
    pub(super) fn add(&mut self, position: FullPosition, change: &Change) -> String {
        let mut lines = Vec::new();
        // A filter can remove the change that ends a transaction.
        if self
            .open
            .is_some_and(|open| open.position.index != position.position.index)
        {
            lines.extend(self.end());
        }
        if self.open.replace(position).is_none() {
            lines.push("BEGIN;".to_owned());
        }
        lines.push(format!("{};", statement(change)));
        if position.position.change == Position::ALL {
            lines.extend(self.end());
        }
        lines.join("\n")
    }

    /// The lines that commit the open transaction, if there is one.
    pub(super) fn end(&mut self) -> Option<String> {
        let position = self.open.take()?;
        Some(format!("COMMIT;\n-- position {position}"))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use ferrolite_client::changes::Definition;

    use super::*;

    /// Every transaction is committed, also one whose last change was filtered out.
    #[test]
    fn transactions_are_committed() {
        let change = Change::Definition(Definition {
            statement: "X".to_owned(),
            ..Definition::default()
        });
        let mut script = Script::default();
        let mut add = |position: &str| script.add(position.parse().unwrap(), &change);
        assert_eq!(add("5-1"), "BEGIN;\nX;");
        assert_eq!(add("5"), "X;\nCOMMIT;\n-- position 5");
        assert_eq!(add("6-1"), "BEGIN;\nX;");
        assert_eq!(add("7-1"), "COMMIT;\n-- position 6-1\nBEGIN;\nX;");
        assert_eq!(script.end().unwrap(), "COMMIT;\n-- position 7-1");
        assert_eq!(script.end(), None);
    }
}
