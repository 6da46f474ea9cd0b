//! The SQL functions of one client.
//!
//! An embedded client defines them directly. Any other declares them with `PRAGMA ferrolite_functions`, which a driver repeats on each
//! new connection. A call of a declared function goes through the node's [`Relay`] or fails, so it never reaches a built-in
//! function of the same name.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ferrolite_sql::{Accumulator, Error, Function, FunctionKind, Functions, OwnedValue, ValueRef};
use ferrolite_sql_text::literal::decode_hex;
use parking_lot::Mutex;

use super::failure::Failure;

const PRAGMA: &str = "ferrolite_functions";
/// The location of functions that the client has defined directly, on the node that it embeds.
const EMBEDDED: &str = "embedded";
const MAX_DECLARED_BYTES: usize = 64 << 10;
const OUT_OF_REACH: &str = "this function belongs to the client, but the statement runs in another process; define it on \
                            every node, or remove it from the connection to use a built-in function of this name";

/// A function that runs in a client's process.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Declared {
    /// What the relay needs to find that process.
    pub location: String,
    pub name: String,
    pub arity: RangeInclusive<usize>,
    pub kind: FunctionKind,
    pub is_aggregate: bool,
}

/// Returns a function that calls a declared one.
#[derive(Clone)]
pub(crate) struct Relay(pub(crate) Arc<dyn Fn(&Declared) -> Function + Send + Sync>);

impl fmt::Debug for Relay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Relay")
    }
}

/// The functions that a client has defined, which its sessions read before each statement. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct SessionFunctions(Arc<Mutex<Defined>>);

#[derive(Debug, Default)]
struct Defined {
    own: Vec<Function>,
    /// These together with the node's, once there has been one.
    all: Option<Arc<Functions>>,
}

impl SessionFunctions {
    /// Defines, replaces or removes the function `name`.
    pub(crate) fn set(
        &self,
        of_node: &Functions,
        name: &str,
        function: Option<Function>,
    ) -> Result<(), Error> {
        let mut defined = self.0.lock();
        let mut own = defined.own.clone();
        own.retain(|it| !it.name().eq_ignore_ascii_case(name));
        own.extend(function.map(|it| of_node.adopt(it)));
        let all = Some(Arc::new(of_node.with(own.clone())?));
        let replaced = std::mem::replace(&mut *defined, Defined { own, all });
        // Dropping a function runs the application's code.
        drop(defined);
        drop(replaced);
        Ok(())
    }

    pub(crate) fn current(&self) -> Option<Arc<Functions>> {
        self.0.lock().all.clone()
    }

    /// Returns the functions of a declaration. Without a relay, one of the node takes the place of the client's.
    pub(crate) fn declared(
        declaration: &str,
        of_node: &Functions,
        relay: Option<&Relay>,
    ) -> Result<Self, Failure> {
        let invalid = || {
            let message = format!("PRAGMA {PRAGMA} has an invalid value, or too many functions");
            Failure::misuse(message)
        };
        let declared = parse(declaration).ok_or_else(invalid)?;
        let functions = declared.iter().filter_map(|it| match relay {
            Some(relay) => Some(relay.0(it)),
            None => (!of_node.has(&it.name)).then(|| out_of_reach(it)),
        });
        let own: Vec<_> = functions.map(|it| of_node.adopt(it)).collect();
        let all = Some(Arc::new(of_node.with(own.clone()).map_err(|_| invalid())?));
        Ok(Self(Arc::new(Mutex::new(Defined { own, all }))))
    }
}

/// Returns the value of a statement that is this module's PRAGMA, and whether it concerns only other nodes than the embedded one.
pub(crate) fn declaration(sql: &str) -> Option<(&str, bool)> {
    // Only drivers send it, so other spellings need not cost every statement a scan.
    let pragma = Some(sql).filter(|it| it.starts_with("PRAGMA"));
    let pragma = ferrolite_sql::pragma(pragma?).filter(|it| it.name == PRAGMA)?;
    pragma.value.map(|it| (it, it.starts_with(EMBEDDED)))
}

/// Reads a location, and for each function `NAME:LEAST:MOST:KIND`. The name is in hexadecimal, and an empty `MOST` is no limit.
fn parse(declaration: &str) -> Option<Vec<Declared>> {
    let mut words = declaration.split(' ');
    let location = (words.next()).filter(|_| declaration.len() <= MAX_DECLARED_BYTES)?;
    let function = |word: &str| {
        let &[name, least, most, kind] = word.split(':').collect::<Vec<_>>().as_slice() else {
            return None;
        };
        let most = (!most.is_empty()).then(|| most.parse());
        Some(Declared {
            location: location.get(..location.len().min(64))?.to_owned(),
            name: String::from_utf8(decode_hex(name)?).ok()?,
            arity: least.parse().ok()?..=most.unwrap_or(Ok(usize::MAX)).ok()?,
            kind: match kind {
                "deterministic" => FunctionKind::Deterministic,
                "volatile" | "aggregate" => FunctionKind::Volatile,
                _ => return None,
            },
            is_aggregate: kind == "aggregate",
        })
    };
    words.map(function).collect()
}

fn out_of_reach(declared: &Declared) -> Function {
    struct Failing;

    impl Accumulator for Failing {
        fn step(&mut self, _: &[ValueRef<'_>]) -> Result<(), String> {
            Err(OUT_OF_REACH.to_owned())
        }

        fn finish(self: Box<Self>) -> Result<OwnedValue, String> {
            Err(OUT_OF_REACH.to_owned())
        }
    }

    let (name, arity, kind) = (&declared.name, declared.arity.clone(), declared.kind);
    match declared.is_aggregate {
        true => Function::aggregate(name, arity, kind, || Box::new(Failing)),
        false => Function::scalar(name, arity, kind, |_| Err(OUT_OF_REACH.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_declaration_is_read_whole_or_not_at_all() {
        let expected = Declared {
            location: "here".to_owned(),
            name: "é f".to_owned(),
            arity: 1..=usize::MAX,
            kind: FunctionKind::Volatile,
            is_aggregate: true,
        };
        assert_eq!(parse("here c3a92066:1::aggregate").unwrap(), [expected]);
        assert_eq!(parse("here").unwrap(), []);
        let long = "66:0:0:volatile ".repeat(5000) + "66:0:0:volatile";
        for function in [
            "6:0:0:volatile",
            "é6:0:0:volatile",
            "ff:0:0:volatile",
            "66:-1:0:volatile",
            "66:0:0:fast",
            "66:0:0",
            "",
            &long,
        ] {
            assert_eq!(parse(&format!("here {function}")), None, "{function:.30}");
        }
    }
}
