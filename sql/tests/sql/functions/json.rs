//! JSON edits. `tests/sql/73-json-edits.sql` compares them with SQLite, whose versions before 3.45 get some pairs wrong themselves.

use crate::support::{open, play, run};

/// The second edit of a call does not corrupt the document.
#[test]
fn two_edits_in_one_call_equal_two_calls() {
    for function in [
        "json_set",
        "json_insert",
        "json_replace",
        "jsonb_set",
        "jsonb_insert",
        "jsonb_replace",
    ] {
        play(&format!(
            r#"CREATE TABLE document AS SELECT value AS d FROM json_each('[[], {{}}, [7], [[]], [[1,2],[3,[4]]], {{"a":[[1],{{"b":2}}]}}]')
            CREATE TABLE path AS SELECT value AS p FROM json_each('["$[0]","$[1]","$[#]","$[#-1]","$[0][#]","$[#][#]","$.a","$.a[#]","$.a[0][#]"]')
            CREATE VIEW edit AS SELECT {function}(d, x.p, json('[]'), y.p, 'a long string') AS one, {function}({function}(d, x.p, json('[]')), y.p, 'a long string') AS two FROM document, path x, path y
            SELECT count(*), sum(json_valid(one, 9)), sum(json(one) = json(two)) FROM edit => 486|486|486"#
        ));
    }
}

