//! JSON and JSON Lines.

use super::{check, check_error, read};

#[test]
fn every_layout_gives_the_same_table() {
    for (text, options) in [
        ("{\"a\":1}\r\n\r\n{\"b\":\"x\",\"a\":2}", ""),
        (
            "[\n {\n  \"a\": 1,\n  \"b\": null\n },\n {\"\\u0061\": 2, \"b\": \"\\u0078\"}\n]\n",
            "",
        ),
        (r#"[{"a":1}][][{"a":2,"b":"x"}]"#, ""),
        (r#"[["a","b"],[1,null],[2,"x"]]"#, ""),
        ("[\"a\",\"b\"]\n[1,null]\n[2,\"x\"]\n", ""),
        (
            r#"{"n":{"data":"]\\"},"data":[{"a":1},{"a":2,"b":"x"}],"next":null}"#,
            "--array data",
        ),
    ] {
        check(
            read("f.json", text.as_bytes(), options, &[]),
            "a INTEGER, b TEXT | 1 NULL | 2 'x'",
            "",
        );
    }
}

#[test]
fn values_keep_their_types() {
    for (text, expected, note) in [
        ("[1.9, 1.10, 12E3]", "value REAL | 1.9 | 1.1 | 12000.0", ""),
        (
            r#"["12", "NA"]"#,
            "value TEXT | '12' | 'NA'",
            "value is a text column",
        ),
        (
            r#"{"a": NaN, "b": "\"NaN"} {"a": -Infinity, "b": [NaN]}"#,
            r#"a REAL, b TEXT | NULL '"NaN' | -9.0e+999 '[null]'"#,
            "",
        ),
        (
            r#"{"a": {"$base64": true, "encoded": "AP8="}}"#,
            "a BLOB | X'00FF'",
            "",
        ),
        (r#"{"a": {"0": 1}}"#, r#"a TEXT | '{"0":1}'"#, "orient"),
        (r#"[1, "x"]"#, "value ANY | 1 | 'x'", "mixed types"),
        (
            "[18446744073709551615]",
            "value TEXT | '18446744073709551615'",
            "preserve",
        ),
        (
            r#"{"a": true, "A": {"x y": [1.10, "\" "]}} {}"#,
            r#"a BOOLEAN, A_2 TEXT | 1 '{"x y":[1.10,"\" "]}' | NULL NULL"#,
            "A_2",
        ),
        (r#"{"data": [{}]}"#, "data TEXT | '[{}]'", "--array data"),
    ] {
        check(read("f.json", text.as_bytes(), "", &[]), expected, note);
    }
}

#[test]
fn errors_name_the_line() {
    let deep = format!("{{}}\n{{\"a\":{}", "[".repeat(2000));
    let row = format!("{{\"a\":{}{}}}", "[".repeat(1000), "]".repeat(1000));
    let (array, lines) = (format!("[{row},{{}}]"), format!("{row}\n{{}}\n"));
    let wide: String = (0..2001).map(|n| format!("{{\"k{n}\":1}}\n")).collect();
    for (text, message) in [
        ("{\"a\":1}\n{\"a\":2\n{\"a\":3}\n", "line 2: invalid JSON"),
        (
            "[{\"a\":1},\n{\"a\":2}",
            "line 2: invalid JSON: unexpected end",
        ),
        ("[{\"a\":1},\n]", "line 2: invalid JSON"),
        ("[{\"a\":1}]\nx", "line 2: invalid JSON"),
        ("{\"a\":1}\n5", "line 2: expected an object"),
        ("{\"a\":1,\"a\":2}", "line 1: the key \"a\" occurs twice"),
        ("{\"a\":1}\n{\"b\":1}", "line 2: t has no column \"b\""),
        (&deep, "line 2: the JSON is nested deeper"),
        (&array, "line 1: the JSON is nested deeper than 1000"),
        (&lines, "line 1: the JSON is nested deeper than 1000"),
        (&wide, "line 2001: more than 2000 columns"),
    ] {
        check_error(read("f.json", text.as_bytes(), "", &["a"]), message);
    }
}

/// The early syntax check of a long row accepts a valid row wherever the buffer ends.
#[test]
fn long_rows_are_accepted() {
    let element = r#"-1.5e+3,"\u00e4ä",true,NaN,"#;
    for shift in 0..element.len() {
        let text = format!("{{\"a\":[{}{}0]}}", " ".repeat(shift), element.repeat(6000));
        assert_eq!(read("f.json", text.as_bytes(), "", &[]).unwrap().0.rows, 1);
    }
}

#[test]
fn a_path_reaches_a_nested_array() {
    for content in [
        r#"{"items":[0],"response":{"n":{"items":1},"items":[{"a":1},{"a":2}],"more":{}},"end":[]}"#,
        r#"{"response":{},"response.items":[{"a":1},{"a":2}]}"#,
        r#"{"response":{"items":[{"a":1}]}} {"response":{"items":[{"a":2}]}}"#,
    ] {
        check(
            read("f.json", content.as_bytes(), "--array response.items", &[]),
            "a INTEGER | 1 | 2",
            "",
        );
    }
    let missing = read(
        "f.json",
        br#"{"response":[{"items":[]}]}"#,
        "--array response.items",
        &[],
    );
    check_error(missing, "expected an object with an array");
}
