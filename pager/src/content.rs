//! What databases hold, read from any kind of SQLite file and written into new ones, tree by tree.
//!
//! A cluster keeps its databases in one kind of file: pages of one size, no reserved bytes, texts in UTF-8. SQLite has many more.
//! [`Content`] reads them all, and a [`Builder`] makes a new file of what comes out of it. Neither knows SQL: the trees of a
//! database are records in an order, and most of them mean the same whatever pages they lie in.
//!
//! Reading believes nothing, as [`validate`](crate::validate) does: no bytes make it panic, loop, or keep more than a page for each
//! level of a tree and what it is asked to gather. A new file is written from its beginning to its end, and its first page last.
//!
//! ```
//! use ferrolite_pager::content::{Builder, Content, Kind, Settings, Value, encode};
//! use ferrolite_pager::validate;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let mut builder = Builder::new(std::io::Cursor::new(Vec::new()), 512)?;
//! let mut tree = builder.tree(Kind::Table);
//! let mut record = Vec::new();
//! encode(&[Value::Text(b"a row")], &mut record);
//! tree.push(Some(1), &record)?;
//! let root = tree.finish()?;
//! let schema = ["table", "t", "t", "", "CREATE TABLE t(a)"];
//! let mut schema = schema.map(|text| Value::Text(text.as_bytes()));
//! schema[3] = Value::Integer(root.into());
//! let file = builder.finish([schema], &Settings::default())?.into_inner();
//!
//! assert!(validate::file(file.as_slice())?.is_sound());
//! let content = Content::open(file.as_slice())?;
//! let mut rows = content.tree(root);
//! assert!(rows.advance()?);
//! assert_eq!((rows.row_id(), rows.gather(100)?), (Some(1), record));
//! # Ok(())
//! # }
//! ```

mod encoding;
mod reader;
mod record;
mod sort;
mod writer;

pub use crate::format::TreeKind as Kind;
pub use encoding::Encoding;
pub use reader::{Content, Tree};
pub use record::{Value, encode, values};
pub use sort::{Collation, Column, Sorter, compare, compare_keys};
pub use writer::{Builder, Settings, TreeBuilder};
