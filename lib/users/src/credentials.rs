//! The credentials that a client presents.

use std::fmt;

/// Credentials that have not been verified.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum Credentials {
    /// The client presented no credentials.
    #[default]
    Nobody,
    /// A user name and a password.
    Password {
        /// The user name.
        name: String,
        /// The password.
        password: String,
    },
    /// A random or signed bearer token.
    Token(String),
}

/// Omits secrets.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nobody => f.write_str("Nobody"),
            Self::Password { name, .. } => write!(f, "Password({name:?}, …)"),
            Self::Token(_) => f.write_str("Token(…)"),
        }
    }
}
