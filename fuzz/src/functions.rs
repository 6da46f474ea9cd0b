//! Fuzz target for SQL functions and operators with extreme arguments.

use std::cell::RefCell;
use std::sync::{Arc, LazyLock};

use ferrolite_pager::PageFile;
use ferrolite_sql::{Database, Limits, Session, Step, ValueRef};
use ferrolite_wal::view::{NoPages, WalView};

use crate::Target;
use crate::tape::Tape;

/// The targets of this layer.
pub const TARGETS: &[(&str, Target)] = &[("sql_functions", sql_functions)];

/// The maximum value size. The product of two such lengths exceeds the memory limit of any test.
pub const VALUE_BYTES: usize = 40_000;

/// Functions that `pragma_function_list` omits: aliases, and the internal functions of the engine and of Ferrolite.
const UNLISTED: &str = "array_overlaps array_upper bin_record_json_object btrim char_length chr reverse strpos \
    table_columns_json_array sqlite_compileoption_used ferrolite_as_number ferrolite_as_text ferrolite_beside \
    ferrolite_in_time ferrolite_joined ferrolite_left ferrolite_like ferrolite_max ferrolite_min ferrolite_none_left \
    ferrolite_interrupt_point ferrolite_owed ferrolite_pattern_end ferrolite_pattern_start \
    ferrolite_query ferrolite_session_aggregate ferrolite_sorted ferrolite_uncorrelated_query";

/// Operators and table-valued functions.
const QUERIES: &[&str] = &[
    "SELECT ?1 || ?2 || ?3",
    "SELECT ?1 -> ?2",
    "SELECT ?1 ->> ?2",
    "SELECT ?1 LIKE ?2 ESCAPE ?3",
    "SELECT ?1 GLOB ?2",
    "SELECT ?1 REGEXP ?2",
    "SELECT CAST(?1 AS TEXT), CAST(?1 AS BLOB), CAST(?1 AS NUMERIC)",
    "SELECT percentile_cont(?1) WITHIN GROUP (ORDER BY ?2), mode() WITHIN GROUP (ORDER BY ?2) FROM three",
    "SELECT * FROM json_each(?1, ?2) LIMIT 20",
    "SELECT * FROM json_tree(?1) LIMIT 20",
    "SELECT * FROM json_tree(?1, ?2) LIMIT 20",
    "SELECT * FROM generate_series(?1, ?2, ?3) LIMIT 20",
    "SELECT * FROM pragma_table_info(?1, ?2)",
];

/// A function or a query that the target can call.
pub enum Callable {
    /// A function and its listed arities.
    Function {
        /// The name.
        name: String,
        /// The numbers of arguments, where -1 means any number.
        counts: Vec<i64>,
        /// Whether it is an aggregate or a window function.
        aggregates: bool,
    },
    /// A query with parameters.
    Query(&'static str),
}

#[derive(Clone)]
enum Argument {
    Null,
    Integer(i64),
    Real(f64),
    Text(String),
    Blob(Vec<u8>),
}

impl Argument {
    fn borrow(&self) -> ValueRef<'_> {
        match self {
            Self::Null => ValueRef::Null,
            Self::Integer(integer) => ValueRef::Integer(*integer),
            Self::Real(real) => ValueRef::Real(*real),
            Self::Text(text) => ValueRef::Text(text),
            Self::Blob(blob) => ValueRef::Blob(blob),
        }
    }
}

/// Concatenates `start`, as many copies of `middle` as fit into the maximum value size, and `end`.
fn longest(start: &str, middle: &str, end: &str) -> String {
    let count = (VALUE_BYTES - start.len() - end.len()) / middle.len();
    [start, &middle.repeat(count), end].concat()
}

/// JSONB arrays that are nested `depth` deep.
fn nested_jsonb(depth: u16) -> Vec<u8> {
    let headers = (0..depth).rev().map(|inner| (inner * 3).to_be_bytes());
    headers.flat_map(|[high, low]| [0xdb, high, low]).collect()
}

/// A value of the `time_*` functions, in seconds since the year 1.
fn time(seconds: i64) -> Vec<u8> {
    [&[1][..], &seconds.to_be_bytes(), &[0; 4]].concat()
}

static INTEGERS: LazyLock<Vec<Argument>> = LazyLock::new(|| {
    let limit = VALUE_BYTES as i64;
    let positive = [
        1,
        2,
        12,
        1000,
        limit,
        limit + 1,
        70_000,
        262_000,
        999_999,
        900_000_000,
        i32::MAX.into(),
        1 << 31,
        1 << 32,
        8_000_000_000_000,
        100_000_000_000_000,
        i64::MAX,
    ];
    let all = positive
        .into_iter()
        .flat_map(|n| [n, -n])
        .chain([0, i64::MIN]);
    all.map(Argument::Integer).collect()
});

