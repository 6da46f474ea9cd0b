//! Verifies that the index, the token counts and the totals agree with the content.

use super::config::Config;
use super::options::Content;
use super::{Fts5, sizes};
use crate::content::for_each_row;
use crate::{Direction, KeyRange, Result, Store, Value, ensure};

/// Checks a table. External content is compared only on request, because an application may index a part of it.
pub(super) fn verify(table: &Fts5, store: &dyn Store, compare_external: bool) -> Result {
    Config::load(store, &table.config)?;
    let content = match (&table.options.content, &table.content) {
        (Content::Own, Some(content)) => content,
        (Content::External { .. }, Some(content)) if compare_external => content,
        _ => return table.index.check(store, None),
    };
    let mut checksum = table.index.checksum();
    let (mut rows, mut tokens) = (0, vec![0; table.options.fields.len()]);
    for_each_row(store, content, &mut |rowid, values| {
        checksum.begin_row(rowid);
        let values = values.iter().map(Value::as_ref);
        let counted = table.tokenize_row(store, values, |column, offset, token| {
            checksum.add_token(store, column, offset, token)
        })?;
        rows += 1;
        for (total, size) in tokens.iter_mut().zip(&counted) {
            *total += size;
        }
        match &table.docsize {
            Some(docsize) => ensure(sizes::read(store, docsize, rowid, counted.len())? == counted),
            None => Ok(()),
        }
    })?;
    let totals = table.index.totals(store)?;
    ensure(totals.rows == rows && totals.tokens == tokens)?;
    if let Some(docsize) = &table.docsize {
        let mut sized_rows = 0;
        store.scan(docsize, KeyRange::ALL, Direction::Ascending, &mut |_| {
            sized_rows += 1;
            Ok(sized_rows <= rows)
        })?;
        ensure(sized_rows == rows)?;
    }
    table.index.check(store, Some(checksum))
}
