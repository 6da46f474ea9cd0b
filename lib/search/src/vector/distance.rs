//! Distance kernels.
//!
//! The compiler does not reorder floating-point additions, so a kernel keeps several independent sums, which become
//! SIMD lanes. Their number is fixed, so all platforms compute the same result.

use std::ops::Add;

use super::VectorType::{BFloat16, Bit, Float8, Float16, Float32, Float64};
use super::{Vector, half};
use crate::{Error, Result};

const LANES: usize = 16;
/// The number of 16-bit components that are widened at a time.
const BLOCK: usize = 256;

/// A measure of distance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Metric {
    /// One minus the cosine of the angle; for bits, the Hamming distance.
    Cosine,
    /// The Euclidean distance.
    L2,
    /// The negated dot product.
    Dot,
}

/// The order of additions, which determines the last bits of a distance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Summation {
    /// The fast order.
    Parallel,
    /// From the first component to the last.
    Sequential,
}

impl Metric {
    /// Returns the distance between two vectors of the same type and length.
    pub fn distance(self, a: &Vector<'_>, b: &Vector<'_>, order: Summation) -> Result<f64> {
        let invalid = |reason: &str| Err(Error::invalid(format!("vector_distance: {reason}")));
        if a.kind != b.kind {
            return invalid(&format!(
                "vectors must have the same type: {} != {}",
                a.kind as u8, b.kind as u8
            ));
        }
        if a.dimensions != b.dimensions {
            return invalid(&format!(
                "vectors must have the same length: {} != {}",
                a.dimensions, b.dimensions
            ));
        }
        let (x, y) = (&*a.data, &*b.data);
        Ok(match (a.kind, self) {
            (Float32, _) => self.finish_singles(self.single_sums(x, y, order)),
            (Float16, _) => self.halves(x, y, order, half::decode),
            (BFloat16, _) => self.halves(x, y, order, half::decode_bfloat),
            (Float64, _) => self.doubles(x, y, order),
            (Float8, _) => self.quantized(a, b, order),
            (Bit, Self::Cosine) => hamming(x, y),
            (Bit, Self::Dot) => -(a.dimensions as f64 - 2.0 * hamming(x, y)),
            (Bit, Self::L2) => {
                return invalid("l2 distance is not supported for float1bit vectors");
            }
        })
    }

    /// Returns the sum over both vectors and, for the cosine, their squared norms.
    fn single_sums(self, x: &[u8], y: &[u8], order: Summation) -> [f64; 3] {
        let read = f32::from_le_bytes;
        let dot = |x, y| f64::from(sum(x, y, order, |x, y| read(x) * read(y)));
        match self {
            Self::Cosine => [dot(x, y), dot(x, x), dot(y, y)],
            Self::L2 => [
                sum(x, y, order, |x, y| square(read(x) - read(y))).into(),
                0.0,
                0.0,
            ],
            Self::Dot => [
                sum(x, y, order, |x, y| f64::from(read(x)) * f64::from(read(y))),
                0.0,
                0.0,
            ],
        }
    }

