//! The two 16-bit float types, as little-endian bytes.

const SIGN: u32 = 0x8000;
const INFINITY: u32 = 0x7c00;
const SMALLEST_NORMAL: u32 = 0x400;
/// Single precision has this many more fraction bits.
const SHIFT: u32 = 13;
/// The difference of the exponent biases, at the position of a single's exponent.
const BIAS: u32 = (127 - 15) << 23;
/// The value of the lowest bit of a subnormal half.
const UNIT: f32 = 1.0 / 16_777_216.0;

/// All three cases are computed, so that a loop over this function is vectorized.
#[inline(always)]
pub(super) fn decode(bytes: [u8; 2]) -> f32 {
    let bits = u32::from(u16::from_le_bytes(bytes));
    let magnitude = bits & !SIGN;
    let normal = (magnitude << SHIFT) + if magnitude < INFINITY { BIAS } else { 2 * BIAS };
    let subnormal = (magnitude.cast_signed() as f32 * UNIT).to_bits();
    let unsigned = if magnitude < SMALLEST_NORMAL {
        subnormal
    } else {
        normal
    };
    f32::from_bits(unsigned | (bits & SIGN) << 16)
}

/// Rounds to the nearest value, and ties to even.
#[allow(clippy::cast_possible_truncation, reason = "the results have 16 bits")]
pub(super) fn encode(value: f32) -> [u8; 2] {
    let bits = value.abs().to_bits();
    let magnitude = if value.is_nan() {
        INFINITY | 0x200
    } else if bits < BIAS + (SMALLEST_NORMAL << SHIFT) {
        (value.abs() / UNIT).round_ties_even() as u32
    } else {
        let rounding = (1 << (SHIFT - 1)) - 1 + (bits >> SHIFT & 1);
        ((bits - BIAS + rounding) >> SHIFT).min(INFINITY)
    };
    ((value.to_bits() >> 16 & SIGN | magnitude) as u16).to_le_bytes()
}

#[inline(always)]
pub(super) fn decode_bfloat(bytes: [u8; 2]) -> f32 {
    f32::from_bits(u32::from(u16::from_le_bytes(bytes)) << 16)
}

/// Truncates, as libSQL does.
pub(super) fn encode_bfloat(value: f32) -> [u8; 2] {
    let [_, _, upper @ ..] = value.to_le_bytes();
    upper
}
