//! Vector types and distances.

use fastrand::Rng;

use crate::support::{open, play, run};

const CONSTRUCTORS: [&str; 6] = [
    "vector32",
    "vector64",
    "vector8",
    "vector1bit",
    "vector16",
    "vectorb16",
];

pub fn random_vector(rng: &mut Rng, dimensions: usize) -> String {
    format!(
        "{:?}",
        Vec::from_iter((0..dimensions).map(|_| rng.f32() - 0.5))
    )
}

#[test]
fn blobs_and_errors() {
    play("
        SELECT hex(vector('[1.1,-2.7]')), hex(vector64('[1.1]')) => CDCC8C3FCDCC2CC0|9A9999999999F13F02
        SELECT hex(vector16('[1.0009,1.0015,65519,65535,5e-8,1e-7,-1e-9]')) => 013C023CFF7B007C01000200008005
        SELECT hex(vectorb16('[1.1,-2.7,0.00003,70000,0]')) => 8C3F2CC0FB378847000006
        SELECT hex(vector8('[1.1,-2.7,0.00003,70000,0]')) => 000000FF000000009D428943CDCC2CC0000304
        SELECT hex(vector1bit('[1.1,-2.7,0.00003,70000,0]')), hex(vector1bit('[]')) => 0D0B03|001003
        SELECT vector_extract(vector64(vectorb16(vector16(' [ 1.5, -2 ] ')))), vector_extract('[]') => [1.5,-2]|[]
        SELECT vector_distance_l2(a, b) FROM (SELECT '[0]' a, '[3]' b UNION ALL SELECT '[0]', '[4]') => 3 4
        SELECT vector_distance_cos('[0]', '[0]'), vector_distance_cos('[0]', '[1]') => 0|1
        SELECT vector16(NULL) => !vector: unexpected value type: got NULL, expected TEXT or BLOB
        SELECT vector('[1,nan]') => !vector: invalid float at position 1: 'nan'
        SELECT vector('[1') => !vector: must end with ']'
        SELECT vector(x'000007') => !vector: unexpected binary type: 7
        SELECT vector(x'00ff03') => !vector: unexpected data part size
        SELECT vector_distance_cos('[1]', '[1,2]') => !vector_distance: vectors must have the same length: 1 != 2
        SELECT vector_distance_l2(vector16('[1]'), '[1]') => !vector_distance: vectors must have the same type: 5 != 1
    ");
}

#[test]
fn distances_equal_their_definitions() {
    let ((_directory, _, mut session), mut rng) = (open(), Rng::with_seed(1));
    let mut query = |expr: String| run(&mut session, &format!("SELECT {expr}")).unwrap();
    for constructor in CONSTRUCTORS {
        for dimensions in [1, 16, 300] {
            let [a, b] = [(); 2]
                .map(|()| format!("{constructor}('{}')", random_vector(&mut rng, dimensions)));
            let [x, y] = [&a, &b].map(|it| -> Vec<f64> {
                let text = query(format!("vector_extract({it})"));
                text.trim_matches(['[', ']'])
                    .split(',')
                    .map(|it| it.parse().unwrap())
                    .collect()
            });
            assert_eq!(x.len(), dimensions);
            let dot = |x: &[f64], y: &[f64]| x.iter().zip(y).map(|(x, y)| x * y).sum::<f64>();
            let (xy, xx, yy) = (dot(&x, &y), dot(&x, &x), dot(&y, &y));
            let expected = match constructor {
                "vector1bit" => vec![("dot", -xy), ("cos", (xx - xy) / 2.0)],
                _ => vec![
                    ("dot", -xy),
                    ("cos", 1.0 - xy / (xx * yy).sqrt()),
                    ("l2", (xx - 2.0 * xy + yy).sqrt()),
                ],
            };
            for (metric, expected) in expected {
                let found: f64 = query(format!("vector_distance_{metric}({a}, {b})"))
                    .parse()
                    .unwrap();
                assert!(
                    (found - expected).abs() < 1e-5,
                    "{constructor} {metric}: {found} != {expected}"
                );
            }
        }
    }
}

#[cfg(target_endian = "little")]
#[test]
fn sparse_vectors_and_the_jaccard_distance() {
    play("
        SELECT vector_extract(s), vector_extract(vector16(s)), vector_distance_l2(s, s) FROM (SELECT vector32_sparse('[0,2]') s) => [0,2]|[0,2]|0
        SELECT vector_distance_jaccard(vector16('[1,1]'), vector16('[1,3]')), vector_distance_jaccard('[1]', '[4]') => 0.5|0.75
    ");
}

/// A view or trigger may have been created under a leader of the other byte order.
#[test]
fn results_are_independent_of_the_byte_order_or_rejected() {
    let (_directory, _database, mut session) = open();
    let sparse = "x'0000803F0000004000000000010000000200000009'";
    let calls = [
        ("vector_concat('[1]', vector32('[2]'))".to_owned(), true),
        ("vector_slice('[3, 1, 2]', 1, 3)".to_owned(), true),
        ("vector32_sparse('[1, 2]')".to_owned(), false),
        (format!("vector_slice({sparse}, 0, 2)"), false),
    ];
    for (nth, (call, is_portable)) in calls.into_iter().enumerate() {
        let hex = format!("substr(hex({call}), 1, 16)");
        for sql in [
            format!("CREATE VIEW v{nth} AS SELECT {hex}"),
            format!("CREATE TABLE t{nth}(a)"),
            format!(
                "CREATE TRIGGER g{nth} AFTER INSERT ON t{nth} BEGIN UPDATE t{nth} SET a = {hex}; END"
            ),
        ] {
            run(&mut session, &sql).unwrap();
        }
        let by_view = run(&mut session, &format!("SELECT * FROM v{nth}"));
        let by_trigger = run(&mut session, &format!("INSERT INTO t{nth} VALUES (1)"))
            .and_then(|_| run(&mut session, &format!("SELECT a FROM t{nth}")));
        for result in [by_view, by_trigger] {
            let expected = match is_portable || cfg!(target_endian = "little") {
                true => "0000803F00000040",
                false => "big-endian",
            };
            assert!(
                format!("{result:?}").contains(expected),
                "{call}: {result:?}"
            );
        }
    }
}

/// Earlier releases built such indexes with the engine's functions.
#[cfg(target_endian = "little")]
#[test]
fn indexed_distances_equal_those_of_the_engine() {
    use limbo_core::{Register, Value, vector as engine};

    let ((directory, database, mut session), mut rng) = (open(), Rng::with_seed(2));
    let distances =
        "vector_distance_cos(a, b), vector_distance_l2(a, b), vector_distance_dot(a, b)";
    run(&mut session, "CREATE TABLE t(a, b)").unwrap();
    // New indexes may not call these functions, so the definition is edited in the file.
    let placeholder = format!("{:1$}", "a, b", distances.len());
    run(&mut session, &format!("CREATE INDEX i ON t({placeholder})")).unwrap();
    crate::support::reopened(&directory, &database).close();
    let path = directory.path().join("a");
    let mut file = std::fs::read(&path).unwrap();
    while let Some(at) = file
        .windows(distances.len())
        .position(|it| it == placeholder.as_bytes())
    {
        file[at..][..distances.len()].copy_from_slice(distances.as_bytes());
    }
    std::fs::write(&path, file).unwrap();
    let mut session = crate::support::opened(&directory).connect().unwrap();
    for (name, constructor) in CONSTRUCTORS
        .into_iter()
        .zip([engine::vector32, engine::vector64, engine::vector8])
        .cycle()
        .take(15)
    {
        let [a, b] = [(); 2].map(|()| random_vector(&mut rng, 99));
        let sql =
            format!("INSERT INTO t VALUES ({name}('{a}'), {name}('{b}')) RETURNING {distances}");
        let pair = [a, b].map(|it| {
            Register::Value(constructor(&[Register::Value(Value::build_text(it))]).unwrap())
        });
        let functions = [
            engine::vector_distance_cos,
            engine::vector_distance_l2,
            engine::vector_distance_dot,
        ];
        let expected = functions.map(|function| function(&pair).unwrap().as_float().to_string());
        assert_eq!(run(&mut session, &sql).unwrap(), expected.join("|"));
    }
    assert_eq!(run(&mut session, "PRAGMA integrity_check").unwrap(), "ok");
    run(&mut session, "DELETE FROM t WHERE rowid > 1").unwrap();
}
