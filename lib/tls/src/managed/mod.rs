//! Trust that a cluster manages itself, with keys instead of names and dates. `docs/internals/trust.md` has the design.
//!
//! Each side of a connection proves in the handshake that it has a [`Key`]. It also sends *endorsements*: certificates for that key,
//! each signed by another key. The receiver looks for one from a [`PublicKey`] that it knows. The keys that admit a node are derived
//! from a [`JoinString`].

mod configs;
mod keys;
mod strings;

pub use configs::{Presenter, client_config, server_config};
pub use keys::{Fingerprint, Key, PublicKey};
pub use strings::{JoinString, client_prefix};

pub(crate) use configs::string_config;
