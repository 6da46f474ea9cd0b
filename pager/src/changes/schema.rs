//! The schema before or after a transaction, and detection of schema changes.

use std::sync::Arc;

use super::version::{Version, unsound};
use super::{Transaction, rows};
use crate::content::Encoding;
use crate::error::{Error, check_limit};
use crate::format::{HEADER_BYTES, RawHeader};
use crate::validate::SchemaEntry;

/// Maximum total size of the schema's rows.
const MAX_BYTES: u64 = 256 << 20;

/// The contents of a database's schema table.
#[derive(Debug, Default)]
pub struct Schema {
    entries: Vec<SchemaEntry>,
    /// The root pages of all tables, including the schema table.
    roots: Vec<u32>,
    /// The pages of the schema table's b-tree.
    pages: Vec<u32>,
}

impl Schema {
    /// Returns the rows of the schema table in order.
    #[must_use]
    pub fn entries(&self) -> &[SchemaEntry] {
        &self.entries
    }

    /// Returns the root pages of all tables in ascending order, including the schema table.
    pub(super) fn roots(&self) -> &[u32] {
        &self.roots
    }

    pub(super) fn read(version: &Version<'_>) -> Result<Self, Error> {
        let mut schema = Self::default();
        let leaves = version.leaves(1, |page| {
            schema.pages.push(page);
            true
        })?;
        schema.pages.sort_unstable();
        let encoding =
            Encoding::from_code(RawHeader::new(version.node(1)?.whole()).text_encoding());
        let (mut record, mut bytes) = (Vec::new(), 0);
        for leaf in leaves {
            let node = version.node(leaf)?;
            for cell in 0..node.len() {
                let (_, payload) = rows::row(&node, leaf, cell)?;
                bytes += payload.total;
                check_limit("a schema in bytes", bytes, MAX_BYTES)?;
                rows::gather(version, &node, &payload, &mut record)?;
                let entry = SchemaEntry::decode(&record, payload.total, encoding);
                schema
                    .entries
                    .push(entry.map_err(|why| unsound(leaf, why))?);
            }
        }
        let tables = schema.entries.iter().filter(|entry| entry.kind == "table");
        let roots = tables.filter_map(|table| u32::try_from(table.root).ok());
        schema.roots = roots.filter(|root| version.has(*root)).chain([1]).collect();
        schema.roots.sort_unstable();
        schema.roots.dedup();
        Ok(schema)
    }

    /// Returns this schema, which was read from `before`, if the transaction did not write to it.
    pub(super) fn if_unchanged(
        self: &Arc<Self>,
        transaction: &Transaction<'_>,
        before: &Version<'_>,
    ) -> Result<Option<Arc<Self>>, Error> {
        if before.pages() == 0 || transaction.after.pages() == 0 {
            return Ok(None);
        }
        if transaction.has_changed(1) {
            let (old, new) = (before.node(1)?, transaction.after.page(1));
            let new = new.map_err(|error| Error::io("read", "page 1".as_ref(), error))?;
            let old = old.whole();
            let cookie = |page| RawHeader::new(page).schema_cookie();
            if cookie(old) != cookie(&new) || old.get(HEADER_BYTES..) != new.get(HEADER_BYTES..) {
                return Ok(None);
            }
        }
        let mut others = self.pages.iter().filter(|page| **page != 1);
        let is_same = !others.any(|page| transaction.has_changed(*page));
        Ok(is_same.then(|| Arc::clone(self)))
    }
}
