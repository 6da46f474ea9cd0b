//! Requests: what a client asks of a server.
//!
//! The types up to 19 are dqlite's. Those from 192 on are Ferrolite's own, in a range that dqlite does not use:
//! a dqlite server answers them with a FAILURE and goes on. `docs/client-protocol.md` has the table.

use bytes::{Bytes, BytesMut};

use crate::changes::{History, Position};
use crate::field::{Reader, put_blob, put_message, put_text, put_u32, put_u64};
use crate::tuple::{ParamsSchema, decode_params, encode_params};
use crate::{Header, NodesFormat, Role, Value, WireError};

/// The request types.
mod kind {
    pub(super) const LEADER: u8 = 0;
    pub(super) const CLIENT: u8 = 1;
    pub(super) const OPEN: u8 = 3;
    pub(super) const PREPARE: u8 = 4;
    pub(super) const EXEC: u8 = 5;
    pub(super) const QUERY: u8 = 6;
    pub(super) const FINALIZE: u8 = 7;
    pub(super) const EXEC_SQL: u8 = 8;
    pub(super) const QUERY_SQL: u8 = 9;
    pub(super) const INTERRUPT: u8 = 10;
    pub(super) const CONNECT: u8 = 11;
    pub(super) const ADD: u8 = 12;
    pub(super) const ASSIGN: u8 = 13;
    pub(super) const REMOVE: u8 = 14;
    pub(super) const DUMP: u8 = 15;
    pub(super) const CLUSTER: u8 = 16;
    pub(super) const TRANSFER: u8 = 17;
    pub(super) const DESCRIBE: u8 = 18;
    pub(super) const WEIGHT: u8 = 19;
    pub(super) const IMPORT: u8 = 192;
    pub(super) const IMPORT_PAGES: u8 = 193;
    pub(super) const IMPORT_COMMIT: u8 = 194;
    pub(super) const EXPORT: u8 = 195;
    pub(super) const DATABASES: u8 = 196;
    pub(super) const STATUS: u8 = 197;
    pub(super) const DROP: u8 = 198;
    pub(super) const PREPARE_IMPORT: u8 = 199;
    pub(super) const LOGIN: u8 = 200;
    pub(super) const CHANGES: u8 = 201;
    pub(super) const END_CHANGES: u8 = 202;
    pub(super) const HISTORY: u8 = 203;
    pub(super) const EXPORT_POSITION: u8 = 204;
}

/// The bit of DATABASES' flags that allows a stale list.
const DATABASES_STALE: u64 = 1;
/// The bit of IMPORT's flags that lets it replace a database that exists.
const IMPORT_REPLACE: u64 = 1;
/// The bit of PREPARE_IMPORT's flags that lets bytes be lost that are no text.
const IMPORT_LOSSY: u64 = 1;
/// The bits of CHANGES' flags: the feed begins with the oldest change that is kept, or after a position; and it ends with what has been
/// committed by now; its client reads who has made the changes.
const CHANGES_FROM_FIRST: u64 = 1;
const CHANGES_FROM_POSITION: u64 = 2;
const CHANGES_UNTIL_NOW: u64 = 4;
const CHANGES_WITH_USERS: u64 = 8;
/// Most names that PREPARE_IMPORT and CHANGES take.
const MAX_NAMES: u64 = 4096;

