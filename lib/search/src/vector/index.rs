//! The column types and the options of libSQL's vector indexes.

use super::VectorType::{self, BFloat16, Bit, Float8, Float16, Float32, Float64};
use super::{Metric, Vector};
use crate::{Error, Result, ValueRef};

const MAX_DIMENSIONS: usize = 65536;

/// Each type is called both `FLOAT…` and `F…_BLOB`.
const TYPES: [(&str, VectorType); 6] = [
    ("32", Float32),
    ("64", Float64),
    ("1bit", Bit),
    ("8", Float8),
    ("16", Float16),
    ("b16", BFloat16),
];

fn named_type(name: &str) -> Option<VectorType> {
    let name = name.to_ascii_lowercase();
    let core = name
        .strip_prefix("float")
        .or_else(|| name.strip_prefix('f')?.strip_suffix("_blob"))?;
    TYPES.iter().find(|it| it.0 == core).map(|it| it.1)
}

/// The declared type of an indexed column, such as `F32_BLOB(768)`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ColumnType {
    kind: VectorType,
    dimensions: usize,
}

impl ColumnType {
    /// Parses a declared type.
    pub fn parse(declared: &str) -> Result<Self> {
        let parts = declared
            .trim()
            .strip_suffix(')')
            .and_then(|it| it.split_once('('));
        let parts = parts.and_then(|(name, count)| Some((named_type(name.trim())?, count.trim())));
        let reason = match parts {
            None => "unexpected vector column type",
            Some((_, count)) if !count.bytes().all(|it| it.is_ascii_digit()) => {
                "non digit symbol in vector column parameter"
            }
            Some((kind, count)) => match count.parse() {
                Ok(0) => "vector column must have non-zero dimension for index",
                Ok(dimensions @ ..=MAX_DIMENSIONS) => return Ok(Self { kind, dimensions }),
                _ => "max vector dimension exceeded",
            },
        };
        Err(Error::invalid(format!(
            "vector index: {reason}: {declared}"
        )))
    }

    /// Checks that vectors of this type have a distance in `metric`.
    pub fn check_metric(self, metric: Metric) -> Result {
        match (self.kind, metric) {
            (Bit, Metric::L2) => Err(Error::invalid(
                "vector index: l2 distance is not supported for float1bit vectors",
            )),
            _ => Ok(()),
        }
    }

    /// Checks that a value may be stored in the column.
    pub fn check(self, value: ValueRef<'_>) -> Result {
        match value {
            ValueRef::Null => Ok(()),
            _ => self.read(value, "insert").map(drop),
        }
    }

    pub(super) fn read<'a>(self, value: ValueRef<'a>, operation: &str) -> Result<Vector<'a>> {
        // Parsing would take time and memory in proportion to the text.
        if let ValueRef::Text(text) = value
            && text.len() > 2 * MAX_DIMENSIONS
            && text.split(',').nth(MAX_DIMENSIONS).is_some()
        {
            return Err(Error::invalid(format!(
                "vector index({operation}): max vector dimension exceeded: more than {MAX_DIMENSIONS}"
            )));
        }
        let vector = Vector::read(value)?;
        let compare = |reason: &str, found: usize, expected: usize| match found == expected {
            true => Ok(()),
            false => Err(Error::invalid(format!(
                "vector index({operation}): {reason}: {found} != {expected}"
            ))),
        };
        let reason = "dimensions are different";
        compare(reason, vector.dimensions, self.dimensions)?;
        let reason = "vector type differs from column type";
        compare(reason, vector.kind as usize, self.kind as usize)?;
        Ok(vector)
    }
}

/// Validates the `name=value` options of an index and returns its metric. The other options tune libSQL's approximate
/// search, and have no effect.
pub fn index_metric<'a>(options: impl IntoIterator<Item = &'a str>) -> Result<Metric> {
    options
        .into_iter()
        .try_fold(Metric::Cosine, |metric, option| {
            let reason = match option.to_ascii_lowercase().split_once('=') {
                None => "unexpected parameter format",
                Some(("metric", "cosine" | "cos")) => return Ok(Metric::Cosine),
                Some(("metric", "l2")) => return Ok(Metric::L2),
                Some(("type", "diskann")) => return Ok(metric),
                Some(("compress_neighbors", name)) if named_type(name).is_some() => {
                    return Ok(metric);
                }
                Some(("alpha", number)) if number.parse().is_ok_and(f64::is_finite) => {
                    return Ok(metric);
                }
                Some(("alpha", _)) => {
                    "invalid representation of floating point vector index parameter"
                }
                Some(("max_neighbors" | "search_l" | "insert_l", number)) => {
                    match number.parse::<i64>() {
                        Ok(1..) => return Ok(metric),
                        Ok(..=-1) => "integer vector index parameter must be positive",
                        _ => "invalid representation of integer vector index parameter",
                    }
                }
                Some(_) => "invalid parameter",
            };
            Err(Error::invalid(format!(
                "vector index: invalid vector index parameter '{option}': {reason}"
            )))
        })
}
