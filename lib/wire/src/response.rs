//! Server responses and their encoding.
//!
//! The message type does not always determine the layout: a node list uses the requested format, and a LEADER response
//! has no id on a legacy connection. [`Response`] can encode all of these layouts. [`decode_response`] decodes those
//! that a current client requests (version 1, nodes in format 1), and [`decode_nodes_v0`] decodes the older node list.

use bytes::{Bytes, BytesMut};

use crate::changes::{FullPosition, History, Position};
use crate::field::{
    Reader, len_u64, put_blob, put_message, put_text, put_text_truncated, put_texts, put_u32,
    put_u64, put_words,
};
use crate::outcome::Outcome;
use crate::rows::RowsBatch;
use crate::run::ResultPart;
use crate::{ErrorCode, Header, NodeInfo, NodesFormat, WireError};

/// The response types.
pub(crate) mod kind {
    pub(crate) const FAILURE: u8 = 0;
    pub(crate) const LEADER: u8 = 1;
    pub(crate) const WELCOME: u8 = 2;
    pub(crate) const NODES: u8 = 3;
    pub(crate) const DATABASE: u8 = 4;
    pub(crate) const STATEMENT: u8 = 5;
    pub(crate) const RESULT: u8 = 6;
    pub(crate) const ROWS: u8 = 7;
    pub(crate) const EMPTY: u8 = 8;
    pub(crate) const FILES: u8 = 9;
    pub(crate) const METADATA: u8 = 10;
    pub(crate) const EXPORT_PAGES: u8 = 192;
    pub(crate) const DATABASES: u8 = 193;
    pub(crate) const STATUS: u8 = 194;
    pub(crate) const CHANGES: u8 = 195;
    pub(crate) const POSITION: u8 = 196;
    pub(crate) const NOTES: u8 = 197;
    pub(crate) const PART: u8 = 198;
    pub(crate) const OUTCOME: u8 = 199;
}

/// A database file in the response to DUMP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatabaseFile {
    /// The file name: the database's name, with or without a `-wal` suffix.
    pub name: String,
    /// The file's content.
    pub content: Bytes,
}

/// A database of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatabaseInfo {
    /// The database's name.
    pub name: String,
    /// The total size of the database's pages in bytes.
    pub size_bytes: u64,
}

/// A server response.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Response {
    /// The request failed. The connection stays open.
    Failure {
        /// The error code.
        code: ErrorCode,
        /// The error message.
        message: String,
    },
    /// The current leader, or id 0 and an empty address if there is none.
    Leader {
        /// The leader's id.
        id: u64,
        /// The leader's address.
        address: String,
    },
    /// The current leader, for a legacy client. The decoder never returns this variant.
    LeaderLegacy {
        /// The leader's address.
        address: String,
    },
    /// The client is registered.
    Welcome {
        /// The heartbeat timeout for old clients, in milliseconds.
        heartbeat_timeout_ms: u64,
    },
    /// The cluster's nodes.
    Nodes {
        /// The format of the list.
        format: NodesFormat,
        /// The nodes.
        nodes: Vec<NodeInfo>,
    },
    /// A database is open.
    Database {
        /// The database's id on this connection.
        id: u32,
    },
    /// A statement is prepared.
    Statement {
        /// The open database.
        db: u32,
        /// The statement's id on this connection.
        id: u32,
        /// The number of parameters.
        params: u64,
        /// The byte offset of the unparsed tail of the SQL, if requested (schema 1).
        tail_bytes: Option<u64>,
    },
    /// The result of a statement that was executed without returning rows.
    Result {
        /// SQLite's `last_insert_rowid()`: a signed number, sent as the same 64 bits.
        last_insert_id: u64,
        /// SQLite's `changes()`.
        rows_affected: u64,
    },
    /// A batch of rows.
    Rows(RowsBatch),
    /// The request succeeded and has no result.
    Empty,
    /// A database's files.
    Files(Vec<DatabaseFile>),
    /// A node's metadata.
    Metadata {
        /// The node's failure domain.
        failure_domain: u64,
        /// The node's weight.
        weight: u64,
    },
    /// Pages of a database.
    ExportPages {
        /// The size of a page in bytes.
        page_size: u64,
        /// The number of pages of the whole database.
        total_pages: u64,
        /// The number of the first page in this message. As in SQLite, page numbers start at 1.
        first_page: u64,
        /// Whether another such message follows.
        more: bool,
        /// Consecutive whole pages.
        pages: Bytes,
    },
    /// A message of a change feed.
    Changes {
        /// Whether another such message follows.
        more: bool,
        /// The output of [`Changes::encode`](crate::changes::Changes::encode).
        changes: Bytes,
    },
    /// The databases of the cluster.
    Databases(Vec<DatabaseInfo>),
    /// A node's status.
    Status {
        /// The status as a JSON object.
        json: String,
    },
    /// A position of the change feed at the end of a transaction, if there is one. A Ferrolite extension.
    Position(Option<FullPosition>),
    /// Messages for the user. A Ferrolite extension.
    Notes(Vec<String>),
    /// A part of the result of RUN. A Ferrolite extension.
    Part(ResultPart),
    /// The response to RESOLVE. A Ferrolite extension.
    Outcome(Outcome),
}

