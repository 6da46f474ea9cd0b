//! The replacement for a table whose module rejects its definition, for example because of an unknown tokenizer.
//!
//! As in SQLite, the rest of the database works. The columns are estimated from the arguments, so that views on the
//! table load, and a statement fails with the module's error instead of an unknown column.

use std::collections::HashSet;
use std::sync::Arc;

use ferrolite_search::{
    Column, Cursor, Definition, Error, Operator, Order, Query, Result, Role, Shadow, Store,
    Support, Table, Target, Writer,
};
use ferrolite_sql_text::lexer::Scanner;

#[derive(Debug)]
pub(super) struct Unusable {
    message: String,
    columns: Vec<Column>,
    suffixes: Vec<&'static str>,
}

impl Unusable {
    pub(super) fn new(definition: &Definition, error: &Error) -> Self {
        let (mut names, mut has_external_content) = (Vec::new(), false);
        for argument in &definition.arguments {
            let mut tokens = Scanner::new(argument).skip_while(|token| token.is("+"));
            match (tokens.next(), tokens.next()) {
                (Some(key), Some(next)) if next.is("=") => {
                    has_external_content |= key.is("content");
                }
                (Some(name), _) => names.push((name.value().into_owned(), Role::Data)),
                (None, _) => {}
            }
        }
        if names.is_empty() {
            names.push(("content".to_owned(), Role::Data));
        }
        names.extend([
            (definition.name.clone(), Role::Handle),
            ("rank".to_owned(), Role::Rank),
            ("docid".to_owned(), Role::Rowid),
        ]);
        let mut seen = HashSet::new();
        names.retain(|(name, _)| seen.insert(name.to_ascii_lowercase()));
        let columns = names.into_iter().map(|(name, role)| Column {
            name,
            declared_type: String::new(),
            hidden: role != Role::Data,
            role,
        });
        let mut suffixes = match definition.module.to_ascii_lowercase().as_str() {
            "fts3" | "fts4" => vec!["content", "segments", "segdir", "docsize", "stat"],
            "fts5" => vec!["data", "idx", "content", "docsize", "config"],
            "rtree" | "rtree_i32" => vec!["rowid", "node", "parent"],
            _ => Vec::new(),
        };
        // A table with that name would be the application's.
        suffixes.retain(|suffix| !has_external_content || *suffix != "content");
        Self {
            message: error.to_string(),
            columns: columns.collect(),
            suffixes,
        }
    }

    fn fail<T>(&self) -> Result<T> {
        Err(Error::invalid(&self.message))
    }
}

impl Table for Unusable {
    fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// The tables that may exist, for DROP TABLE. They are never created.
    fn shadows(&self) -> Vec<Shadow> {
        let shadow = |&suffix| Shadow {
            suffix,
            sql: String::new(),
        };
        self.suffixes.iter().map(shadow).collect()
    }

    fn initialize(&self, _: &dyn Store, _: usize) -> Result {
        self.fail()
    }

    fn support(&self, _: Target, operator: Operator) -> Support {
        match operator {
            Operator::Match => Support::Required,
            _ => Support::None,
        }
    }

    fn can_order(&self, _: Order) -> bool {
        false
    }

    fn search(self: Arc<Self>, _: &dyn Store, _: &Query<'_>) -> Result<Box<dyn Cursor>> {
        self.fail()
    }

    fn writer(self: Arc<Self>) -> Option<Box<dyn Writer>> {
        None
    }

    fn check(&self, _: &dyn Store) -> Result<Vec<String>> {
        self.fail()
    }
}