static TEXTS: LazyLock<Vec<Argument>> = LazyLock::new(|| {
    let short = [
        "",
        "a",
        "😀",
        "\0",
        "%",
        "$",
        "$[#]",
        "$[#-1]",
        "$.a[0].b",
        "$[2147483648]",
        "$.\"\\u",
        "[1,2]",
        "{\"a\":[{\"b\":1}]}",
        "900000000",
        "1e999999999",
        "1e-999999999",
        "now",
        "9999-12-31 23:59:59",
        "+9999999999999 years",
        "-5373484 days",
        "weekday 9",
        "unixepoch",
        "localtime",
        "week",
        "millennium",
        "%999999s",
        "%.999999f",
        "%.*c",
        "%#.999999g",
        "%0999999,d",
        "%.999999e",
        "(a{99}){99}",
        "{1,2}",
        "three",
        "SELECT ?1 || ?1",
    ];
    let long = [
        longest("", "a", ""),
        longest("", "0", ""),
        longest("", "9", ""),
        longest("", "ä", ""),
        longest("", "'", ""),
        longest("", "\u{1}", ""),
        longest("", "(", ""),
        longest("", "[", ""),
        longest("", "%J", ""),
        longest("", "%999999d", ""),
        longest("\"", "\\x01", "\""),
        longest("[", "0,", "0]"),
        longest("[", "1e38,", "0]"),
        longest("{", "a:1,", "}"),
        longest("$", ".a", ""),
        longest("$", "[0]", ""),
        ["[".repeat(490), "0,".repeat(10_000), "]".repeat(490)].concat(),
        ["{a:".repeat(490), "1".to_owned(), "}".repeat(490)].concat(),
    ];
    short
        .map(String::from)
        .into_iter()
        .chain(long)
        .map(Argument::Text)
        .collect()
});

static BLOBS: LazyLock<Vec<Argument>> = LazyLock::new(|| {
    let blobs = [
        Vec::new(),
        vec![0; VALUE_BYTES],
        vec![0xff; VALUE_BYTES],
        // Vectors: the largest floats, bits, and a sparse one with 2^32 - 1 dimensions.
        [1e300_f64.to_le_bytes().repeat(4000), vec![2]].concat(),
        [vec![0xff; VALUE_BYTES - 3], vec![8, 3]].concat(),
        vec![0xff, 0xff, 0xff, 0xff, 9],
        // JSONB.
        nested_jsonb(999),
        nested_jsonb(13_000),
        [&[0xdb, 0x90, 0][..], &[2; 0x9000]].concat(),
        vec![0xfb, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
        // A decimal with a scale of a million.
        [
            &[1, 0][..],
            &(-1_000_000_i64).to_le_bytes(),
            &[1, 0, 0, 0, 7, 0, 0, 0],
        ]
        .concat(),
        time(63_000_000_000),
        time(8_200_000_000_000),
        time(8_272_402_473_599),
        time(-8_272_465_632_000),
        time(i64::MIN),
    ];
    blobs.into_iter().map(Argument::Blob).collect()
});

const REALS: [f64; 7] = [
    0.5,
    -0.0,
    1e18,
    f64::MAX,
    f64::MIN,
    f64::MIN_POSITIVE,
    f64::INFINITY,
];

fn argument(tape: &mut Tape<'_>) -> Argument {
    let kind = tape.byte() % 16;
    let mut one_of = |values: &[Argument]| values[usize::from(tape.byte()) % values.len()].clone();
    match kind {
        0 => Argument::Null,
        1..=4 => one_of(&INTEGERS),
        5..=9 => one_of(&TEXTS),
        10..=11 => one_of(&BLOBS),
        12 => one_of(&REALS.map(Argument::Real)),
        13 => Argument::Integer(i64::from(tape.long().cast_signed()) << (tape.byte() % 33)),
        14 => Argument::Text(String::from_utf8_lossy(tape.piece(32)).into_owned()),
        _ => Argument::Blob(tape.piece(32).to_vec()),
    }
}

/// A session with a limit of [`VALUE_BYTES`], and everything that it can call.
pub struct Caller {
    session: Session,
    /// Sorted, so that an input always selects the same callable.
    pub callables: Vec<Callable>,
    _directory: tempfile::TempDir,
}

impl Default for Caller {
    fn default() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let file = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
        let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
        let session = Database::open("a", file, view).unwrap().connect().unwrap();
        let mut limits = Limits::default();
        limits.value_bytes = VALUE_BYTES as u64;
        session.set_limits(limits);

        let sql = "SELECT name, group_concat(narg), max(type <> 's') FROM pragma_function_list GROUP BY name ORDER BY name";
        let mut listed = session.prepare(sql).unwrap().unwrap();
        let mut callables = Vec::new();
        while session.step(&mut listed).unwrap() == Step::Row {
            let row: Vec<_> = listed.row().collect();
            let [
                ValueRef::Text(name),
                ValueRef::Text(counts),
                ValueRef::Integer(aggregates),
            ] = row[..]
            else {
                panic!("{row:?}");
            };
            callables.push(Callable::Function {
                name: name.to_owned(),
                counts: counts
                    .split(',')
                    .map(|count| count.parse().unwrap())
                    .collect(),
                aggregates: aggregates == 1,
            });
        }
        callables.extend(UNLISTED.split_whitespace().map(|name| Callable::Function {
            name: name.to_owned(),
            counts: vec![-1],
            aggregates: false,
        }));
        callables.extend(QUERIES.iter().copied().map(Callable::Query));
        Self {
            session,
            callables,
            _directory: directory,
        }
    }
}

