//! Named parameters. The protocol binds by position only, so the client resolves the names.

use std::borrow::Cow;
use std::collections::BTreeMap;

use ferrolite_sql_text::lexer::{LexemeKind, Scanner};
use ferrolite_sql_text::{Parameters, statements};

use super::params::{FallibleParams, parameter_error};
use crate::{IntoValue, Result, Value, ValueError};

/// Values for the parameters `:name`, `@name`, `$name` and `?NNN`. [`named!`](crate::named) builds them.
///
/// A name without a prefix applies to all three prefixes, and to every statement of a script. Names are case-sensitive.
/// A parameter without a value is an error, and so is a value without a parameter.
#[derive(Debug, Clone, Default)]
pub struct Named {
    entries: BTreeMap<Cow<'static, str>, Entry>,
    /// An error that concerns no single entry, with the name under which it is reported.
    error: Option<(String, ValueError)>,
}

#[derive(Debug, Clone)]
struct Entry {
    /// A failed conversion is reported only if the SQL uses the value.
    value: Result<Value, ValueError>,
    /// Whether the value was given explicitly and no parameter has used it yet.
    needs_use: bool,
}

impl Named {
    /// Creates an empty set of values.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a value. The name may include its prefix; `?2` and `2` name a numbered parameter.
    #[must_use]
    pub fn with(mut self, name: impl Into<Cow<'static, str>>, value: impl IntoValue) -> Self {
        let name = name.into();
        let entry = Entry {
            value: value.into_value(),
            needs_use: true,
        };
        let previous = self.entries.insert(name.clone(), entry);
        if previous.is_some_and(|previous| previous.needs_use) {
            self.error = Some((name.into(), ValueError::new("it was given twice")));
        }
        self
    }

    /// Adds the fields of a struct, like [`Fields`](crate::Fields). Explicit values take precedence.
    #[cfg(feature = "serde")]
    #[must_use]
    pub fn fields<T: serde::Serialize + ?Sized>(mut self, fields: &T) -> Self {
        match super::serialize::fields(fields) {
            Ok(fields) => {
                for (name, value) in fields {
                    let needs_use = false;
                    let entry = self.entries.entry(name);
                    entry.or_insert(Entry { value, needs_use });
                }
            }
            Err(error) => self.error = Some((std::any::type_name::<T>().to_owned(), error)),
        }
        self
    }

    /// Returns the entry for a parameter as it is written in SQL.
    fn entry(&mut self, marker: &str) -> Option<&mut Entry> {
        let bare = marker.get(1..).unwrap_or_default();
        let is_exact = self.entries.contains_key(marker);
        self.entries.get_mut(if is_exact { marker } else { bare })
    }

    /// Appends the values for one statement.
    fn bind_statement(&mut self, sql: &str, values: &mut Vec<Value>) -> Result<()> {
        let parameters = Parameters::of(sql);
        let first = values.len();
        for (number, marker) in parameters.iter() {
            let Some(marker) = marker else {
                let reason = "it has no name; with named parameters, write :name or ?NNN";
                return Err(parameter_error("?", reason));
            };
            let Some(entry) = self.entry(marker) else {
                let given: Vec<&str> = self.entries.keys().map(|name| &**name).collect();
                let reason = format!("no value was given; the names are {given:?}");
                return Err(parameter_error(marker, reason));
            };
            entry.needs_use = false;
            let value = entry.value.clone();
            // Numbers that do not occur still take a position.
            values.resize(first + number - 1, Value::Null);
            values.push(value.map_err(|error| parameter_error(marker, error))?);
        }
        // In `:a + ?1`, SQLite sees one parameter, which cannot take two values.
        for token in Scanner::new(sql).filter(|token| token.kind == LexemeKind::Parameter) {
            let number = token.text.strip_prefix('?').and_then(|n| n.parse().ok());
            if let Some(name) = number.and_then(|number| parameters.name(number))
                && name != token.text
                && self.entry(token.text).is_some()
            {
                let reason = format!("SQLite gives {name} the same number; use a name instead");
                return Err(parameter_error(token.text, reason));
            }
        }
        Ok(())
    }
}

impl FallibleParams for Named {
    fn bind(mut self, sql: &str) -> Result<Vec<Value>> {
        if let Some((name, error)) = self.error.take() {
            return Err(parameter_error(name, error));
        }
        let mut values = Vec::with_capacity(self.entries.len());
        // The statements of a script consume the values in order.
        for statement in statements(sql) {
            self.bind_statement(statement, &mut values)?;
        }
        match self.entries.iter().find(|(_, entry)| entry.needs_use) {
            Some((name, _)) => Err(parameter_error(name, "the SQL has no such parameter")),
            None => Ok(values),
        }
    }
}

impl FallibleParams for &Named {
    fn bind(self, sql: &str) -> Result<Vec<Value>> {
        self.clone().bind(sql)
    }
}

/// Builds [`Named`] parameters, with the syntax of a struct literal. A name can also be a string or a number.
///
/// ```no_run
/// use ferrolite_client::{Client, Result, named};
///
/// # async fn example(client: Client) -> Result<()> {
/// let site = "north";
/// let sql = "SELECT name FROM sensor WHERE site = :site AND value BETWEEN :least AND :least + 10";
/// let names: Vec<String> = client.query(sql, named! { site, least: 70 }).await?;
/// # Ok(())
/// # }
/// ```
#[macro_export]
macro_rules! named {
    (@name $name:ident) => { ::core::stringify!($name).trim_start_matches("r#") };
    (@name $name:literal) => { ::core::concat!($name) };
    (@value $name:ident) => { $name };
    (@value $name:tt $value:expr) => { $value };
    ($($name:tt $(: $value:expr)?),* $(,)?) => {
        $crate::Named::new()$(.with($crate::named!(@name $name), $crate::named!(@value $name $($value)?)))*
    };
}