/// A request of a client.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Request {
    /// Who leads? Answered by [`Response::Leader`](crate::Response::Leader) on any node.
    Leader,
    /// A client introduces itself. Answered by [`Response::Welcome`](crate::Response::Welcome).
    Client {
        /// A number of the client's choice.
        id: u64,
    },
    /// Opens a database, creating it if it is new. Answered by [`Response::Database`](crate::Response::Database).
    Open {
        /// The database's name in the cluster.
        name: String,
        /// SQLite's open flags; servers ignore them.
        flags: u64,
        /// The name of a VFS; servers ignore it.
        vfs: String,
    },
    /// Prepares a statement. Answered by [`Response::Statement`](crate::Response::Statement).
    Prepare {
        /// The open database.
        db: u64,
        /// The statement's text.
        sql: String,
        /// Whether the answer shall say where the text's unparsed rest begins (schema 1).
        with_tail: bool,
    },
    /// Runs a prepared statement for its effect. Answered by [`Response::Result`](crate::Response::Result).
    Exec {
        /// The open database.
        db: u32,
        /// The prepared statement.
        stmt: u32,
        /// The parameters, the first one first.
        params: Vec<Value>,
    },
    /// Runs a prepared statement for its rows. Answered by one or more [`Response::Rows`](crate::Response::Rows).
    Query {
        /// The open database.
        db: u32,
        /// The prepared statement.
        stmt: u32,
        /// The parameters, the first one first.
        params: Vec<Value>,
    },
    /// Drops a prepared statement. Answered by [`Response::Empty`](crate::Response::Empty).
    Finalize {
        /// The open database.
        db: u32,
        /// The prepared statement.
        stmt: u32,
    },
    /// Runs every statement of a text. Answered by the [`Response::Result`](crate::Response::Result) of the last.
    ExecSql {
        /// The open database.
        db: u64,
        /// One or more statements.
        sql: String,
        /// The parameters of the first statement.
        params: Vec<Value>,
    },
    /// Runs one statement for its rows. Answered by one or more [`Response::Rows`](crate::Response::Rows).
    QuerySql {
        /// The open database.
        db: u64,
        /// The statement's text.
        sql: String,
        /// The parameters, the first one first.
        params: Vec<Value>,
    },
    /// Ends the query that is running on this connection. Answered by [`Response::Empty`](crate::Response::Empty)
    /// after whatever the query still had to say.
    Interrupt {
        /// The open database.
        db: u64,
    },
    /// Turns the connection into one between peers.
    Connect {
        /// The id of the node that connects.
        id: u64,
        /// Its address.
        address: String,
    },
    /// Adds a node as a spare. Answered by [`Response::Empty`](crate::Response::Empty).
    Add {
        /// The new node's id.
        id: u64,
        /// Its address.
        address: String,
    },
    /// Gives a node a role. Answered by [`Response::Empty`](crate::Response::Empty) once that is committed.
    Assign {
        /// The node's id.
        id: u64,
        /// Its new role. An old client that sends none means a voter.
        role: Role,
    },
    /// Removes a node. Answered by [`Response::Empty`](crate::Response::Empty).
    Remove {
        /// The node's id.
        id: u64,
    },
    /// Asks for a database's files. Answered by [`Response::Files`](crate::Response::Files).
    Dump {
        /// The database's name.
        name: String,
    },
    /// Asks for the cluster's nodes. Answered by [`Response::Nodes`](crate::Response::Nodes).
    Cluster {
        /// The layout of the answer.
        format: NodesFormat,
    },
    /// Hands leadership to a node. Answered by [`Response::Empty`](crate::Response::Empty) once it leads.
    Transfer {
        /// The node's id; 0 leaves the choice to the leader.
        id: u64,
    },
    /// Asks for the connected node's metadata. Answered by [`Response::Metadata`](crate::Response::Metadata).
    Describe {
        /// The layout of the answer: 0 is all there is.
        format: u64,
    },
    /// Sets the connected node's weight. Answered by [`Response::Empty`](crate::Response::Empty).
    Weight {
        /// The new weight; among equals the lightest node is promoted first.
        weight: u64,
    },
    /// Begins to load a database by its pages. Answered by [`Response::Empty`](crate::Response::Empty).
    Import {
        /// The database's name in the cluster.
        name: String,
        /// The size of a page in bytes.
        page_size: u64,
        /// The number of pages that will come.
        pages: u64,
        /// Whether a database of that name may be replaced.
        replace: bool,
    },
    /// Brings pages of the import under way. Answered by [`Response::Empty`](crate::Response::Empty).
    ImportPages {
        /// The number of the first page; as in SQLite a file's first page is page 1.
        first_page: u64,
        /// Whole pages, one after the other.
        pages: Bytes,
    },
    /// Has the node look at the imported pages, and make another file of them if a cluster cannot have this one. Answered soon by
    /// [`Response::Result`](crate::Response::Result), with how much of that is done in place of the rows, and of how much in place of the last
    /// id. It is to be sent again until these are the same.
    PrepareImport {
        /// Whether what is no text in a text may be replaced.
        lossy: bool,
        /// Names of what is left out.
        without: Vec<String>,
    },
    /// Makes the imported pages the database. Answered by [`Response::Empty`](crate::Response::Empty) once a
    /// quorum has it.
    ImportCommit,
    /// Asks for a database's pages. Answered by one or more
    /// [`Response::ExportPages`](crate::Response::ExportPages) of one consistent snapshot.
    Export {
        /// The database's name.
        name: String,
    },
    /// Asks which databases there are. Answered by [`Response::Databases`](crate::Response::Databases).
    Databases,
    /// The same for a list that may be stale, which any node returns. A node of an older release treats it as [`Self::Databases`].
    StaleDatabases,
    /// Deletes a database. Answered by [`Response::Empty`](crate::Response::Empty) once a quorum has that.
    DropDatabase {
        /// The database's name in the cluster.
        name: String,
    },
    /// Says who the client is, until the next LOGIN. Answered by [`Response::Empty`](crate::Response::Empty).
    Login {
        /// The user. Empty with a token, which says itself whose it is.
        name: String,
        /// The user's password, or the token.
        secret: Secret,
    },
    /// Asks for what transactions change in a database from now on, or from some moment of the past. Answered by one
    /// [`Response::Changes`](crate::Response::Changes) after the other, some of them without any changes, until the client has gone.
    Changes {
        /// The database's name.
        name: String,
        /// Where the feed begins.
        from: ChangesFrom,
        /// Whether it ends with what has been committed by now.
        until_now: bool,
        /// Whether the client reads who has made the changes. Those from before that do not.
        with_users: bool,
        /// Only changes of these tables are told, if any are named.
        tables: Vec<String>,
        /// Only values of these columns are told, and only changes of them, if any are named.
        columns: Vec<String>,
    },
    /// Has the nodes no longer keep the changes of a database. Answered by [`Response::Empty`](crate::Response::Empty).
    EndChanges {
        /// The database's name.
        name: String,
    },
    /// Asks for the node's state in words. Answered by [`Response::Status`](crate::Response::Status).
    Status,
    /// Asks for the [`History`] in each message of the connection's next feed. Answered by POSITION without a position. A Ferrolite
    /// extension.
    History {
        /// The history of the position at which that feed begins, for the server to check.
        from: Option<History>,
    },
    /// Asks for the feed position of the connection's last export. Answered by POSITION. A Ferrolite extension.
    ExportPosition,
}