/// Decodes a response's body, assuming version 1 and nodes in format 1. Blobs share the body's memory.
///
/// # Errors
/// Returns a decoding error if the response is malformed. A client should then close the connection.
pub fn decode_response(header: Header, body: Bytes) -> Result<Response, WireError> {
    header.check_body(&body)?;
    let kind = header.kind;
    match (kind, header.schema) {
        (_, 0) | (kind::STATEMENT, 1) => {}
        (kind::FAILURE..=kind::METADATA | kind::EXPORT_PAGES..=kind::OUTCOME, schema) => {
            return Err(WireError::UnknownSchema { kind, schema });
        }
        (other, _) => return Err(WireError::UnknownResponse(other)),
    }
    let r = &mut Reader::new(body);
    Ok(match kind {
        kind::FAILURE => Response::Failure {
            code: ErrorCode(r.u64("an error code")?),
            message: r.text()?,
        },
        kind::LEADER => Response::Leader {
            id: r.u64("a node id")?,
            address: r.text()?,
        },
        kind::WELCOME => Response::Welcome {
            heartbeat_timeout_ms: r.u64("a heartbeat timeout")?,
        },
        kind::NODES => Response::Nodes {
            format: NodesFormat::V1,
            nodes: NodesFormat::V1.decode_nodes(r)?,
        },
        kind::DATABASE => Response::Database {
            id: r.u32("a database id")?,
        },
        kind::STATEMENT => Response::Statement {
            db: r.u32("a database id")?,
            id: r.u32("a statement id")?,
            params: r.u64("a parameter count")?,
            tail_bytes: match header.schema {
                0 => None,
                _ => Some(r.u64("a tail offset")?),
            },
        },
        kind::RESULT => Response::Result {
            last_insert_id: r.u64("a rowid")?,
            rows_affected: r.u64("a row count")?,
        },
        kind::ROWS => Response::Rows(RowsBatch::decode(r)?),
        kind::PART => Response::Part(ResultPart::decode(r)?),
        kind::EMPTY => Response::Empty,
        kind::FILES => {
            let count = r.count("files", 16)?;
            let mut files = Vec::with_capacity(count);
            for _ in 0..count {
                files.push(DatabaseFile {
                    name: r.text()?,
                    content: r.blob()?,
                });
            }
            Response::Files(files)
        }
        kind::METADATA => Response::Metadata {
            failure_domain: r.u64("a failure domain")?,
            weight: r.u64("a weight")?,
        },
        kind::EXPORT_PAGES => Response::ExportPages {
            page_size: r.u64("a page size")?,
            total_pages: r.u64("a page count")?,
            first_page: r.u64("a page number")?,
            more: r.u64("a flag")? != 0,
            pages: r.blob()?,
        },
        kind::DATABASES => {
            let count = r.count("databases", 16)?;
            let mut databases = Vec::with_capacity(count);
            for _ in 0..count {
                databases.push(DatabaseInfo {
                    name: r.text()?,
                    size_bytes: r.u64("a size")?,
                });
            }
            Response::Databases(databases)
        }
        kind::STATUS => Response::Status { json: r.text()? },
        kind::NOTES => {
            let notes = (0..r.u64("a number of notes")?).map(|_| r.text());
            Response::Notes(notes.collect::<Result<_, _>>()?)
        }
        kind::OUTCOME => Response::Outcome(match r.u64("an outcome")? {
            1 => Outcome::NotCommitted,
            2 => Outcome::Committed(r.blob()?),
            _ => Outcome::Unknown,
        }),
        kind::POSITION => {
            let index = r.u64("a position")?;
            let history = History::from_word(r.u64("a history")?);
            let position = Position::after(index);
            Response::Position((index != 0).then_some(FullPosition { position, history }))
        }
        kind::CHANGES => Response::Changes {
            more: r.u64("a flag")? != 0,
            changes: r.blob()?,
        },
        other => return Err(WireError::UnknownResponse(other)),
    })
}

/// Decodes the response to CLUSTER in format 0. That format has no roles, so all nodes decode as voters.
///
/// # Errors
/// Fails like [`decode_response`]. Returns [`WireError::UnknownResponse`] if the message is not a node list.
pub fn decode_nodes_v0(header: Header, body: Bytes) -> Result<Vec<NodeInfo>, WireError> {
    header.check_body(&body)?;
    match header.kind {
        kind::NODES => NodesFormat::V0.decode_nodes(&mut Reader::new(body)),
        other => Err(WireError::UnknownResponse(other)),
    }
}

