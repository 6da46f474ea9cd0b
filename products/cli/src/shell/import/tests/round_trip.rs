//! Export followed by import gives the same values, for seeded random tables.

use fastrand::Rng;
use ferrolite_wire::Value;

use super::read;
use crate::transfer::export::writer::{TableFormat, TableWriter};

const TYPES: [&str; 5] = ["INTEGER", "REAL", "NUMERIC", "TEXT", "BLOB"];
const PIECES: [&str; 27] = [
    "a\0",
    "",
    " ",
    ",",
    ";",
    "\t",
    "|",
    "\"",
    "'",
    "\n",
    "\r\n",
    "\\",
    "ä",
    "😀",
    "=1+1",
    "007",
    "1.10",
    "12E3",
    "5",
    "NA",
    "true",
    "<&>",
    "_x0041_",
    "X'00'",
    "\u{1}",
    "Inf",
    "4000123412341234",
];

fn value(random: &mut Rng, column_type: &str) -> Value {
    match (column_type, random.u8(..4)) {
        ("INTEGER", 0) => Value::Integer(random.choice([i64::MIN, i64::MAX, 0]).unwrap()),
        ("INTEGER", _) | ("NUMERIC", 0) => Value::Integer(random.i64(..) >> random.u8(..64)),
        ("TEXT", pieces) => Value::Text(
            (0..pieces)
                .map(|_| random.choice(PIECES).unwrap())
                .collect(),
        ),
        ("BLOB", bytes) => Value::Blob((0..bytes).map(|_| random.u8(..)).collect()),
        (_, 0) => Value::Float(
            random
                .choice([
                    1.0,
                    1e15,
                    5e-324,
                    f64::MAX,
                    f64::INFINITY,
                    f64::NEG_INFINITY,
                ])
                .unwrap(),
        ),
        (_, 1) => Value::Float(f64::from_bits(random.u64(..0x7ff0 << 48))),
        (_, 2) => Value::Float(f64::from(random.i16(..)) / 1000.0),
        _ => Value::Float(random.f64() * 100.0),
    }
}

fn round_trip(format: TableFormat, file: &str, seed: u64) {
    let random = &mut Rng::with_seed(seed);
    let is_typed = !matches!(format, TableFormat::Csv | TableFormat::Tsv);
    let is_inferred = random.bool();
    let types: Vec<&str> = (0..random.usize(1..6))
        .map(|_| random.choice(TYPES).unwrap())
        .collect();
    let names: Vec<String> = (0..types.len()).map(|n| format!("c{n}")).collect();
    let mut rows: Vec<Vec<Value>> = Vec::new();
    for number in 0..random.usize(1..12) {
        let row = types.iter().map(|&column_type| match random.u8(..5) {
            // CSV cannot show that a column of numeric strings is text.
            _ if number == 0 && column_type == "TEXT" && !is_typed => "word".into(),
            0 if number > 0 => Value::Null,
            _ => value(random, column_type),
        });
        rows.push(row.collect());
    }

    let mut bytes = Vec::new();
    let mut writer = TableWriter::new(format, &mut bytes);
    writer.begin("t", &names).unwrap();
    for row in &rows {
        writer.row(row).unwrap();
    }
    writer.finish().unwrap();

    let definitions: Vec<String> = names
        .iter()
        .zip(&types)
        .map(|(name, declared)| format!("{name} {declared}"))
        .collect();
    let existing: Vec<&str> = definitions
        .iter()
        .map(String::as_str)
        .filter(|_| !is_inferred)
        .collect();
    let context = format!("{file}, seed {seed}");
    let (plan, imported) = read(file, &bytes, "", &existing).expect(&context);
    assert_eq!((plan.columns, imported), (names, rows), "{context}");
}

#[test]
fn text_formats_round_trip() {
    for seed in 0..200 {
        round_trip(TableFormat::Csv, "t.csv", seed);
        round_trip(TableFormat::Tsv, "t.tsv", seed);
        round_trip(TableFormat::Json, "t.json", seed);
        round_trip(TableFormat::JsonLines, "t.jsonl", seed);
    }
}

#[test]
fn xlsx_round_trips() {
    for seed in 0..100 {
        round_trip(TableFormat::Xlsx, "t.xlsx", seed);
    }
}
