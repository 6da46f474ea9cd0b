//! `json_each()`, in place of the engine's, which builds every column of every row whether or not it is read.

use std::fmt::Write as _;
use std::sync::Arc;

use limbo_core::json::{self, Conv, JsonCacheCell};
use limbo_core::schema::Schema;
use limbo_core::{Connection, InternalVirtualTable, InternalVirtualTableCursor, Value};
use parking_lot::RwLock;
use turso_ext::{ConstraintInfo, IndexInfo, OrderByInfo, ResultCode};

use super::binary::{
    self, ARRAY, FALSE, FLOAT, FLOAT_JSON5, INTEGER, INTEGER_JSON5, NULL, Node, OBJECT, TEXT, TRUE,
};
use super::path::{Path, Step};
use crate::arguments::{Result, checked};
use crate::table_arguments::{passing, usable_equalities};

pub(crate) const NAME: &str = "json_each";

const KEY: usize = 0;
const VALUE: usize = 1;
const TYPE: usize = 2;
const ATOM: usize = 3;
const ID: usize = 4;
const FULLKEY: usize = 6;
const PATH: usize = 7;
/// The hidden columns `json` and `root`. Their values come from [`hidden_columns`](super::hidden_columns).
const ARGUMENTS: [u32; 2] = [8, 9];

/// Registers the function in a schema.
pub fn register(schema: &mut Schema) -> Result {
    schema.register_internal_vtab(Each).map(drop)
}

#[derive(Debug)]
struct Each;

impl InternalVirtualTable for Each {
    fn name(&self) -> String {
        NAME.to_owned()
    }

    fn sql(&self) -> String {
        "CREATE TABLE x(key, value, type, atom, id, parent, fullkey, path, json HIDDEN, root HIDDEN)".to_owned()
    }

    fn open(&self, _: Arc<Connection>) -> Result<Arc<RwLock<dyn InternalVirtualTableCursor>>> {
        Ok(Arc::new(RwLock::new(Cursor::default())))
    }

    fn best_index(
        &self,
        constraints: &[ConstraintInfo],
        _: &[OrderByInfo],
    ) -> std::result::Result<IndexInfo, ResultCode> {
        let mut given = Vec::new();
        for column in ARGUMENTS {
            given.push(usable_equalities(constraints, column)?.next_back());
        }
        let given: Vec<usize> = given.into_iter().map_while(|it| it).collect();
        Ok(IndexInfo {
            idx_num: -1,
            constraint_usages: passing(constraints, &given),
            estimated_cost: if given.is_empty() { f64::MAX } else { 1.0 },
            estimated_rows: 25,
            ..IndexInfo::default()
        })
    }
}

/// A value, and its key if it is a member of an object.
#[derive(Debug, Clone, Copy)]
struct Element {
    key: Option<Node>,
    value: Node,
}

#[derive(Debug, Default)]
struct Cursor {
    document: Vec<u8>,
    path: String,
    /// The array or object at the path. Any other value is the only row.
    container: Option<Node>,
    current: Option<Element>,
    position: i64,
}

impl InternalVirtualTableCursor for Cursor {
    fn filter(&mut self, arguments: &[Value], _: Option<String>, _: i32) -> Result<bool> {
        (self.container, self.current, self.position) = (None, None, 0);
        let Some(document) = arguments.first().filter(|it| !matches!(it, Value::Null)) else {
            return Ok(false);
        };
        self.document = json::convert_dbtype_to_raw_jsonb(document, Conv::Strict)?;
        let path = arguments
            .get(1)
            .map_or(Some("$".into()), Value::cast_text_ref);
        let Some(path) = path else {
            return Ok(false);
        };
        (*path).clone_into(&mut self.path);
        self.current = find(&self.document, &self.path)?;
        if let Some(container) = self
            .current
            .map(|it| it.value)
            .filter(|it| it.is_container())
        {
            self.container = Some(container);
            self.current = self.element_at(container.payload);
        }
        Ok(self.current.is_some())
    }

    fn next(&mut self) -> Result<bool> {
        self.position += 1;
        self.current = self.current.and_then(|it| self.element_at(it.value.end));
        Ok(self.current.is_some())
    }

    fn rowid(&self) -> i64 {
        self.position
    }

