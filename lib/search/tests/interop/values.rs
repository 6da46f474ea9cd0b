//! Conversions and comparisons of values.

use ferrolite_search::Value::{self, Blob, Integer, Real, Text};

use crate::stock::Stock;

fn samples() -> Vec<Value> {
    let texts = [
        "",
        " 12 ",
        "-3.5x",
        "1e3",
        "1e",
        ".5",
        "+",
        "inf",
        "0x10",
        "99999999999999999999",
    ];
    let reals = [0.0, -0.0, 2.5, -7.75, 1e-5, 1e100, 2f64.powi(63)];
    let mut values = vec![
        Blob(b"42".into()),
        Integer(0),
        Integer(i64::MAX),
        Integer(i64::MIN),
    ];
    values.extend(texts.map(|it| Text(it.into())));
    values.extend(reals.map(Real));
    values
}

#[test]
fn casts_to_numbers_equal_those_of_sqlite() {
    let mut stock = Stock::system();
    for value in samples() {
        let ours = [
            Integer(value.as_ref().to_integer()),
            Real(value.as_ref().to_real()),
        ];
        let theirs = stock.query("SELECT CAST(?1 AS INTEGER), CAST(?1 AS REAL)", &[value]);
        assert_eq!(theirs.unwrap(), [ours]);
    }
}

#[test]
fn the_order_equals_that_of_sqlite() {
    let mut stock = Stock::current();
    for a in samples() {
        for b in samples() {
            let ours = Integer(a.as_ref().compare(b.as_ref()) as i64);
            let pair = [a.clone(), b];
            let theirs = stock.query("SELECT (?1 > ?2) - (?1 < ?2)", &pair);
            assert_eq!(theirs.unwrap(), [[ours]], "{pair:?}");
        }
    }
}
