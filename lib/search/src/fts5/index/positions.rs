//! The format of a position list.
//!
//! Each varint is the distance from the previous offset, plus two. The value 1 announces a column number, after which
//! offsets start from zero again. With `detail=column`, column numbers take the place of offsets.

use super::storage::Storage;
use super::{Detail, read_u31};
use crate::pending::Occurrence;
use crate::{Result, ensure, metering, required, varint};

/// The column of a token in the upper 32 bits, and its offset in the lower ones (zero with `detail=column`).
pub(crate) type Position = u64;

const NEW_COLUMN: u8 = 1;
const BIAS: u32 = 2;

pub(super) fn position(column: u32, offset: u32) -> Position {
    u64::from(column) << 32 | u64::from(offset)
}

/// Appends the encoding of sorted occurrences.
#[inline]
pub(super) fn encode(occurrences: &[Occurrence], detail: Detail, out: &mut Vec<u8>) {
    let (mut column, mut previous) = (0, None);
    for it in occurrences {
        let value = match detail {
            Detail::Full => it.offset,
            Detail::Column => it.column,
            Detail::None => return,
        };
        if detail == Detail::Full && it.column != column {
            out.push(NEW_COLUMN);
            varint::write(out, it.column.into());
            (column, previous) = (it.column, None);
        }
        if previous < Some(value) {
            varint::write(
                out,
                u64::from(value - previous.unwrap_or(0)) + u64::from(BIAS),
            );
            previous = Some(value);
        }
    }
}

/// Appends the positions of a list, in ascending order.
#[inline]
pub(super) fn decode(mut bytes: &[u8], storage: &Storage<'_>, out: &mut Vec<Position>) -> Result {
    let layout = storage.layout();
    metering::charge_bulk(storage.store, bytes.len())?;
    metering::grow(storage.store, out, bytes.len())?;
    let (mut column, mut offset) = (0, 0);
    while !bytes.is_empty() {
        let mut value = read_u31(&mut bytes)?;
        if value == u32::from(NEW_COLUMN) {
            let next = read_u31(&mut bytes)?;
            ensure(next > column && layout.detail == Detail::Full)?;
            (column, offset) = (next, 0);
            value = read_u31(&mut bytes)?;
        }
        let distance = required(value.checked_sub(BIAS))?;
        match layout.detail {
            Detail::Full => offset += distance,
            _ => column += distance,
        }
        ensure((column as usize) < layout.columns && offset < 1 << 31)?;
        out.push(position(column, offset));
    }
    Ok(())
}
