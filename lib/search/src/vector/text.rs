//! The text form of a vector.

use std::fmt;

use super::{Vector, VectorType, invalid};
use crate::Result;

impl Vector<'static> {
    /// Parses a list of finite numbers in square brackets.
    pub fn parse(text: &str, kind: VectorType) -> Result<Self> {
        let text = text
            .trim()
            .strip_prefix('[')
            .ok_or_else(|| invalid("must start with '['"))?;
        let (list, rest) = text
            .split_once(']')
            .ok_or_else(|| invalid("must end with ']'"))?;
        if !rest.is_empty() {
            return Err(invalid("non-space symbols after closing ']' are forbidden"));
        }
        let parsed_as = if kind == VectorType::Float64 {
            kind
        } else {
            VectorType::Float32
        };
        let mut data = Vec::new();
        let is_empty = list.trim_start().is_empty();
        for (position, number) in list
            .split(',')
            .filter(|_| !is_empty)
            .map(str::trim)
            .enumerate()
        {
            let is_finite = if parsed_as == VectorType::Float64 {
                number
                    .parse()
                    .inspect(|it: &f64| data.extend(it.to_le_bytes()))
                    .is_ok_and(f64::is_finite)
            } else {
                number
                    .parse()
                    .inspect(|it: &f32| data.extend(it.to_le_bytes()))
                    .is_ok_and(f32::is_finite)
            };
            if !is_finite {
                return Err(invalid(format!(
                    "invalid float at position {position}: '{number:.100}'"
                )));
            }
        }
        let parsed = Self {
            kind: parsed_as,
            dimensions: data.len() / parsed_as.size(1),
            data: data.into(),
            scale: [0.0; 2],
        };
        Ok(parsed.convert(kind))
    }
}

/// Writes the fewest digits that parse to the same components. libSQL rounds to six digits.
impl fmt::Display for Vector<'_> {
    #[allow(
        clippy::cast_possible_truncation,
        reason = "the component was widened from f32"
    )]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[")?;
        for (index, component) in self.components().enumerate() {
            let separator = if index == 0 { "" } else { "," };
            match self.kind {
                VectorType::Float64 => write!(f, "{separator}{component}")?,
                _ => write!(f, "{separator}{}", component as f32)?,
            }
        }
        f.write_str("]")
    }
}
