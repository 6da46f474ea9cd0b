//! The functions on libSQL's [dense vectors](ferrolite_search::vector). Sparse vectors are left to the engine.

use std::cell::RefCell;
use std::fmt::{self, Write};

use ferrolite_search::vector::{Metric, Summation, Vector, VectorType};
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::{CursorType, PreparedProgram};
use ferrolite_sql_runtime::budget::{admit_value, max_value_bytes};
use ferrolite_sql_runtime::virtual_tables::store::{borrowed, engine_error};
use limbo_core::{Connection, LimboError, Register, Value, vector as engine};

use crate::arguments::{Arguments, Result, admit_scratch, bytes};
use crate::table::Run;

/// The last byte of a sparse vector.
const SPARSE: u8 = 9;
/// The longest text that [`PARSED`] retains.
const MAX_PARSED_BYTES: usize = 128 << 10;

thread_local! {
    /// For each argument of a distance, the last text and its vector. A query passes the same text for every row.
    static PARSED: RefCell<[Option<(String, Vector<'static>)>; 2]> = const { RefCell::new([None, None]) };
}

fn is_sparse(value: &Value) -> bool {
    matches!(value, Value::Blob(blob) if blob.len() % 2 == 1 && blob.last() == Some(&SPARSE))
}

/// The engine computes with the components of a vector in native byte order.
pub(crate) fn require_little_endian() -> Result {
    if cfg!(target_endian = "big") {
        let message =
            "sparse vectors and the Jaccard distance are not supported on a big-endian node";
        return Err(LimboError::ExtensionError(message.to_owned()));
    }
    Ok(())
}

/// Admits `vector_concat()` and `vector_slice()`, which only copy the bytes of dense vectors.
pub(crate) fn admit_copy(arguments: Arguments<'_>) -> Result {
    match arguments.iter().any(is_sparse) {
        true => require_little_endian(),
        false => Ok(()),
    }
}

fn call_engine(
    function: fn(&[Register]) -> Result<Value>,
    arguments: Arguments<'_>,
) -> Result<Value> {
    require_little_endian()?;
    match arguments {
        Arguments::Registers(registers) => function(registers),
        Arguments::Values(values) => {
            function(&Vec::from_iter(values.iter().cloned().map(Register::Value)))
        }
    }
}

fn parse(text: &str, kind: VectorType) -> Result<Vector<'static>> {
    // A component has at least two characters, and at most eight bytes.
    admit_scratch(text.len().saturating_mul(4))?;
    Vector::parse(text, kind).map_err(engine_error)
}

/// Runs `act` on the first argument as a dense vector. Text is parsed as `kind`.
fn with_dense(
    arguments: Arguments<'_>,
    kind: VectorType,
    act: impl FnOnce(Vector<'_>) -> Result<Value>,
) -> Result<Value> {
    let dense;
    let value = match arguments.get(0) {
        Value::Text(text) => return act(parse(text.as_str(), kind)?),
        sparse if is_sparse(sparse) => {
            // Five bytes can have billions of dimensions.
            let dimensions = engine::vector_types::Vector::from_slice(bytes(sparse))?.dims;
            admit_scratch(VectorType::Float32.size(dimensions))?;
            dense = call_engine(engine::vector32, arguments)?;
            &dense
        }
        value => value,
    };
    act(Vector::read(borrowed(value)).map_err(engine_error)?)
}

/// `vector32()` and the other constructors.
pub(crate) fn convert(arguments: Arguments<'_>, kind: VectorType) -> Result<Value> {
    with_dense(arguments, kind, |vector| {
        admit_value(kind.size(vector.dimensions()))?;
        Ok(Value::Blob(vector.convert(kind).into_blob()))
    })
}

/// `vector_extract()`. A number has no exponent, so it can have hundreds of digits.
pub(crate) fn extract(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    struct Admitted(String, Result);

    impl Write for Admitted {
        fn write_str(&mut self, part: &str) -> fmt::Result {
            let size = self.0.len() + part.len();
            if size > self.0.capacity() {
                let capacity = size.saturating_mul(2).min(max_value_bytes()).max(size);
                admit_value(capacity)
                    .map_err(|error| self.1 = Err(error))
                    .or(Err(fmt::Error))?;
                self.0.reserve_exact(capacity - self.0.len());
            }
            self.0.write_str(part)
        }
    }

    with_dense(arguments, VectorType::Float32, |vector| {
        admit_value(vector.dimensions().saturating_mul(2))?;
        let mut text = Admitted(String::new(), Ok(()));
        write!(text, "{vector}").or(text.1)?;
        Ok(Value::build_text(text.0))
    })
}

/// `vector_distance_jaccard()`. The engine does not know the 16-bit types.
pub(crate) fn jaccard(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let kind = |index| match arguments.get(index) {
        blob @ Value::Blob(_) => Vector::read(borrowed(blob)).ok().map(|it| it.kind()),
        _ => None,
    };
    if kind(0) != kind(1) || !matches!(kind(0), Some(VectorType::Float16 | VectorType::BFloat16)) {
        return call_engine(engine::vector_distance_jaccard, arguments);
    }
    let widen = |index| {
        convert(
            Arguments::Values(std::slice::from_ref(arguments.get(index))),
            VectorType::Float32,
        )
    };
    call_engine(
        engine::vector_distance_jaccard,
        Arguments::Values(&[widen(0)?, widen(1)?]),
    )
}

/// Returns the order of additions for the distances in a program. Earlier releases allowed an index on a distance,
/// which needs the exact values that it was built with: those of the engine.
pub(crate) fn summation(program: &PreparedProgram) -> Summation {
    let is_distance = |expr: &turso_parser::ast::Expr| {
        expr.to_string()
            .to_ascii_lowercase()
            .contains("vector_distance")
    };
    let is_indexed = programs::cursors(program).any(|cursor| match cursor {
        CursorType::BTreeIndex(index) => {
            let keys = index.columns.iter().filter_map(|key| key.expr.as_deref());
            keys.chain(index.where_clause.as_deref()).any(is_distance)
        }
        CursorType::BTreeTable(table) => table
            .columns()
            .iter()
            .filter_map(|it| it.generated_expr())
            .any(is_distance),
        _ => false,
    });
    if is_indexed {
        Summation::Sequential
    } else {
        Summation::Parallel
    }
}

/// Returns the implementation of a distance function.
pub(crate) fn distance_function(metric: Metric, order: Summation) -> Run {
    use Metric::{Cosine, Dot, L2};
    use Summation::{Parallel, Sequential};
    match (metric, order) {
        (Cosine, Parallel) => |_, it| distance(it, Cosine, Parallel),
        (Cosine, Sequential) => |_, it| distance(it, Cosine, Sequential),
        (L2, Parallel) => |_, it| distance(it, L2, Parallel),
        (L2, Sequential) => |_, it| distance(it, L2, Sequential),
        (Dot, Parallel) => |_, it| distance(it, Dot, Parallel),
        (Dot, Sequential) => |_, it| distance(it, Dot, Sequential),
    }
}

fn distance(arguments: Arguments<'_>, metric: Metric, order: Summation) -> Result<Value> {
    if arguments.iter().any(is_sparse) {
        let function = match metric {
            Metric::Cosine => engine::vector_distance_cos,
            Metric::L2 => engine::vector_distance_l2,
            Metric::Dot => engine::vector_distance_dot,
        };
        return call_engine(function, arguments);
    }
    PARSED.with_borrow_mut(|[first, second]| {
        let (a, b) = (
            operand(arguments.get(0), first)?,
            operand(arguments.get(1), second)?,
        );
        metric
            .distance(&a, &b, order)
            .map(Value::from_f64)
            .map_err(engine_error)
    })
}

fn operand<'a>(
    value: &'a Value,
    parsed: &mut Option<(String, Vector<'static>)>,
) -> Result<Vector<'a>> {
    let Value::Text(text) = value else {
        return Vector::read(borrowed(value)).map_err(engine_error);
    };
    let text = text.as_str();
    if let Some((_, vector)) = parsed.as_ref().filter(|it| it.0 == text) {
        return Ok(vector.clone());
    }
    let vector = parse(text, VectorType::Float32)?;
    *parsed = (text.len() <= MAX_PARSED_BYTES).then(|| (text.to_owned(), vector.clone()));
    Ok(vector)
}
