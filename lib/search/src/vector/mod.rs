//! Dense vectors in libSQL's formats, their distances, and exact nearest-neighbor search.
//!
//! Numbers are little-endian. A blob of odd length ends with the code of its type; one of even length is `Float32`.
//!
//! | Type | Code | Content before the code |
//! |---|---|---|
//! | `Float32`, `Float64`, `Float16` | 1, 2, 5 | IEEE 754 numbers |
//! | `BFloat16` | 6 | the upper halves of 32-bit floats |
//! | `Bit` | 3 | bits, lowest first, padded to an odd length; a byte that counts the unused bits and its own |
//! | `Float8` | 4 | bytes `q`, padded to a multiple of 4; floats `step` and `offset`; 0; the length of the padding |
//!
//! A bit stands for 1 or -1, and a byte `q` for `step * q + offset`. The text form of a vector is `[1, 2.5]`.

mod blob;
mod distance;
mod half;
mod index;
mod nearest;
mod text;

use std::borrow::Cow;

pub use distance::{Metric, Summation};
pub use index::{ColumnType, index_metric};
pub use nearest::Nearest;

use crate::{Error, Result, ValueRef};

/// The type of a vector's components. The discriminant is its code in blobs and messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VectorType {
    /// Single precision.
    Float32 = 1,
    /// Double precision.
    Float64 = 2,
    /// Only the sign.
    Bit = 3,
    /// 256 steps between the smallest and the largest component.
    Float8 = 4,
    /// Half precision.
    Float16 = 5,
    /// The range of single precision, with 8 significant bits.
    BFloat16 = 6,
}

impl VectorType {
    /// Returns the size of this many components in bytes, without padding and metadata.
    pub fn size(self, dimensions: usize) -> usize {
        match self {
            Self::Bit => dimensions.div_ceil(8),
            Self::Float8 => dimensions,
            Self::Float16 | Self::BFloat16 => dimensions.saturating_mul(2),
            Self::Float32 => dimensions.saturating_mul(4),
            Self::Float64 => dimensions.saturating_mul(8),
        }
    }
}

/// A vector, which may borrow its components from a blob.
#[derive(Debug, Clone)]
pub struct Vector<'a> {
    kind: VectorType,
    dimensions: usize,
    /// Exactly [`VectorType::size`] bytes.
    data: Cow<'a, [u8]>,
    /// The step and the offset of `Float8`.
    scale: [f32; 2],
}

impl<'a> Vector<'a> {
    /// Reads a blob of any type, or text as `Float32`.
    pub fn read(value: ValueRef<'a>) -> Result<Self> {
        let class = match value {
            ValueRef::Blob(blob) => return Self::from_blob(blob),
            ValueRef::Text(text) => return Vector::parse(text, VectorType::Float32),
            ValueRef::Null => "NULL",
            ValueRef::Integer(_) => "INTEGER",
            ValueRef::Real(_) => "FLOAT",
        };
        Err(invalid(format!(
            "unexpected value type: got {class}, expected TEXT or BLOB"
        )))
    }

    /// The type of the components.
    pub fn kind(&self) -> VectorType {
        self.kind
    }

    /// The number of components.
    pub fn dimensions(&self) -> usize {
        self.dimensions
    }

    /// Converts the components to another type.
    pub fn convert(self, kind: VectorType) -> Self {
        match kind == self.kind {
            true => self,
            false => Vector::from_components(kind, self.components()),
        }
    }
}

fn invalid(reason: impl std::fmt::Display) -> Error {
    Error::invalid(format!("vector: {reason}"))
}
