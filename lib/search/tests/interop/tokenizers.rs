//! Tokens and their byte ranges against stock SQLite.

use std::io::Write;
use std::process::Stdio;

use fastrand::Rng;
use ferrolite_search::tokenize::Tokenizer;

use crate::stock::{Stock, python};

/// Compares a tokenizer, which is given as its module and words with `|` between them.
fn compare(specification: &str, text: &[u8]) {
    let words: Vec<String> = specification.split('|').map(Into::into).collect();
    let mut command = python();
    command
        .args(["-c", include_str!("tokenizers.py")])
        .args(&words);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(text).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{specification}");
    let mut theirs = output.stdout.as_slice();

    let create = if words[0] == "fts3" {
        Tokenizer::fts3
    } else {
        Tokenizer::fts5
    };
    let has_ranges = words[0] == "fts3" || str::from_utf8(text).is_ok();
    let result = create(&words[1..])
        .unwrap()
        .tokenize(text, &mut |token, range| {
            let suffix = if has_ranges {
                format!(" {range:?}\n")
            } else {
                "\n".into()
            };
            let rest = theirs
                .strip_prefix(token)
                .and_then(|it| it.strip_prefix(suffix.as_bytes()));
            theirs = rest.unwrap_or_else(|| {
                panic!(
                    "{specification}: {range:?} became {:.200}",
                    String::from_utf8_lossy(token)
                )
            });
            Ok(())
        });
    assert!(result.is_ok() && theirs.is_empty(), "{specification}");
}

#[test]
fn every_code_point_is_classified_and_folded_as_in_sqlite() {
    let all = String::from_iter('\0'..=char::MAX);
    compare("fts5|unicode61", all.as_bytes());
    compare("fts3|unicode61", all.as_bytes());
    // All case pairs and diacritics, inside a token and at its start.
    let mut text: String = ('\0'..'\u{11000}').flat_map(|it| ['a', it]).collect();
    text.extend(('\0'..'\u{400}').flat_map(|it| [' ', it]));
    for specification in [
        "fts5|unicode61|remove_diacritics|0|categories|Lu Lo S* Nl Pd Cf",
        "fts5|unicode61|remove_diacritics|2|categories|L* M* Z*",
        "fts3|unicode61|remove_diacritics=2",
    ] {
        compare(specification, text.as_bytes());
    }
}

#[test]
fn stems_equal_those_of_sqlite() {
    let pieces: Vec<_> = "a e o y y yy b t tt l ll s ss z w x é 1 _ T con ver hop sses ies eed ed ing at bl iz ational tional enci \
        anci izer logi bli alli entli eli ousli ization ation ator alism iveness fulness ousness aliti iviti biliti icate ative \
        alize iciti ical ful ness al ance ence er ic able ible ant ement ment ent ion ou ism ate iti ous ive ize"
        .split(' ').collect();
    let mut rng = Rng::with_seed(1);
    let mut text = String::new();
    for _ in 0..30_000 {
        let count = rng.choice([1, 2, 2, 3, 3, 3, 4, 4, 6, 20]).unwrap();
        text.extend(
            (0..count)
                .map(|_| *rng.choice(&pieces).unwrap())
                .chain([" "]),
        );
    }
    compare("fts5|porter", text.as_bytes());
    compare("fts3|porter", text.as_bytes());
}

#[test]
fn options_and_invalid_utf8_are_handled_as_in_sqlite() {
    let mut rng = Rng::with_seed(2);
    let characters: Vec<_> = "aAxX1 .-_\0éÉộ\u{301}\u{305}€語😀🙂\u{ffff}"
        .chars()
        .collect();
    let valid: String = (0..5000)
        .map(|_| rng.choice(&characters).unwrap())
        .collect();
    let mut invalid = valid.clone().into_bytes();
    invalid.extend((0..10_000).map(|_| {
        if rng.bool() {
            rng.u8(..)
        } else {
            rng.u8(0x80..0xc0)
        }
    }));
    for specification in [
        "fts5|ascii|TokenChars|.-|separators|x-é",
        "fts5|unicode61|tokenchars|.-€\u{301}|separators|xé-€",
        "fts5|trigram",
        "fts5|trigram|case_sensitive|1",
        "fts5|trigram|remove_diacritics|1",
    ] {
        compare(specification, valid.as_bytes());
        compare(specification, &invalid);
    }
    for specification in [
        "fts5|porter|ascii",
        "fts3|simple",
        "fts3|simple||x.",
        "fts3|porter",
        "fts3|unicode61|tokenchars=.-€\u{301}|separators=xé-€|remove_diacritics=0",
    ] {
        compare(specification, &invalid);
    }
}

#[test]
fn invalid_options_yield_the_errors_of_sqlite() {
    let mut stock = Stock::current();
    let specifications = "icu|ASCII|ascii x|ascii x y|porter x|porter porter|unicode61 remove_diacritics 3|unicode61 categories L\
        |unicode61 categories Lux|unicode61 categories Xx|trigram case_sensitive 2|trigram case_sensitive 1 remove_diacritics 1";
    for (number, words) in specifications.split('|').enumerate() {
        let ours = Tokenizer::fts5(&words.split(' ').map(Into::into).collect::<Vec<_>>());
        let theirs = stock.query(
            &format!("CREATE VIRTUAL TABLE t{number} USING fts5(x, tokenize='{words}')"),
            &[],
        );
        assert_eq!(ours.err().map(|it| it.to_string()), theirs.err(), "{words}");
    }
}
