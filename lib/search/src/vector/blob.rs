//! The [binary formats](super).

use super::VectorType::{self, BFloat16, Bit, Float8, Float16, Float32, Float64};
use super::{Vector, half, invalid};
use crate::Result;

impl<'a> Vector<'a> {
    pub(super) fn from_blob(blob: &'a [u8]) -> Result<Self> {
        let (code, body) = match blob {
            [body @ .., code] if blob.len() % 2 == 1 => (*code, body),
            _ => (Float32 as u8, blob),
        };
        let mut kinds = [Float32, Float64, Bit, Float8, Float16, BFloat16].into_iter();
        let kind = kinds.find(|&kind| kind as u8 == code);
        let kind = kind.ok_or_else(|| invalid(format!("unexpected binary type: {code}")))?;
        Self::from_body(kind, body).ok_or_else(|| {
            invalid(format!(
                "unexpected data part size: type={code}, length={}",
                body.len()
            ))
        })
    }

    fn from_body(kind: VectorType, body: &'a [u8]) -> Option<Self> {
        let mut scale = [0.0; 2];
        let (data, dimensions) = match kind {
            Bit => {
                let (&unused, data) = body.split_last()?;
                (data, body.len().checked_mul(8)?.checked_sub(unused.into())?)
            }
            Float8 => {
                let (rest, &[_, padding]) = body.split_last_chunk()?;
                let (rest, &offset) = rest.split_last_chunk()?;
                let (data, &step) = rest.split_last_chunk()?;
                scale = [step, offset].map(f32::from_le_bytes);
                let dimensions = data.len().checked_sub(padding.into());
                (
                    data,
                    dimensions.filter(|it| it.next_multiple_of(4) == data.len())?,
                )
            }
            _ if body.len().is_multiple_of(kind.size(1)) => (body, body.len() / kind.size(1)),
            _ => return None,
        };
        let data = data.get(..kind.size(dimensions))?.into();
        Some(Self {
            kind,
            dimensions,
            data,
            scale,
        })
    }

    /// Encodes the vector.
    #[allow(
        clippy::cast_possible_truncation,
        reason = "the padding is a few bytes"
    )]
    pub fn into_blob(self) -> Vec<u8> {
        let mut blob = self.data.into_owned();
        if self.kind == Float32 {
            return blob;
        }
        blob.reserve_exact(16);
        if self.kind == Bit {
            blob.resize(blob.len() | 1, 0);
            let unused_bytes = blob.len() + 1 - self.dimensions / 8;
            blob.push((unused_bytes * 8 - self.dimensions % 8) as u8);
        } else if self.kind == Float8 {
            let padded = self.dimensions.next_multiple_of(4);
            blob.resize(padded, 0);
            blob.extend(self.scale.map(f32::to_le_bytes).as_flattened());
            blob.extend([0, (padded - self.dimensions) as u8]);
        }
        blob.push(self.kind as u8);
        blob
    }

    pub(super) fn components(&self) -> impl ExactSizeIterator<Item = f64> + Clone {
        (0..self.dimensions).map(|index| self.component(index).unwrap_or_default())
    }

    fn component(&self, index: usize) -> Option<f64> {
        let (data, [step, offset]) = (&*self.data, self.scale);
        Some(f64::from(match self.kind {
            Float64 => return Some(f64::from_le_bytes(*data.as_chunks().0.get(index)?)),
            Float32 => f32::from_le_bytes(*data.as_chunks().0.get(index)?),
            Float16 => half::decode(*data.as_chunks().0.get(index)?),
            BFloat16 => half::decode_bfloat(*data.as_chunks().0.get(index)?),
            Float8 => step * f32::from(*data.get(index)?) + offset,
            Bit => f32::from(data.get(index / 8)? >> (index % 8) & 1) * 2.0 - 1.0,
        }))
    }
}

impl Vector<'static> {
    #[allow(clippy::cast_possible_truncation, reason = "narrowing is the purpose")]
    pub(super) fn from_components(
        kind: VectorType,
        mut components: impl ExactSizeIterator<Item = f64> + Clone,
    ) -> Self {
        let (dimensions, mut scale) = (components.len(), [0.0; 2]);
        let mut data = Vec::with_capacity(kind.size(dimensions));
        let singles = components.clone().map(|it| it as f32);
        match kind {
            Float64 => data.extend(components.flat_map(f64::to_le_bytes)),
            Float32 => data.extend(singles.flat_map(f32::to_le_bytes)),
            Float16 => data.extend(singles.flat_map(half::encode)),
            BFloat16 => data.extend(singles.flat_map(half::encode_bfloat)),
            Bit => data.resize_with(kind.size(dimensions), || {
                (0..8)
                    .zip(&mut components)
                    .map(|(bit, it)| u8::from(it > 0.0) << bit)
                    .sum()
            }),
            Float8 => {
                let offset = singles.clone().reduce(f32::min).unwrap_or_default();
                let step = (singles.clone().fold(offset, f32::max) - offset) / 255.0;
                scale = [step, offset];
                data.extend(singles.map(|it| match step {
                    0.0 => 0,
                    _ => ((it - offset) / step + 0.5) as u8,
                }));
            }
        }
        Self {
            kind,
            dimensions,
            data: data.into(),
            scale,
        }
    }
}