    #[allow(
        clippy::cast_possible_truncation,
        reason = "the sums have single precision"
    )]
    fn finish_singles(self, sums: [f64; 3]) -> f64 {
        let [xy, xx, yy] = sums.map(|it| it as f32);
        match self {
            Self::Cosine => {
                trivial_cosine(sums).unwrap_or_else(|| (1.0 - xy / (xx * yy).sqrt()).into())
            }
            Self::L2 => sums[0].sqrt(),
            Self::Dot => -sums[0],
        }
    }

    fn halves(self, x: &[u8], y: &[u8], order: Summation, decode: impl Fn([u8; 2]) -> f32) -> f64 {
        let (mut totals, mut wide) = ([0.0; 3], [[[0; 4]; BLOCK]; 2]);
        for (x, y) in x.chunks(2 * BLOCK).zip(y.chunks(2 * BLOCK)) {
            for (wide, narrow) in wide.iter_mut().zip([x, y]) {
                for (wide, &narrow) in wide.iter_mut().zip(narrow.as_chunks().0) {
                    *wide = decode(narrow).to_le_bytes();
                }
            }
            let [x, y] = wide
                .each_ref()
                .map(|it| it.as_flattened().split_at(2 * x.len()).0);
            for (total, sum) in totals.iter_mut().zip(self.single_sums(x, y, order)) {
                *total += sum;
            }
        }
        self.finish_singles(totals)
    }

    fn doubles(self, x: &[u8], y: &[u8], order: Summation) -> f64 {
        let read = f64::from_le_bytes;
        let dot = |x, y| sum(x, y, order, |x, y| read(x) * read(y));
        match self {
            Self::Cosine => {
                let sums @ [xy, xx, yy] = [dot(x, y), dot(x, x), dot(y, y)];
                trivial_cosine(sums).unwrap_or_else(|| 1.0 - xy / (xx * yy).sqrt())
            }
            Self::L2 => sum(x, y, order, |x, y| square(read(x) - read(y))).sqrt(),
            Self::Dot => -dot(x, y),
        }
    }

    /// Expanding the products of `step * q + offset` leaves only sums of integers.
    fn quantized(self, a: &Vector<'_>, b: &Vector<'_>, order: Summation) -> f64 {
        let (x, y, count) = (&*a.data, &*b.data, a.dimensions as f64);
        let [[x_step, x_offset], [y_step, y_offset]] = [a, b].map(|it| it.scale.map(f64::from));
        if self == Self::L2 {
            let term = |[x]: [u8; 1], [y]: [u8; 1]| {
                square((x_step * f64::from(x) + x_offset) - (y_step * f64::from(y) + y_offset))
            };
            return sum(x, y, order, term).sqrt();
        }
        let products = |x, y| byte_sum(x, y, |x, y| x * y);
        let [x_sum, y_sum] = [x, y].map(|it| byte_sum(it, it, |it, _| it));
        let dot = x_step * y_step * products(x, y)
            + x_step * y_offset * x_sum
            + y_step * x_offset * y_sum
            + x_offset * y_offset * count;
        let norm = |bytes, sum: f64, step: f64, offset: f64| {
            square(step) * products(bytes, bytes)
                + 2.0 * step * offset * sum
                + square(offset) * count
        };
        match self {
            Self::Cosine => {
                1.0 - dot
                    / (norm(x, x_sum, x_step, x_offset) * norm(y, y_sum, y_step, y_offset)).sqrt()
            }
            _ => -dot,
        }
    }
}

/// A zero vector has the distance 0 from itself, and 1 from all others.
fn trivial_cosine(sums: [f64; 3]) -> Option<f64> {
    match sums {
        [_, 0.0, 0.0] => Some(0.0),
        [0.0, _, _] => Some(1.0),
        _ => None,
    }
}

fn square<T: Copy + std::ops::Mul<Output = T>>(value: T) -> T {
    value * value
}

/// Adds up `term` of each pair of components.
fn sum<const SIZE: usize, T: Copy + Default + Add<Output = T>>(
    x: &[u8],
    y: &[u8],
    order: Summation,
    term: impl Fn([u8; SIZE], [u8; SIZE]) -> T,
) -> T {
    let [(x_groups, x_rest), (y_groups, y_rest)] = [x, y].map(|bytes| match order {
        Summation::Parallel => bytes.as_chunks().0.as_chunks(),
        Summation::Sequential => (Default::default(), bytes.as_chunks().0),
    });
    let lanes = lane_sums(x_groups, y_groups, &term).into_iter();
    let rest = x_rest.iter().zip(y_rest).map(|(&x, &y)| term(x, y));
    lanes.chain(rest).fold(T::default(), T::add)
}

/// Not inlined, because the compiler would arrange the lanes to suit the final, scalar sum.
#[inline(never)]
fn lane_sums<C: Copy, T: Copy + Default + Add<Output = T>>(
    x: &[[C; LANES]],
    y: &[[C; LANES]],
    term: impl Fn(C, C) -> T,
) -> [T; LANES] {
    let mut lanes = [T::default(); LANES];
    for (x, y) in x.iter().zip(y) {
        for ((lane, &x), &y) in lanes.iter_mut().zip(x).zip(y) {
            *lane = *lane + term(x, y);
        }
    }
    lanes
}

fn byte_sum(x: &[u8], y: &[u8], term: impl Fn(u32, u32) -> u32) -> f64 {
    /// This many products of two bytes fit into 32 bits.
    const CHUNK: usize = 1 << 16;

    x.chunks(CHUNK)
        .zip(y.chunks(CHUNK))
        .fold(0.0, |total, (x, y)| {
            let terms = x.iter().zip(y).map(|(&x, &y)| term(x.into(), y.into()));
            total + f64::from(terms.sum::<u32>())
        })
}

fn hamming(x: &[u8], y: &[u8]) -> f64 {
    let [(x_words, x_rest), (y_words, y_rest)] = [x, y].map(<[u8]>::as_chunks);
    let words = x_words
        .iter()
        .zip(y_words)
        .map(|(&x, &y)| u64::from_le_bytes(x) ^ u64::from_le_bytes(y));
    let rest = x_rest.iter().zip(y_rest).map(|(x, y)| u64::from(x ^ y));
    words
        .chain(rest)
        .map(|it| u64::from(it.count_ones()))
        .sum::<u64>() as f64
}
