//! B-tree level reading of any SQLite database file, and bulk loading of new files.
//!
//! A cluster stores its databases in one layout: a single page size, no reserved bytes, and UTF-8. SQLite supports many
//! more. [`Content`] reads all of them, and a [`Builder`] writes the records into a new file. Neither understands SQL:
//! a b-tree is an ordered sequence of records, and most records mean the same in any page layout.
//!
//! As in [`validate`](crate::validate), the input is untrusted. No input makes the reader panic or loop, and it holds
//! only one page per tree level plus the requested record. A new file is written sequentially, except that page 1 is
//! written last.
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

mod compact;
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