/// Where a feed of changes begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangesFrom {
    /// With the next transaction. If the changes of the database are not kept so far, they are from then on.
    Now,
    /// With the oldest change that the server has. If the changes of the database are not kept so far, they are from then on.
    First,
    /// After what has been read.
    After(Position),
}

/// A password or a token: a text that no log shows.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// Decodes a request's body.
///
/// Words after the last field are ignored, and so are bodies that stand in for no fields at all: a later client
/// may say more than this codec knows. Blobs share the body's memory.
///
/// # Errors
/// Any of the decoding errors of [`WireError`]; only [`WireError::BodyLength`] is fatal to the connection.
pub fn decode_request(header: Header, body: Bytes) -> Result<Request, WireError> {
    header.check_body(&body)?;
    let r = &mut Reader::new(body);
    let schema = schema_of(header)?;
    Ok(match header.kind {
        kind::LEADER => Request::Leader,
        kind::CLIENT => Request::Client {
            id: r.u64("a client id")?,
        },
        kind::OPEN => Request::Open {
            name: r.text()?,
            flags: r.u64("open flags")?,
            vfs: r.text()?,
        },
        kind::PREPARE => Request::Prepare {
            db: r.u64("a database id")?,
            sql: r.text()?,
            with_tail: schema == ParamsSchema::Long,
        },
        kind::EXEC => Request::Exec {
            db: r.u32("a database id")?,
            stmt: r.u32("a statement id")?,
            params: decode_params(schema, r)?,
        },
        kind::QUERY => Request::Query {
            db: r.u32("a database id")?,
            stmt: r.u32("a statement id")?,
            params: decode_params(schema, r)?,
        },
        kind::FINALIZE => Request::Finalize {
            db: r.u32("a database id")?,
            stmt: r.u32("a statement id")?,
        },
        kind::EXEC_SQL => Request::ExecSql {
            db: r.u64("a database id")?,
            sql: r.text()?,
            params: decode_params(schema, r)?,
        },
        kind::QUERY_SQL => Request::QuerySql {
            db: r.u64("a database id")?,
            sql: r.text()?,
            params: decode_params(schema, r)?,
        },
        kind::INTERRUPT => Request::Interrupt {
            db: r.u64("a database id")?,
        },
        kind::CONNECT => Request::Connect {
            id: r.u64("a node id")?,
            address: r.text()?,
        },
        kind::ADD => Request::Add {
            id: r.u64("a node id")?,
            address: r.text()?,
        },
        kind::ASSIGN => Request::Assign {
            id: r.u64("a node id")?,
            role: match r.remaining() {
                0 => Role::Voter,
                _ => Role::from_code(r.u64("a role")?)?,
            },
        },
        kind::REMOVE => Request::Remove {
            id: r.u64("a node id")?,
        },
        kind::DUMP => Request::Dump { name: r.text()? },
        kind::CLUSTER => Request::Cluster {
            format: NodesFormat::from_code(r.u64("a format")?)?,
        },
        kind::TRANSFER => Request::Transfer {
            id: r.u64("a node id")?,
        },
        kind::DESCRIBE => match r.u64("a format")? {
            0 => Request::Describe { format: 0 },
            other => return Err(WireError::UnknownFormat(other)),
        },
        kind::WEIGHT => Request::Weight {
            weight: r.u64("a weight")?,
        },
        kind::IMPORT => Request::Import {
            name: r.text()?,
            page_size: r.u64("a page size")?,
            pages: r.u64("a page count")?,
            replace: r.u64("import flags")? & IMPORT_REPLACE != 0,
        },
        kind::IMPORT_PAGES => Request::ImportPages {
            first_page: r.u64("a page number")?,
            pages: r.blob()?,
        },
        kind::IMPORT_COMMIT => Request::ImportCommit,
        kind::EXPORT => Request::Export { name: r.text()? },
        kind::DATABASES => match r.u64("flags") {
            Ok(flags) if flags & DATABASES_STALE != 0 => Request::StaleDatabases,
            _ => Request::Databases,
        },
        kind::STATUS => Request::Status,
        kind::DROP => Request::DropDatabase { name: r.text()? },
        kind::PREPARE_IMPORT => {
            let lossy = r.u64("import flags")? & IMPORT_LOSSY != 0;
            let without = names(r)?;
            Request::PrepareImport { lossy, without }
        }
        kind::CHANGES => {
            let name = r.text()?;
            let flags = r.u64("flags of a feed")?;
            let position = Position {
                index: r.u64("a position")?,
                change: r.u64("a position")?,
            };
            Request::Changes {
                name,
                from: match flags & (CHANGES_FROM_FIRST | CHANGES_FROM_POSITION) {
                    0 => ChangesFrom::Now,
                    CHANGES_FROM_FIRST => ChangesFrom::First,
                    _ => ChangesFrom::After(position),
                },
                until_now: flags & CHANGES_UNTIL_NOW != 0,
                with_users: flags & CHANGES_WITH_USERS != 0,
                tables: names(r)?,
                columns: names(r)?,
            }
        }
        kind::END_CHANGES => Request::EndChanges { name: r.text()? },
        kind::HISTORY => Request::History {
            from: History::from_word(r.u64("a history")?),
        },
        kind::EXPORT_POSITION => Request::ExportPosition,
        kind::LOGIN => Request::Login {
            name: r.text()?,
            secret: Secret(r.text()?),
        },
        other => return Err(WireError::UnknownRequest(other)),
    })
}

