//! Encrypts a session's temporary tables if its database is stored through a layer.
//!
//! The engine opens their files itself, where no layer can reach them. They get the engine's own page encryption instead, with a key
//! that exists only in memory. Without the feature `encryption`, writing such a page fails.

use std::sync::Arc;

use ferrolite_sql_bytecode::pagers::pager_of;
use limbo_core::{
    CipherMode, Connection, EncryptionKey, IO, LimboError, Result, TEMP_DB_ID, TempStore,
};

use crate::virtual_tables::State;

const CIPHER: CipherMode = CipherMode::Aes256Gcm;
/// A nonce and a tag, at the end of each page.
const RESERVED_BYTES: u8 = 12 + 16;

/// Runs before the session creates its first temporary object.
pub fn enable(connection: &Arc<Connection>) -> Result<()> {
    let io = State::of(connection)?.io.get();
    let Some(io) = io.filter(|io| io.file.layer().is_active()) else {
        return Ok(());
    };
    // Only a new database can be encrypted. Both settings mean files, and a change discards the database, which is still empty.
    connection.set_temp_store(match connection.get_temp_store() {
        TempStore::File => TempStore::Default,
        _ => TempStore::File,
    });
    let any_query = connection.prepare("SELECT name FROM main.sqlite_schema")?;
    let pager = pager_of(any_query.get_program(), TEMP_DB_ID)?;
    let pager = pager
        .ok_or_else(|| LimboError::InternalError("cannot encrypt temporary tables".to_owned()))?;
    let mut key = [0; 32];
    io.fill_bytes(&mut key);
    pager.enable_encryption(true);
    pager.set_reserved_space_bytes(RESERVED_BYTES);
    pager.set_encryption_context(CIPHER, &EncryptionKey::new_256(key))
}
