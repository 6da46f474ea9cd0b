//! `json_each()` and `json_tree()`, in place of the engine's, which build every column of every row whether or not it is
//! read, and reject some paths.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::sync::Arc;

use limbo_core::json::{self, Conv, JsonCacheCell};
use limbo_core::schema::Schema;
use limbo_core::{Connection, InternalVirtualTable, InternalVirtualTableCursor, Value};
use parking_lot::RwLock;
use turso_ext::{ConstraintInfo, IndexInfo, OrderByInfo, ResultCode};

use super::binary::{
    self, ARRAY, FALSE, FLOAT, FLOAT_JSON5, INTEGER, INTEGER_JSON5, NULL, Node, OBJECT, TEXT,
    TEXT_JSON, TEXT_JSON5, TRUE,
};
use super::path::{self, Path, Step};
use super::reals::exact;
use super::surrogates;
use crate::arguments::{Result, checked};
use crate::invalid_text::{is_binary, refuse_blob};
use crate::table_arguments::{passing, usable_equalities};

const KEY: usize = 0;
const VALUE: usize = 1;
const TYPE: usize = 2;
const ATOM: usize = 3;
const ID: usize = 4;
const PARENT: usize = 5;
const FULLKEY: usize = 6;
const PATH: usize = 7;
/// The hidden columns `json` and `root`. Their values come from [`hidden_columns`](super::hidden_columns).
const ARGUMENTS: [u32; 2] = [8, 9];

/// Registers the functions in a schema.
pub fn register(schema: &mut Schema) -> Result {
    schema.register_internal_vtab(Each { is_tree: false })?;
    schema.register_internal_vtab(Each { is_tree: true })?;
    Ok(())
}

#[derive(Debug)]
struct Each {
    is_tree: bool,
}

impl InternalVirtualTable for Each {
    fn name(&self) -> String {
        if self.is_tree {
            "json_tree"
        } else {
            "json_each"
        }
        .to_owned()
    }

    fn sql(&self) -> String {
        "CREATE TABLE x(key, value, type, atom, id, parent, fullkey, path, json HIDDEN, root HIDDEN)".to_owned()
    }