/// Some names, with their number before them.
fn names(r: &mut Reader) -> Result<Vec<String>, WireError> {
    let names = r.u64("a number of names")?;
    if names > MAX_NAMES {
        return Err(WireError::CountTooLarge {
            what: "names",
            count: names,
        });
    }
    (0..names).map(|_| r.text()).collect()
}

fn put_names(out: &mut BytesMut, names: &[String]) -> Result<(), WireError> {
    put_u64(out, names.len() as u64);
    names.iter().try_for_each(|name| put_text(out, name))
}

/// Checks the schema of a request. Only five requests have a schema 1: for PREPARE it asks for the tail, for the
/// other four it is the parameter tuple with the wider count.
fn schema_of(header: Header) -> Result<ParamsSchema, WireError> {
    match (header.kind, header.schema) {
        (_, 0) => Ok(ParamsSchema::Byte),
        (kind::PREPARE | kind::EXEC | kind::QUERY | kind::EXEC_SQL | kind::QUERY_SQL, 1) => {
            Ok(ParamsSchema::Long)
        }
        (kind, schema) if is_request(kind) => Err(WireError::UnknownSchema { kind, schema }),
        (kind, _) => Err(WireError::UnknownRequest(kind)),
    }
}

fn is_request(kind: u8) -> bool {
    matches!(kind, kind::LEADER..=kind::CLIENT | kind::OPEN..=kind::WEIGHT | kind::IMPORT..=kind::EXPORT_POSITION)
}