impl Response {
    /// Appends the response's header and body to `out`.
    ///
    /// A FAILURE's message is truncated at a NUL, because the response must be sent regardless.
    ///
    /// # Errors
    /// Returns [`WireError::NulInText`] if a name or address contains a NUL, [`WireError::RowWidth`] if a row has the
    /// wrong number of values, and [`WireError::TooLarge`] if the message is too large. `out` is then unchanged.
    pub fn encode(&self, out: &mut BytesMut) -> Result<(), WireError> {
        let schema = match self {
            Self::Statement {
                tail_bytes: Some(_),
                ..
            } => 1,
            _ => 0,
        };
        put_message(out, self.kind(), schema, |out| self.encode_body(out))
    }

    /// Returns the response's message type.
    pub fn kind(&self) -> u8 {
        self.kind_and_name().0
    }

    /// Returns the response's name in the protocol documentation.
    pub fn name(&self) -> &'static str {
        self.kind_and_name().1
    }

    fn kind_and_name(&self) -> (u8, &'static str) {
        match self {
            Self::Failure { .. } => (kind::FAILURE, "FAILURE"),
            Self::Leader { .. } | Self::LeaderLegacy { .. } => (kind::LEADER, "LEADER"),
            Self::Welcome { .. } => (kind::WELCOME, "WELCOME"),
            Self::Nodes { .. } => (kind::NODES, "NODES"),
            Self::Database { .. } => (kind::DATABASE, "DATABASE"),
            Self::Statement { .. } => (kind::STATEMENT, "STATEMENT"),
            Self::Result { .. } => (kind::RESULT, "RESULT"),
            Self::Rows(_) => (kind::ROWS, "ROWS"),
            Self::Empty => (kind::EMPTY, "EMPTY"),
            Self::Files(_) => (kind::FILES, "FILES"),
            Self::Metadata { .. } => (kind::METADATA, "METADATA"),
            Self::ExportPages { .. } => (kind::EXPORT_PAGES, "EXPORT_PAGES"),
            Self::Databases(_) => (kind::DATABASES, "DATABASES"),
            Self::Status { .. } => (kind::STATUS, "STATUS"),
            Self::Changes { .. } => (kind::CHANGES, "CHANGES"),
            Self::Position(_) => (kind::POSITION, "POSITION"),
            Self::Notes(_) => (kind::NOTES, "NOTES"),
            Self::Part(_) => (kind::PART, "PART"),
            Self::Outcome(_) => (kind::OUTCOME, "OUTCOME"),
        }
    }

    fn encode_body(&self, out: &mut BytesMut) -> Result<(), WireError> {
        match self {
            Self::Failure { code, message } => {
                put_u64(out, code.0);
                put_text_truncated(out, message);
            }
            Self::Leader { id, address } => {
                put_u64(out, *id);
                put_text(out, address)?;
            }
            Self::LeaderLegacy { address } => put_text(out, address)?,
            Self::Welcome {
                heartbeat_timeout_ms,
            } => put_u64(out, *heartbeat_timeout_ms),
            Self::Nodes { format, nodes } => format.encode_nodes(nodes, out)?,
            Self::Database { id } => {
                put_u32(out, *id);
                put_u32(out, 0);
            }
            Self::Statement {
                db,
                id,
                params,
                tail_bytes,
            } => {
                put_u32(out, *db);
                put_u32(out, *id);
                put_u64(out, *params);
                if let Some(tail_bytes) = tail_bytes {
                    put_u64(out, *tail_bytes);
                }
            }
            Self::Result {
                last_insert_id,
                rows_affected,
            } => put_words(out, &[*last_insert_id, *rows_affected]),
            Self::Rows(batch) => batch.encode(out)?,
            Self::Part(part) => part.encode(out),
            Self::Empty => put_u64(out, 0),
            Self::Files(files) => {
                put_u64(out, len_u64(files.len()));
                for file in files {
                    put_text(out, &file.name)?;
                    put_blob(out, &file.content);
                }
            }
            Self::Metadata {
                failure_domain,
                weight,
            } => put_words(out, &[*failure_domain, *weight]),
            Self::ExportPages {
                page_size,
                total_pages,
                first_page,
                more,
                pages,
            } => {
                put_words(out, &[*page_size, *total_pages, *first_page]);
                put_u64(out, u64::from(*more));
                put_blob(out, pages);
            }
            Self::Databases(databases) => {
                put_u64(out, len_u64(databases.len()));
                for database in databases {
                    put_text(out, &database.name)?;
                    put_u64(out, database.size_bytes);
                }
            }
            Self::Status { json } => put_text(out, json)?,
            Self::Notes(notes) => put_texts(out, notes)?,
            Self::Outcome(Outcome::Unknown) => put_u64(out, 0),
            Self::Outcome(Outcome::NotCommitted) => put_u64(out, 1),
            Self::Outcome(Outcome::Committed(transcript)) => {
                put_u64(out, 2);
                put_blob(out, transcript);
            }
            Self::Position(full) => {
                put_u64(out, full.map_or(0, |full| full.position.whole()));
                put_u64(out, History::to_word(full.and_then(|full| full.history)));
            }
            Self::Changes { more, changes } => {
                put_u64(out, u64::from(*more));
                put_blob(out, changes);
            }
        }
        Ok(())
    }
}
