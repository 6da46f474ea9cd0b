-- @ several edits in one call
SELECT json_insert('[7]', '$[#]', 8, '$[#]', 9);
SELECT json_set('[]', '$[0]', 'a', '$[1]', 'b');
SELECT json_set('{}', '$.a[0]', 1, '$.a[1]', 2, '$.b.c[0]', 3, '$.a[#-1]', 'x"y');
SELECT json_replace('[[1,2],[3]]', '$[0][1]', 'a longer string', '$[1][0]', NULL, '$[2]', 5);
SELECT json_remove('[[1,2],{"a":[3,4]},5]', '$[0][0]', '$[1].a[#-1]', '$[#-1]', '$[9]');
SELECT json_set('[1]', '$', json('{}')), json_insert('[1]', '$', 2), json_remove('[1]', '$[0]', '$'), json_set(NULL, '$', 1), json_set('[1]');
SELECT json_set('[]', '$[#]');
SELECT json_set('[]', 'a', 1);
SELECT json_set('[]', '$[x]', 1);
SELECT json_set('[', '$[0]', 1);
SELECT json_set('[]', '$[0]', x'ff');
-- @ every single edit
CREATE TABLE document(d);
INSERT INTO document VALUES ('7'), ('[]'), ('{}'), ('[7]'), ('[[]]'), ('[[1,2],[3,[4]]]'), ('[{},{"a":[]}]'), ('{"a":[]}'), ('{"a":{}}'),
    ('{"a":[[1],{"b":2}],"b":"0123456789"}'), ('[1,2,3,4,5]');
CREATE TABLE path(p);
INSERT INTO path VALUES ('$[0]'), ('$[1]'), ('$[#]'), ('$[#-1]'), ('$[0][0]'), ('$[0][1]'), ('$[#][0]'), ('$[1][1][1]'), ('$[#].a'), ('$[1].a[0]'),
    ('$.a'), ('$.a[0]'), ('$.a[2]'), ('$.a[0][1]'), ('$.a[#-1].b'), ('$.a.b'), ('$."c d"[0].e');
SELECT d, p, json_set(d, p, 'a longer value'), json_insert(d, p, json('[2]')), json_replace(d, p, 2.5), json_remove(d, p) FROM document, path;
-- @ edits that change the width of headers
WITH RECURSIVE size(n) AS (VALUES (0) UNION ALL SELECT CASE n WHEN 14 THEN 245 WHEN 258 THEN 65525 ELSE n + 1 END FROM size WHERE n < 65538),
    edited(n, d) AS (SELECT n, json_insert('{"a":[[]],"z":1}', '$.a[0][#]', substr(hex(zeroblob(n)), 1, n), '$.a[0][#]', 1, '$.a[#]', 2) FROM size)
SELECT n, length(d), json_remove(d, '$.a[0][0]', '$.a[1]'), json_set(d, '$.a[0][0]', 0, '$.a[0][#]', 3), json_patch(d, '{"a":{"b":1},"y":2}') FROM edited;
-- @ merge patches
CREATE TABLE document(d);
INSERT INTO document VALUES ('1'), ('null'), ('[1]'), ('{}'), ('{"a":1}'), ('{"a":null}'), ('{"a":{"b":null,"c":{"d":[null]}},"e":"a long string"}'),
    ('{"e":null,"a":{"c":{"d":null,"f":{}}}}');
SELECT x.d, y.d, json_patch(x.d, y.d) FROM document x, document y;
-- @ edits in a schema
CREATE TABLE t(d, e AS (json_insert(d, '$[#]', 1, '$[#]', 2)), f DEFAULT (json_set('[]', '$[0]', 1, '$[1]', 2)), CHECK (json_valid(e)));
CREATE TRIGGER g AFTER INSERT ON t BEGIN UPDATE t SET d = json_insert(d, '$[#]', 'a', '$[#]', 'b'); END;
INSERT INTO t(d) VALUES ('[0]');
SELECT * FROM t;
-- @ several edits of JSONB
-- only where: sqlite_version() >= '3.45'
SELECT json(jsonb_insert('[7]', '$[#]', 8, '$[#]', 9)), json(jsonb_set(jsonb('[]'), '$[0]', 'a', '$[1]', jsonb('{"b":[]}'), '$[1].b[#]', 1));
SELECT json(jsonb_replace('[[1],2]', '$[0][0]', 'a longer string', '$[1]', 3)), json(jsonb_remove('[[1],2]', '$[0][0]', '$[1]'));
SELECT json_array_length(jsonb_insert('[7]', '$[#]', 8)), json_valid(jsonb_insert('[[7]]', '$[0][#]', 8), 8), json(jsonb_patch('{"a":1}', '{"b":{"c":2}}'));
-- @ an edit inside the value of an earlier one
-- only where: sqlite_version() >= '3.45'
SELECT json_set('{}', '$.a', json('[]'), '$.a[#]', 3), json_set('[1]', '$', json('{}'), '$.a', 1);
-- @ every pair of edits
-- only where: sqlite_version() >= '3.45'
CREATE TABLE document(d);
INSERT INTO document VALUES ('7'), ('[]'), ('{}'), ('[7]'), ('[[]]'), ('[[1,2],[3,[4]]]'), ('[{},{"a":[]}]'), ('{"a":[]}'), ('{"a":{}}'),
    ('{"a":[[1],{"b":2}],"b":"0123456789"}'), ('[1,2,3,4,5]');
CREATE TABLE path(p);
INSERT INTO path VALUES ('$[0]'), ('$[1]'), ('$[#]'), ('$[#-1]'), ('$[0][0]'), ('$[0][#]'), ('$[#][#]'), ('$[1][1][#]'), ('$[#].a'), ('$[1].a[#]'),
    ('$.a'), ('$.a[0]'), ('$.a[#]'), ('$.a[0][#]'), ('$.a[#-1].b'), ('$.a.b'), ('$."c d"[0].e');
SELECT d, x.p, y.p, json_set(d, x.p, 'first value', y.p, json('[2]')), json_insert(d, x.p, NULL, y.p, 2.5),
    json_replace(d, x.p, 'first value', y.p, json('{"a":[0]}')), json_remove(d, x.p, y.p) FROM document, path x, path y;