impl Request {
    /// The type of INTERRUPT in a message's header: a server looks out for it before its turn in the queue.
    pub const INTERRUPT: u8 = kind::INTERRUPT;
    /// The type of CONNECT in a message's header: the first message of a peer.
    pub const CONNECT: u8 = kind::CONNECT;
    /// The type of [`Request::Login`], the only large request that a server accepts before authentication.
    pub const LOGIN: u8 = kind::LOGIN;

    /// Appends the request to `out`, header and body. Statements with more than 255 parameters take schema 1.
    ///
    /// # Errors
    /// [`WireError::NulInText`] and [`WireError::TooLarge`]; `out` is then as it was.
    pub fn encode(&self, out: &mut BytesMut) -> Result<(), WireError> {
        let schema = self.schema();
        put_message(out, self.kind(), schema.code(), |out| {
            self.encode_body(schema, out)
        })
    }

    /// The request's type on the wire.
    pub fn kind(&self) -> u8 {
        match self {
            Self::Leader => kind::LEADER,
            Self::Client { .. } => kind::CLIENT,
            Self::Open { .. } => kind::OPEN,
            Self::Prepare { .. } => kind::PREPARE,
            Self::Exec { .. } => kind::EXEC,
            Self::Query { .. } => kind::QUERY,
            Self::Finalize { .. } => kind::FINALIZE,
            Self::ExecSql { .. } => kind::EXEC_SQL,
            Self::QuerySql { .. } => kind::QUERY_SQL,
            Self::Interrupt { .. } => kind::INTERRUPT,
            Self::Connect { .. } => kind::CONNECT,
            Self::Add { .. } => kind::ADD,
            Self::Assign { .. } => kind::ASSIGN,
            Self::Remove { .. } => kind::REMOVE,
            Self::Dump { .. } => kind::DUMP,
            Self::Cluster { .. } => kind::CLUSTER,
            Self::Transfer { .. } => kind::TRANSFER,
            Self::Describe { .. } => kind::DESCRIBE,
            Self::Weight { .. } => kind::WEIGHT,
            Self::Import { .. } => kind::IMPORT,
            Self::ImportPages { .. } => kind::IMPORT_PAGES,
            Self::ImportCommit => kind::IMPORT_COMMIT,
            Self::Export { .. } => kind::EXPORT,
            Self::Databases | Self::StaleDatabases => kind::DATABASES,
            Self::Status => kind::STATUS,
            Self::DropDatabase { .. } => kind::DROP,
            Self::PrepareImport { .. } => kind::PREPARE_IMPORT,
            Self::Login { .. } => kind::LOGIN,
            Self::Changes { .. } => kind::CHANGES,
            Self::EndChanges { .. } => kind::END_CHANGES,
            Self::History { .. } => kind::HISTORY,
            Self::ExportPosition => kind::EXPORT_POSITION,
        }
    }

