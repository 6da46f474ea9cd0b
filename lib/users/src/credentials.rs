//! How somebody says who they are.

use std::fmt;

/// Who somebody claims to be. Nothing of it is checked.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum Credentials {
    /// They do not say.
    #[default]
    Nobody,
    /// A user.
    Password {
        /// The name.
        name: String,
        /// The password.
        password: String,
    },
    /// Who has this token: a random one, or one that is signed.
    Token(String),
}

/// Without what is secret.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nobody => f.write_str("Nobody"),
            Self::Password { name, .. } => write!(f, "Password({name:?}, …)"),
            Self::Token(_) => f.write_str("Token(…)"),
        }
    }
}
