//! The record format (section 2.1): a header of serial types, followed by the values.

use std::ops::Range;

/// Decodes the varint at offset `at` (section 1.6). Returns its value and its end offset.
pub(crate) fn varint(bytes: &[u8], at: usize) -> Option<(u64, usize)> {
    let mut value = 0_u64;
    for (position, byte) in bytes.get(at..)?.iter().enumerate().take(9) {
        let end = at + position + 1;
        if position == 8 {
            return Some((value << 8 | u64::from(*byte), end));
        }
        value = value << 7 | u64::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            return Some((value, end));
        }
    }
    None
}

/// Maximum size of a record header that SQLite accepts, which follows from its limit on the number of columns.
const MAX_HEADER_BYTES: u64 = 98_307;

/// Returns the header size of a record that has `total` bytes and starts with `bytes`.
pub(crate) fn header_bytes(bytes: &[u8], total: u64) -> Result<usize, &'static str> {
    let (header, _) = varint(bytes, 0).ok_or("the record is shorter than its header")?;
    if header > total {
        return Err("the record is shorter than its header");
    }
    if header > MAX_HEADER_BYTES {
        return Err("the record has too many columns");
    }
    usize::try_from(header).map_err(|_| "the record has too many columns")
}

/// Calls `column` with the index, serial type and byte range of each value, and checks that the values fill the record
/// exactly. The record has `total` bytes, and `bytes` must contain at least its header.
pub(crate) fn columns(
    bytes: &[u8],
    total: u64,
    mut column: impl FnMut(usize, u64, Range<u64>),
) -> Result<(), &'static str> {
    let cut_off = "the record is shorter than its header";
    let types = bytes.get(..header_bytes(bytes, total)?).ok_or(cut_off)?;
    let (header, mut at) = varint(bytes, 0).ok_or(cut_off)?;
    let mut begin = header;
    let mut number = 0;
    while at < types.len() {
        let (serial_type, end) =
            varint(types, at).ok_or("a serial type extends past the record's header")?;
        let len = value_bytes(serial_type).ok_or("a value has an invalid serial type")?;
        let end_of_value = begin
            .checked_add(len)
            .ok_or("a value extends past its record")?;
        column(number, serial_type, begin..end_of_value);
        (at, begin, number) = (end, end_of_value, number + 1);
    }
    // The header length includes its own varint, so this also rejects a header shorter than that.
    if at != types.len() || begin != total {
        return Err("the values do not fill the record");
    }
    Ok(())
}

/// Returns the bytes of a value that [`columns`] has located, or `None` if `bytes` ends before the value does.
pub(crate) fn value_at(bytes: &[u8], place: Range<u64>) -> Option<&[u8]> {
    bytes.get(usize::try_from(place.start).ok()?..usize::try_from(place.end).ok()?)
}

/// Returns the size of a value, or `None` for the two reserved serial types.
pub(crate) fn value_bytes(serial_type: u64) -> Option<u64> {
    Some(match serial_type {
        0 | 8 | 9 => 0,
        1..=4 => serial_type,
        5 => 6,
        6 | 7 => 8,
        10 | 11 => return None,
        text_or_blob => (text_or_blob - 12) / 2,
    })
}

/// Decodes an integer. Returns `None` if `serial_type` is not an integer type.
pub(crate) fn integer(serial_type: u64, bytes: &[u8]) -> Option<i64> {
    match serial_type {
        8 => Some(0),
        9 => Some(1),
        1..=6 => {
            let first = bytes.first()?;
            // Two's complement: the first bit is the sign.
            let sign = if first & 0x80 == 0 { 0 } else { -1 };
            Some(
                bytes
                    .iter()
                    .fold(sign, |value, byte| value << 8 | i64::from(*byte)),
            )
        }
        _ => None,
    }
}
