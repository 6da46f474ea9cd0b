//! The request that a rewritten query passes to a virtual table.
//!
//! The engine gives a virtual table only comparisons of columns: no MATCH, rowid, IN, OR or order. The dialect
//! therefore [packs](packed) all of these into one argument, which is a sequence of these items:
//!
//! | Values | Meaning |
//! |---|---|
//! | one of [`OPERATORS`], a column number or NULL for the rowid, a value | a constraint |
//! | [`ROWIDS`], a packed list or a string of comma-separated integers | the rowid is in the list |
//! | [`BRANCH`] | the following constraints form one side of an OR |
//! | one of [`ORDERS`] | the order of the rows |
//! | [`CALL`], a function name, its packed arguments | the next result column returns this auxiliary function |
//! | [`DATABASE`], a schema name | the table is in this attached database |
//! | [`COUNT`] | there is a single row, whose rowid is the number of matches |
//! | [`FIRST`] | only the first row is returned |
//!
//! A request is never stored. A client can forge one, so it is validated.

use ferrolite_search::{Direction, Operator, Order, Support, Table, Target, Value, ValueRef};

use super::store::converted;
use crate::engine::packed;

pub const ROWIDS: &str = "in";
pub const BRANCH: &str = "or";
pub const CALL: &str = "call";
pub const DATABASE: &str = "database";
pub const COUNT: &str = "count";
pub const FIRST: &str = "first";

pub const OPERATORS: [(&str, Operator); 8] = [
    ("=", Operator::Equal),
    ("<", Operator::Less),
    ("<=", Operator::LessOrEqual),
    (">", Operator::Greater),
    (">=", Operator::GreaterOrEqual),
    ("match", Operator::Match),
    ("like", Operator::Like),
    ("glob", Operator::Glob),
];

pub const ORDERS: [(&str, Order); 4] = [
    ("by rowid", Order::Rowid(Direction::Ascending)),
    ("by rowid desc", Order::Rowid(Direction::Descending)),
    ("by rank", Order::Rank(Direction::Ascending)),
    ("by rank desc", Order::Rank(Direction::Descending)),
];

/// Conditions that must all hold.
#[derive(Default)]
pub(super) struct Conjunction {
    pub(super) constraints: Vec<(Target, Operator, Value)>,
    /// Lists that must each contain the rowid, sorted and without duplicates.
    pub(super) lists: Vec<Vec<i64>>,
}

#[derive(Default)]
pub(super) struct Request {
    pub(super) common: Conjunction,
    /// If there are branches, a row must also satisfy one of them.
    pub(super) branches: Vec<Conjunction>,
    pub(super) order: Option<Order>,
    pub(super) calls: Vec<(String, Vec<Value>)>,
    pub(super) counts: bool,
    pub(super) only_first: bool,
    pub(super) database: Option<String>,
}

impl Request {
    /// Returns `None` if the request is malformed or the table does not support it.
    pub(super) fn decode(value: ValueRef<'_>, table: &dyn Table) -> Option<Self> {
        let mut request = Self::default();
        if value == ValueRef::Null {
            return Some(request);
        }
        let mut values = unpack(value)?;
        while let Some(item) = values.next() {
            let conjunction = request.branches.last_mut().unwrap_or(&mut request.common);
            match &*item.to_text()? {
                ROWIDS => conjunction.lists.push(rowids(values.next()?)?),
                BRANCH => request.branches.push(Conjunction::default()),
                DATABASE => request.database = Some(values.next()?.to_text()?.into_owned()),
                COUNT => request.counts = true,
                FIRST => request.only_first = true,
                CALL => {
                    let name = values.next()?.to_text()?.into_owned();
                    let arguments = unpack(values.next()?)?.map(Value::from);
                    request.calls.push((name, arguments.collect()));
                }
                word if let Some(&(_, order)) = ORDERS.iter().find(|it| it.0 == word) => {
                    request.order = Some(table.can_order(order).then_some(order)?);
                }
                word => {
                    let &(_, operator) = OPERATORS.iter().find(|it| it.0 == word)?;
                    let target = target(values.next()?, table)?;
                    if table.support(target, operator) == Support::None {
                        return None;
                    }
                    conjunction
                        .constraints
                        .push((target, operator, values.next()?.into()));
                }
            }
        }
        Some(request)
    }
}

/// Returns an estimate of the memory for a copy of a request and for decoding it.
pub(super) fn working_bytes(value: ValueRef<'_>) -> usize {
    /// Counting the rowids of a shorter request is not worth its time.
    const LONG_BYTES: usize = 64 << 10;
    let rowids = match value {
        ValueRef::Blob(bytes) if bytes.len() > LONG_BYTES => {
            bytes.iter().filter(|&&it| it == b',').count()
        }
        _ => 0,
    };
    // Vectors double as they grow.
    let rowid_bytes = rowids.saturating_mul(2 * size_of::<i64>());
    value
        .payload()
        .saturating_mul(3)
        .saturating_add(rowid_bytes)
}

fn target(value: ValueRef<'_>, table: &dyn Table) -> Option<Target> {
    let ValueRef::Integer(column) = value else {
        return Some(Target::Rowid);
    };
    let column = usize::try_from(column).ok()?;
    (column < table.columns().len()).then_some(Target::Column(column))
}

pub(super) fn unpack(value: ValueRef<'_>) -> Option<impl Iterator<Item = ValueRef<'_>>> {
    let ValueRef::Blob(bytes) = value else {
        return None;
    };
    Some(packed::unpack_bytes(bytes)?.into_iter().map(converted))
}

/// Returns the rowid that equals a value, if there is one.
pub(crate) fn as_rowid(value: ValueRef<'_>) -> Option<i64> {
    let number = value.numeric();
    let rowid = number.to_integer();
    number
        .compare(ValueRef::Integer(rowid))
        .is_eq()
        .then_some(rowid)
}

fn rowids(list: ValueRef<'_>) -> Option<Vec<i64>> {
    let mut rowids: Vec<i64> = match list {
        ValueRef::Null => Vec::new(),
        ValueRef::Text(list) => list.split(',').filter_map(|it| it.parse().ok()).collect(),
        _ => unpack(list)?.filter_map(as_rowid).collect(),
    };
    rowids.sort_unstable();
    rowids.dedup();
    Some(rowids)
}