    /// The request's name as the protocol's documentation writes it.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Leader => "LEADER",
            Self::Client { .. } => "CLIENT",
            Self::Open { .. } => "OPEN",
            Self::Prepare { .. } => "PREPARE",
            Self::Exec { .. } => "EXEC",
            Self::Query { .. } => "QUERY",
            Self::Finalize { .. } => "FINALIZE",
            Self::ExecSql { .. } => "EXEC_SQL",
            Self::QuerySql { .. } => "QUERY_SQL",
            Self::Interrupt { .. } => "INTERRUPT",
            Self::Connect { .. } => "CONNECT",
            Self::Add { .. } => "ADD",
            Self::Assign { .. } => "ASSIGN",
            Self::Remove { .. } => "REMOVE",
            Self::Dump { .. } => "DUMP",
            Self::Cluster { .. } => "CLUSTER",
            Self::Transfer { .. } => "TRANSFER",
            Self::Describe { .. } => "DESCRIBE",
            Self::Weight { .. } => "WEIGHT",
            Self::Import { .. } => "IMPORT",
            Self::ImportPages { .. } => "IMPORT_PAGES",
            Self::ImportCommit => "IMPORT_COMMIT",
            Self::Export { .. } => "EXPORT",
            Self::Databases | Self::StaleDatabases => "DATABASES",
            Self::Status => "STATUS",
            Self::DropDatabase { .. } => "DROP",
            Self::PrepareImport { .. } => "PREPARE_IMPORT",
            Self::Login { .. } => "LOGIN",
            Self::Changes { .. } => "CHANGES",
            Self::EndChanges { .. } => "END_CHANGES",
            Self::History { .. } => "HISTORY",
            Self::ExportPosition => "EXPORT_POSITION",
        }
    }

    fn schema(&self) -> ParamsSchema {
        match self {
            Self::Exec { params, .. }
            | Self::Query { params, .. }
            | Self::ExecSql { params, .. }
            | Self::QuerySql { params, .. } => ParamsSchema::for_count(params.len()),
            Self::Prepare {
                with_tail: true, ..
            } => ParamsSchema::Long,
            _ => ParamsSchema::Byte,
        }
    }

    fn encode_body(&self, schema: ParamsSchema, out: &mut BytesMut) -> Result<(), WireError> {
        match self {
            Self::Leader
            | Self::ImportCommit
            | Self::Databases
            | Self::Status
            | Self::ExportPosition => put_u64(out, 0),
            Self::History { from } => put_u64(out, History::to_word(*from)),
            Self::StaleDatabases => put_u64(out, DATABASES_STALE),
            Self::Client { id } | Self::Remove { id } | Self::Transfer { id } => put_u64(out, *id),
            Self::Open { name, flags, vfs } => {
                put_text(out, name)?;
                put_u64(out, *flags);
                put_text(out, vfs)?;
            }
            Self::Prepare { db, sql, .. } => {
                put_u64(out, *db);
                put_text(out, sql)?;
            }
            Self::Exec { db, stmt, params } | Self::Query { db, stmt, params } => {
                put_u32(out, *db);
                put_u32(out, *stmt);
                encode_params(schema, params, out)?;
            }
            Self::Finalize { db, stmt } => {
                put_u32(out, *db);
                put_u32(out, *stmt);
            }
            Self::ExecSql { db, sql, params } | Self::QuerySql { db, sql, params } => {
                put_u64(out, *db);
                put_text(out, sql)?;
                encode_params(schema, params, out)?;
            }
            Self::Interrupt { db } => put_u64(out, *db),
            Self::Connect { id, address } | Self::Add { id, address } => {
                put_u64(out, *id);
                put_text(out, address)?;
            }
            Self::Assign { id, role } => {
                put_u64(out, *id);
                put_u64(out, role.code());
            }
            Self::Dump { name }
            | Self::Export { name }
            | Self::DropDatabase { name }
            | Self::EndChanges { name } => put_text(out, name)?,
            Self::Changes {
                name,
                from,
                until_now,
                with_users,
                tables,
                columns,
            } => {
                put_text(out, name)?;
                let (from, position) = match from {
                    ChangesFrom::Now => (0, Position::after(0)),
                    ChangesFrom::First => (CHANGES_FROM_FIRST, Position::after(0)),
                    ChangesFrom::After(position) => (CHANGES_FROM_POSITION, *position),
                };
                let until_now = if *until_now { CHANGES_UNTIL_NOW } else { 0 };
                let with_users = if *with_users { CHANGES_WITH_USERS } else { 0 };
                put_u64(out, from | until_now | with_users);
                put_u64(out, position.index);
                put_u64(out, position.change);
                put_names(out, tables)?;
                put_names(out, columns)?;
            }
            Self::Cluster { format } => put_u64(out, format.code()),
            Self::Describe { format } => put_u64(out, *format),
            Self::Weight { weight } => put_u64(out, *weight),
            Self::Import {
                name,
                page_size,
                pages,
                replace,
            } => {
                put_text(out, name)?;
                put_u64(out, *page_size);
                put_u64(out, *pages);
                put_u64(out, if *replace { IMPORT_REPLACE } else { 0 });
            }
            Self::ImportPages { first_page, pages } => {
                put_u64(out, *first_page);
                put_blob(out, pages);
            }
            Self::Login { name, secret } => {
                put_text(out, name)?;
                put_text(out, &secret.0)?;
            }
            Self::PrepareImport { lossy, without } => {
                put_u64(out, if *lossy { IMPORT_LOSSY } else { 0 });
                put_names(out, without)?;
            }
        }
        Ok(())
    }
}
