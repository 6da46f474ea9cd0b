//! FTS5 tables, and the `fts5vocab` tables that list their terms.
//!
//! | Shadow table | Content | Module |
//! |---|---|---|
//! | `%_data`, `%_idx` | the inverted index | [`index`] |
//! | `%_content` | the column values, unless they are external or omitted | [`table`] |
//! | `%_docsize` | the token counts of each row, unless `columnsize=0` | [`sizes`] |
//! | `%_config` | the format version and the settings | [`config`] |
//!
//! A [`cursor`] parses its constraints into a [`query`], streams the matching rowids from the index, and reads
//! positions, sizes and content only when a column or one of the auxiliary [`functions`] needs them. A [`writer`]
//! changes content and sizes at once, and leaves the tokens in the index's buffer.

mod check;
mod config;
mod cursor;
mod functions;
mod index;
mod options;
mod query;
mod ranking;
mod row;
mod sizes;
mod table;
mod vocab;
mod words;
mod writer;

pub(crate) use table::Fts5;
pub(crate) use vocab::Vocab;

/// Returns the part of a token that is indexed and compared.
fn truncate_token(token: &[u8]) -> &[u8] {
    token.get(..32_768).unwrap_or(token)
}
