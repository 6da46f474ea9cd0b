//! JSON edits. `tests/sql/73-json-edits.sql` compares them with SQLite, whose versions before 3.45 get some pairs wrong themselves.

use crate::support::play;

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
