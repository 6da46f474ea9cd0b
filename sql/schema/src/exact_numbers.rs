//! Exact spellings of the numbers that the engine misreads.
//!
//! Its parser misses the last bit of about one in three decimals with an extreme exponent, such as `1e-300`. The error is
//! at most a few bits, so a neighboring decimal yields the right double. Such a spelling is only ever part of an AST,
//! never of stored text. It begins with [`MARK`], by which a second pass recognizes it.

use ferrolite_sql_functions::last_edits::exact_reals::MODERATE;
use limbo_core::numeric::str_to_f64;

const MARK: &str = "000";

/// The largest distance of a spelling from the number, in quarters of a unit in the last place.
const MAX_STEPS: u64 = 64;

/// Returns the correctly rounded value of an unsigned numeric literal, if the engine reads another.
pub fn misread(literal: &str) -> Option<f64> {
    if literal.len() < 80 && !literal.contains(['e', 'E']) {
        return None;
    }
    let digits = literal.replace('_', "");
    let (exact, read) = (digits.parse::<f64>().ok()?, read(&digits)?);
    let is_misread = !MODERATE.contains(&exact) && exact.to_bits() != read.to_bits();
    (is_misread && respelled(literal).is_none()).then_some(exact)
}

/// Returns the value that a literal stands for, if it is a result of [`spelling`].
pub fn respelled(literal: &str) -> Option<f64> {
    let value = read(literal.strip_prefix(MARK)?)?;
    (spelling(value)? == literal).then_some(value)
}

/// Returns a literal that the engine reads as this double, which must not be negative.
pub fn spelling(value: f64) -> Option<String> {
    if value == 0.0 || value.is_infinite() {
        return Some(if value == 0.0 { "0.0" } else { "9e999" }.to_owned());
    }
    // Each length takes other multiplications, with other errors.
    (8..=18).rev().find_map(|decimals| nearby(value, decimals))
}

/// Searches the spellings with this number of digits after the first.
fn nearby(value: f64, decimals: u8) -> Option<String> {
    let precise = format!("{value:.*e}", usize::from(decimals)).replace('.', "");
    let (digits, exponent) = precise.split_once('e')?;
    let (digits, exponent) = (
        digits.parse::<u64>().ok()?,
        exponent.parse::<i32>().ok()? - i32::from(decimals),
    );
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let units = (value / (value - value.next_down())) as u64;
    let step = (digits / units / 4).max(1);
    let distances = (0..=MAX_STEPS).map_while(|steps| step.checked_mul(steps));
    let candidates = distances.flat_map(|it| [digits.checked_add(it), digits.checked_sub(it)]);
    candidates
        .flatten()
        .map(|digits| format!("{MARK}{digits}e{exponent}"))
        .find(|literal| read(literal).map(f64::to_bits) == Some(value.to_bits()))
}

fn read(digits: &str) -> Option<f64> {
    str_to_f64(digits).map(f64::from)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn doubles_have_exact_spellings() {
        let mut random = fastrand::Rng::with_seed(1);
        let powers = (0..2047_u64).flat_map(|it| [it << 52, (it << 52) + 1, ((it + 1) << 52) - 1]);
        let subnormal = (0..52).map(|it| 1 << it).chain(1..1_000);
        let others = std::iter::repeat_with(|| random.u64(..f64::INFINITY.to_bits()));
        for bits in powers.chain(subnormal).chain(others.take(100_000)) {
            let value = f64::from_bits(bits);
            let literal = spelling(value).unwrap();
            assert_eq!(read(&literal).unwrap().to_bits(), bits);
            assert_eq!(misread(&literal), None, "{literal}");
        }
    }
}