impl Callable {
    fn query(&self, tape: &mut Tape<'_>) -> String {
        let (name, counts, aggregates) = match self {
            Self::Query(query) => return (*query).to_owned(),
            Self::Function {
                name,
                counts,
                aggregates,
            } => (name, counts, *aggregates),
        };
        let (choice, shape) = (usize::from(tape.byte()), tape.byte());
        let count = match usize::try_from(counts[choice % counts.len()]) {
            Ok(count) if shape % 8 != 7 => count,
            _ => [1, 2, 2, 3, 3, 0, 4, 5, 6, 8, 99][choice % 11],
        };
        let mut arguments: Vec<String> =
            (0..count).map(|nth| format!("?{}", nth % 8 + 1)).collect();
        if let (Some(last), 6) = (arguments.last_mut(), shape % 8) {
            *last = format!("json({last})");
        }
        let call = format!("\"{name}\"({})", arguments.join(", "));
        match (aggregates, shape / 8 % 3) {
            (false, _) => format!("SELECT {call}"),
            (true, 0) => format!("SELECT {call} FROM three"),
            (true, 1) => format!("SELECT {call} OVER () FROM three"),
            (true, _) => format!("SELECT {call} OVER (ROWS 1 PRECEDING) FROM three"),
        }
    }
}

impl Caller {
    /// Calls a function with arguments from the tape until the tape is exhausted. Returns the number of calls that had
    /// a result.
    ///
    /// # Panics
    /// Panics if a result exceeds the limit or the engine panics.
    pub fn call(&self, callable: &Callable, mut tape: Tape<'_>) -> usize {
        let query = callable.query(&mut tape);
        let sql = format!("WITH three(n) AS (VALUES (1), (2), (3)) {query}");
        let Ok(Some(mut statement)) = self.session.prepare(&sql) else {
            return 0;
        };
        let mut results = 0;
        loop {
            let arguments: Vec<_> = (0..statement.parameter_count())
                .map(|_| argument(&mut tape))
                .collect();
            statement
                .bind(arguments.iter().map(Argument::borrow))
                .unwrap();
            while self.session.step(&mut statement) == Ok(Step::Row) {
                results += 1;
                for value in statement.row() {
                    let size = match value {
                        ValueRef::Text(text) => text.len(),
                        ValueRef::Blob(blob) => blob.len(),
                        _ => 0,
                    };
                    assert!(size <= VALUE_BYTES, "{query} returned {size} bytes");
                }
            }
            statement.reset().unwrap();
            if tape.is_empty() || arguments.is_empty() {
                return results;
            }
        }
    }
}

thread_local! {
    static CALLER: RefCell<Option<Caller>> = const { RefCell::new(None) };
}

/// Uses the input to select a function, a call form and arguments. Each call fails or returns a result within the
/// limit, without a panic or an unbounded allocation.
pub fn sql_functions(data: &[u8]) {
    // A session that has panicked is not reused.
    let caller = CALLER.take().unwrap_or_default();
    let mut tape = Tape::new(data);
    let callable = &caller.callables[tape.below(caller.callables.len())];
    caller.call(callable, tape);
    CALLER.set(Some(caller));
}