    fn open(&self, _: Arc<Connection>) -> Result<Arc<RwLock<dyn InternalVirtualTableCursor>>> {
        Ok(Arc::new(RwLock::new(Cursor {
            is_tree: self.is_tree,
            ..Cursor::default()
        })))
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

/// A value, and its place in an object or an array.
#[derive(Debug, Clone, Copy)]
struct Element {
    key: Option<Node>,
    index: Option<usize>,
    value: Node,
}

impl Element {
    fn id(self) -> Value {
        integer(self.key.unwrap_or(self.value).start)
    }
}

#[derive(Debug, Default)]
struct Cursor {
    is_tree: bool,
    document: Vec<u8>,
    /// Whether the argument is JSONB, whose strings may have any bytes.
    is_jsonb: bool,
    root: String,
    /// The length of the root path without its last step.
    root_parent: usize,
    /// The containers around the current element, from the one at the root path inward.
    parents: Vec<Element>,
    current: Option<Element>,
    position: i64,
}

impl InternalVirtualTableCursor for Cursor {
    fn filter(&mut self, arguments: &[Value], _: Option<String>, _: i32) -> Result<bool> {
        (self.current, self.position) = (None, 0);
        self.parents.clear();
        let Some(document) = arguments.first().filter(|it| !matches!(it, Value::Null)) else {
            return Ok(false);
        };
        self.document = json::convert_dbtype_to_raw_jsonb(&exact(document), Conv::Strict)?;
        self.is_jsonb = matches!(document, Value::Blob(it) if *it == self.document);
        refuse_blob(!self.is_jsonb && is_binary(document))?;
        let Some(root) = arguments.get(1).map_or(Ok(Some("$".into())), path::text)? else {
            return Ok(false);
        };
        (*root).clone_into(&mut self.root);
        if let Some((root, parent)) = find(&self.document, &self.root)? {
            (self.current, self.root_parent) = (Some(root), parent);
            if !self.is_tree && root.value.is_container() {
                self.enter(root);
            }
        }
        Ok(self.current.is_some())
    }

    fn next(&mut self) -> Result<bool> {
        self.position += 1;
        let Some(current) = self.current else {
            return Ok(false);
        };
        if self.is_tree && current.value.is_container() {
            self.enter(current);
        } else {
            self.current = self.after(current);
        }
        while self.current.is_none()
            && let Some(parent) = self.parents.pop()
        {
            self.current = self.after(parent);
        }
        Ok(self.current.is_some())
    }

    fn rowid(&self) -> i64 {
        self.position
    }

    fn column(&self, column: usize) -> Result<Value> {
        let Some(current @ Element { key, index, value }) = self.current else {
            return Ok(Value::Null);
        };
        let parent = self.parents.last();
        Ok(match (column, key) {
            (KEY, _) if parent.is_none() && !self.is_tree => Value::Null,
            (KEY, Some(key)) => self.value(key)?,
            (KEY, None) => index.map_or(Value::Null, integer),
            (ATOM, _) if value.is_container() => Value::Null,
            (VALUE | ATOM, _) => self.value(value)?,
            (TYPE, _) => Value::from_text(type_name(value.kind)),
            (ID, _) => current.id(),
            (PARENT, _) if self.is_tree => parent.map_or(Value::Null, |it| it.id()),
            (PATH, _) if parent.is_none() && self.is_tree => {
                let path = self.root.get(..self.root_parent);
                Value::from_text(path.unwrap_or_default().to_owned())
            }
            (PATH, _) => self.path(None)?,
            (FULLKEY, _) => self.path(Some(&current))?,
            _ => Value::Null,
        })
    }
}

impl Cursor {
    /// Moves to the first element of a container.
    fn enter(&mut self, container: Element) {
        self.parents.push(container);
        self.current = self.element_at(container.value.payload, 0);
    }

    fn after(&self, element: Element) -> Option<Element> {
        self.element_at(element.value.end, element.index.map_or(0, |it| it + 1))
    }

    fn element_at(&self, offset: usize, index: usize) -> Option<Element> {
        let container = self.parents.last()?.value;
        let inside = self.document.get(..container.end)?;
        let first = Node::read(inside, offset)?;
        let (key, index, value) = match container.kind {
            OBJECT => (Some(first), None, Node::read(inside, first.end)?),
            _ => (None, Some(index), first),
        };
        Some(Element { key, index, value })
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
        if matches!(node.kind, TEXT_JSON | TEXT_JSON5) {
            surrogates::check(self.payload(node))?;
        }
        let alone = binary::document(node.kind, self.payload(node))?;
        refuse_blob(self.is_jsonb && !binary::is_valid_document(&alone))?;
        let alone = Value::Blob(alone);
        checked(match node.is_container() {
            true => json::get_json(&alone, None)?,
            false => json::json_extract(&alone, [Value::from_text("$")], &JsonCacheCell::new())?,
        })
    }

    /// Returns the path of the innermost container, or of an element in it.
    fn path(&self, last: Option<&Element>) -> Result<Value> {
        let mut path = self.root.clone();
        let is_word = |key: &str| {
            key.starts_with(|c: char| c.is_ascii_alphabetic())
                && key.bytes().all(|byte| byte.is_ascii_alphanumeric())
        };
        for element in self.parents.iter().chain(last).skip(1) {
            let key = (element.key).map(|key| String::from_utf8_lossy(self.payload(key)));
            refuse_blob(matches!(key, Some(Cow::Owned(_))))?;
            // Writing to a string cannot fail.
            let _ = match key {
                None => write!(path, "[{}]", element.index.unwrap_or(0)),
                Some(key) if is_word(&key) => write!(path, ".{key}"),
                Some(key) => write!(path, ".\"{key}\""),
            };
        }
        checked(Value::from_text(path))
    }
}

fn integer(number: usize) -> Value {
    i64::try_from(number).map_or(Value::Null, Value::from_i64)
}

/// Returns the element at a path, and the length of the path without its last step.
fn find(document: &[u8], path: &str) -> Result<Option<(Element, usize)>> {
    let mut path = Path::new(path)?;
    let (mut key, mut index, mut value) = (None, None, Node::at(document, 0)?);
    let mut parent = path.offset();
    while !path.is_at_end() {
        parent = path.offset();
        let element = |nth| Some((None, Some(nth), value.children(document).nth(nth)?));
        let found = match path.step(value.kind)? {
            Some(Step::Key(name)) => {
                let member = value.member(document, &name.string()?)?;
                member.map(|(key, value)| (Some(key), None, value))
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
        (key, index, value) = found;
    }
    Ok(Some((Element { key, index, value }, parent)))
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