    fn column(&self, column: usize) -> Result<Value> {
        let Some(Element { key, value }) = self.current else {
            return Ok(Value::Null);
        };
        Ok(match (column, self.container, key) {
            (KEY, Some(_), Some(key)) => self.value(key)?,
            (KEY, Some(_), None) => Value::from_i64(self.position),
            (ATOM, ..) if value.is_container() => Value::Null,
            (VALUE | ATOM, ..) => self.value(value)?,
            (TYPE, ..) => Value::from_text(type_name(value.kind)),
            (ID, ..) => {
                let offset = i64::try_from(key.unwrap_or(value).start);
                offset.map_or(Value::Null, Value::from_i64)
            }
            (FULLKEY, Some(_), _) => checked(Value::from_text(self.full_key(key)))?,
            (FULLKEY | PATH, ..) => Value::from_text(self.path.clone()),
            _ => Value::Null,
        })
    }
}

impl Cursor {
    fn element_at(&self, offset: usize) -> Option<Element> {
        let container = self.container?;
        let inside = self.document.get(..container.end)?;
        let first = Node::read(inside, offset)?;
        let (key, value) = match container.kind {
            OBJECT => (Some(first), Node::read(inside, first.end)?),
            _ => (None, first),
        };
        Some(Element { key, value })
    }

    fn payload(&self, node: Node) -> &[u8] {
        (self.document.get(node.payload..node.end)).unwrap_or_default()
    }

    /// Only a value that may be longer than its part of the document is checked against the limit.
    fn value(&self, node: Node) -> Result<Value> {
        let text = || str::from_utf8(self.payload(node)).ok();
        let plain = match node.kind {
            NULL => Some(Value::Null),
            TRUE | FALSE => Some(Value::from_i64((node.kind == TRUE).into())),
            INTEGER => text().and_then(|it| it.parse().ok()).map(Value::from_i64),
            FLOAT => text().and_then(|it| it.parse().ok()).map(Value::from_f64),
            TEXT => text().map(|it| Value::from_text(it.to_owned())),
            _ => None,
        };
        if let Some(value) = plain {
            return Ok(value);
        }
        let alone = Value::Blob(binary::document(node.kind, self.payload(node))?);
        checked(match node.is_container() {
            true => json::get_json(&alone, None)?,
            false => json::json_extract(&alone, [Value::from_text("$")], &JsonCacheCell::new())?,
        })
    }

    fn full_key(&self, key: Option<Node>) -> String {
        let mut path = self.path.clone();
        let key = key.map(|key| String::from_utf8_lossy(self.payload(key)));
        let is_word = |key: &str| {
            key.starts_with(|c: char| c.is_ascii_alphabetic())
                && key.bytes().all(|byte| byte.is_ascii_alphanumeric())
        };
        // Writing to a string cannot fail.
        let _ = match key {
            None => write!(path, "[{}]", self.position),
            Some(key) if is_word(&key) => write!(path, ".{key}"),
            Some(key) => write!(path, ".\"{key}\""),
        };
        path
    }
}

fn find(document: &[u8], path: &str) -> Result<Option<Element>> {
    let mut path = Path::new(path)?;
    let (mut key, mut value) = (None, Node::at(document, 0)?);
    while !path.is_at_end() {
        let element = |nth| value.children(document).nth(nth).map(|it| (None, it));
        let found = match path.step(value.kind)? {
            Some(Step::Key(name)) => {
                let member = value.member(document, &name.string()?)?;
                member.map(|(key, value)| (Some(key), value))
            }
            Some(Step::Index(nth)) => element(nth),
            Some(Step::FromEnd(back)) => {
                let len = value.children(document).count();
                len.checked_sub(back).and_then(element)
            }
            None => None,
        };
        let Some(found) = found else {
            return Ok(None);
        };
        (key, value) = found;
    }
    Ok(Some(Element { key, value }))
}

fn type_name(kind: u8) -> &'static str {
    match kind {
        NULL => "null",
        TRUE => "true",
        FALSE => "false",
        INTEGER | INTEGER_JSON5 => "integer",
        FLOAT | FLOAT_JSON5 => "real",
        ARRAY => "array",
        OBJECT => "object",
        _ => "text",
    }
}