/// The digits are those of SQLite 3.55.
#[test]
fn a_real_keeps_its_value() {
    play(
        "CREATE TABLE t(r REAL, j JSON)
        INSERT INTO t VALUES (1700000000.123456, 0.1 + 0.2), (0.5, 2)
        SELECT json_object('t', r), json_set('[]', '$[0]', r), json_quote(r), quote(r) FROM t LIMIT 1 => {\"t\":1700000000.123456}|[1700000000.123456]|1700000000.123456|1700000000.123456
        SELECT json(j), j -> '$', json_patch('1', j), j ->> '$' = j, jsonb_array(j) ->> 0 = j FROM t LIMIT 1 => 0.30000000000000004|0.30000000000000004|0.30000000000000004|1|1
        SELECT count(*) FROM t, json_each(j) WHERE value = j => 2
        SELECT json_group_array(r), json_group_object(rowid, j), typeof(max(r)) FROM t => [1700000000.123456,0.5]|{\"1\":0.30000000000000004,\"2\":2}|real
        SELECT json_group_array(r) OVER w, typeof(max(r) OVER w) FROM t WINDOW w AS (ORDER BY rowid ROWS CURRENT ROW) => [1700000000.123456]|real [0.5]|real
        SELECT json_array(1.0 / 3, -2.0 / 3e3, 1.0 / 3e4, 1234567890123456.0, 123456789012345678.0, 36.38 * 3) => [0.33333333333333332,-0.00066666666666666664,3.3333333333333335e-05,1234567890123456.0,1.2345678901234568e+17,109.14000000000001]
        SELECT json_array(0.1, 1e100, -0.0, 9e999), quote(8.929485503255769e302) => [0.1,1.0e+100,0.0,9.0e+999]|8.9294855032557692e+302
        SELECT json_object(0.1 + 0.2, 1) => !labels must be TEXT",
    );
}

#[test]
fn random_reals_convert_back() {
    let mut random = fastrand::Rng::with_seed(1);
    let reals = std::iter::repeat_with(|| f64::from_bits(random.u64(..)));
    let (_directory, _database, mut session) = open();
    for real in reals.filter(|it| it.is_finite()).take(300) {
        let sql = format!("SELECT json_quote({real:e}), quote({real:e})");
        for text in run(&mut session, &sql).unwrap().split('|') {
            assert_eq!(text.parse(), Ok(real), "{sql}");
        }
    }
}

#[test]
fn a_tree_begins_at_any_path() {
    play(
        r#"SELECT key, value, id, parent, fullkey, path FROM json_tree('{"a":[1,[2,3]]}', '$.a[#-1]') WHERE parent IS NOT NULL => 0|2|7|6|$.a[#-1][0]|$.a[#-1] 1|3|9|6|$.a[#-1][1]|$.a[#-1]
        SELECT key, fullkey, path FROM json_tree('{"a":[1,[2,3]]}', '$.a[#-1]') LIMIT 1 => 1|$.a[#-1]|$.a
        SELECT fullkey FROM json_tree('[[],{"b c":{"d":[]}},4]') => $ $[0] $[1] $[1]."b c" $[1]."b c".d $[2]
        SELECT count(*) FROM json_tree('[1]', '$[#-2]') => 0"#,
    );
}

/// White space makes a document too long for the shortcut, so the engine reads it.
#[test]
fn short_and_long_documents_give_the_same_results() {
    let documents = [
        r#"{"a":1,"b":[true,false,null,-0,1.50,1E2,-1e-2,9223372036854775808,1e999],"c":{"d":"é","":0},"a":2}"#,
        " { \"a\" : [ 1 , { \"b c\" : \"x  y\" } , [ ] ] ,\n\t\"b\" : { } } ",
        r#"{"a":"q\"\\\/\n\u00e9\ud83d\ude00\u0000z","\u0062":["\\", "\ud800"],"c":"]}"}"#,
        r#"[[1,[2]],"",{"a":{"a":[3]}}]"#,
        r#""text""#,
        "null",
        "12",
        "{a:1,b:[0x10,'s',.5,+1,],}",
        "[1,/* c */2]",
        "[01]",
        "[1.]",
        "[1e]",
        "[-]",
        "[1 2]",
        "[1,]",
        "[nul]",
        "[1]]",
        "[\"a\tb\"]",
        r#"["\u12g4"]"#,
        r#"{"a":1"#,
        r#"{"a" 1}"#,
        r#"{"a":1]"#,
        "",
    ];
    let paths = "'$' '$.a' '$.b' '$.c' '$.c.d' '$.c.\"\"' '$.\"a\"' '$.\"\\u0061\"' '$.a\"' '$.x' '$.x.' '$.x[' '$.' '$[0]' '$[2].a.a[0]' \
        '$[#]' '$[#-1]' '$[#-9]' '$[4294967296]' '$.a[1]' '$.a[2]' '$.b[0]' '$.b[1]' '$.b[2]' '$.b[3]' '$.b[4]' '$.b[5]' '$.b[6]' \
        '$.b[7]' '$.b[8]' '$a' 'a' 'c.d' '0' '[0]' '' 0 2 -1 1.5 NULL x'24'";
    let (_directory, _database, mut session) = open();
    let mut compare = |call: &str, document: &str| {
        let [short, long] = [String::new(), " ".repeat(3000)].map(|space| {
            let call = call.replace('@', &format!("('{}{space}')", document.replace('\'', "''")));
            let sql = format!("SELECT quote({call}), hex({call}), subtype({call})");
            run(&mut session, &sql).map_err(|error| error.to_string())
        });
        assert_eq!(short, long, "{call} of {document}");
        let binary = call.replace('@', &format!("jsonb('{}')", document.replace('\'', "''")));
        let sql = format!("SELECT quote({binary}), hex({binary}), subtype({binary})");
        let found = run(&mut session, &sql).map_err(|error| error.to_string());
        if !call.contains("json_valid") {
            assert_eq!(found, long, "{call} of {document} as JSONB");
        }
    };
    for (nth, document) in documents.into_iter().enumerate() {
        for call in [
            "json(@)",
            "json_type(@)",
            "json_array_length(@)",
            "json_valid(@) = json_valid(@, 1)",
        ] {
            compare(call, document);
        }
        for path in paths
            .split_whitespace()
            .take(if nth < 7 { usize::MAX } else { 2 })
        {
            for call in [
                "@ -> ?",
                "@ ->> ?",
                "json_extract(@, ?)",
                "json_extract(@, '$.c', ?)",
                "json_type(@, ?)",
                "json_array_length(@, ?)",
            ] {
                compare(&call.replace('?', path), document);
            }
        }
    }
}

/// The `jsonb_` functions and the conversion of their results are the engine's.
#[test]
fn text_is_written_as_the_engine_writes_jsonb() {
    for value in [
        "NULL",
        "-9223372036854775808",
        "0.0001",
        "0.00001",
        "-123456789.25",
        "1e15",
        "100.0",
        "-9e999",
        "''",
        "'é\"\\/' || char(8, 9, 10, 12, 13, 31, 127)",
        "'a' || char(0) || 'b'",
        "json('{ \"a\\n\": [1, 0x10, .5] }')",
        "jsonb('[''\\x41'', {}]')",
        "json(printf('%.70c%.70c', '[', ']'))",
    ] {
        play(&format!(
            "SELECT json_array({value}, 1) = json(jsonb_array({value}, 1)) => 1
            SELECT json_object('\"', {value}, json('[]'), 2) = json(jsonb_object('\"', {value}, json('[]'), 2)) => 1
            SELECT json_group_array(v) = json(jsonb_group_array(v)) FROM (SELECT {value} v UNION ALL SELECT 1) => 1
            SELECT json_group_object(k, {value}) = json(jsonb_group_object(k, {value})) FROM (SELECT '\"' k UNION ALL VALUES (NULL), (7), (1.5)) => 1
            SELECT json_set('{{\"\\t\":[true]}}', '$.a', {value}) = json(jsonb_set('{{\"\\t\":[true]}}', '$.a', {value})) => 1"
        ));
    }
    play(
        "SELECT json_array(), json_object() => []|{}
        SELECT json_group_array(1), json_group_object('a', 1) WHERE 0 => []|{}
        SELECT json_group_array(x'0102') => !JSON cannot hold BLOB values
        SELECT json_array(x'ff') => !JSON cannot hold BLOB values
        SELECT json_object('a') => !an even number of arguments",
    );
}
