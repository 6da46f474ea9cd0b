//! Instruction counts of queries over views, compared with SQLite's. The tests do not measure time.

use crate::support::{open, run};
use ferrolite_sql::{Session, Step};

/// The number of instructions that the engine may need for setup and teardown, in addition to twice SQLite's count.
const SMALL: u64 = 100;

fn make(session: &mut Session, script: &str) {
    for sql in script.lines().map(str::trim).filter(|sql| !sql.is_empty()) {
        run(session, sql).unwrap();
    }
}

/// Each line has the instruction count of SQLite 3.40, followed by the query.
fn check(session: &Session, queries: &str) {
    let mut slow = Vec::new();
    for line in queries.lines().map(str::trim).filter(|sql| !sql.is_empty()) {
        let (needed, sql) = line.split_once(' ').unwrap();
        let needed: u64 = needed.parse().unwrap();
        let mut statement = session.prepare(sql).unwrap().unwrap();
        let mut rows = 0;
        while session.step(&mut statement).unwrap() == Step::Row {
            rows += 1;
        }
        assert!(rows > 0, "{sql}");
        if statement.instructions() > 2 * needed + SMALL {
            slow.push(format!(
                "{} in place of {needed}: {sql}",
                statement.instructions()
            ));
        }
    }
    assert!(
        slow.is_empty(),
        "too many instructions:\n{}",
        slow.join("\n")
    );
}

/// Selective queries through views, subqueries and common table expressions use indexes.
#[test]
fn a_few_of_many_rows_are_found_through_views() {
    let (_directory, _database, mut session) = open();
    make(
        &mut session,
        "CREATE TABLE t(id INTEGER PRIMARY KEY, kind INT, name TEXT, other INT)
        CREATE INDEX t_kind ON t(kind)
        CREATE INDEX t_name ON t(name)
        CREATE TABLE u(id INTEGER PRIMARY KEY, t_id INT, w TEXT)
        CREATE INDEX u_t ON u(t_id)
        INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3000) SELECT i, i % 300, 'n' || i, i * 7 % 1000 FROM n
        INSERT INTO u SELECT id, id * 7 % 3000 + 1, name FROM t
        CREATE TABLE s(id INTEGER PRIMARY KEY, t_id INT, at INT, w TEXT)
        CREATE INDEX s_t ON s(t_id, at)
        INSERT INTO s SELECT id, id % 300, other, name FROM t
        CREATE VIEW plain AS SELECT id, name, kind FROM t WHERE other < 900
        CREATE VIEW both AS SELECT t.id, t.name, u.w FROM t JOIN u ON u.t_id = t.id
        CREATE VIEW either AS SELECT t.id, t.name, u.w FROM t LEFT JOIN u ON u.t_id = t.id
        CREATE VIEW one_or_other AS SELECT id, name FROM t UNION ALL SELECT id, w FROM u
        CREATE VIEW counted AS SELECT kind, count(*) AS n, max(id) AS top FROM t GROUP BY kind
        CREATE VIEW upon AS SELECT id, upper(name) AS name FROM both WHERE id > 3",
    );
    check(
        &session,
        "14 SELECT * FROM plain WHERE id = 7
        48 SELECT * FROM plain ORDER BY id LIMIT 5
        17 SELECT t.name, plain.name FROM t JOIN plain ON plain.id = t.id WHERE t.id = 7
        16 SELECT name FROM t WHERE id = 8 AND id IN (SELECT t_id FROM u)
        40 SELECT name FROM t WHERE id IN (7, 8) AND id IN (SELECT t_id FROM u)
        19 SELECT * FROM both WHERE id = 8
        21 SELECT * FROM either WHERE id = 8
        76 SELECT * FROM either ORDER BY id LIMIT 5
        16 SELECT * FROM one_or_other WHERE id = 7
        81 SELECT * FROM one_or_other WHERE id > 4 ORDER BY id LIMIT 5
        80 SELECT t.id, v.name FROM t JOIN one_or_other AS v ON v.id = t.id WHERE t.id IN (7, 8)
        166 SELECT * FROM counted WHERE kind = 7
        25 SELECT * FROM upon WHERE id = 8 ORDER BY name LIMIT 5
        268 SELECT name, (SELECT count(*) FROM both WHERE both.id = t.id) FROM t WHERE kind = 7
        21 SELECT name FROM t WHERE id = 8 AND EXISTS (SELECT 1 FROM one_or_other AS v WHERE v.id = t.id)
        14 WITH x AS (SELECT id, name FROM t), y AS (SELECT id, w FROM u) SELECT x.name, y.w FROM x JOIN y ON y.id = x.id WHERE x.id = 7
        23 SELECT kind, other FROM t WHERE name = 'n7' ORDER BY kind
        99 SELECT id FROM s WHERE t_id = 7 AND id > 9 ORDER BY id LIMIT 1
        52 SELECT kind, count(*) FROM plain WHERE name = 'n7' GROUP BY kind
        80 SELECT id, rank() OVER (PARTITION BY kind ORDER BY id) FROM plain WHERE name = 'n7'
        84 SELECT * FROM (SELECT id, name FROM t UNION ALL SELECT id, 'x' || w FROM u WHERE id < 10) WHERE name = 'n7'",
    );
    // SQLite materializes these views, with 40,000 instructions or more.
    check(
        &session,
        "60 SELECT t.id, v.w FROM t LEFT JOIN both AS v ON v.id = t.other WHERE t.id = 8
        60 SELECT t.id, v.w FROM t LEFT JOIN either AS v ON v.id = t.other WHERE t.id = 8
        60 SELECT t.id, v.name FROM t LEFT JOIN upon AS v ON v.id = t.other WHERE t.id = 8
        60 SELECT t.id, v.name FROM t LEFT JOIN one_or_other AS v ON v.id = t.other WHERE t.id = 8
        200 SELECT t.id, v.n FROM t LEFT JOIN counted AS v ON v.kind = t.other WHERE t.id = 8",
    );
}

/// Lookups through a view of ten tables, as infrastructure management applications issue them.
#[test]
fn a_view_of_many_tables_finds_one_thing() {
    let (_directory, _database, mut session) = open();
    make(
        &mut session,
        "CREATE TABLE site(id TEXT NOT NULL PRIMARY KEY, name TEXT NOT NULL UNIQUE, kind INT NOT NULL)
        CREATE TABLE site_kind(id INT PRIMARY KEY, name TEXT NOT NULL)
        CREATE TABLE owner(id TEXT NOT NULL PRIMARY KEY, name TEXT)
        CREATE TABLE secret(id TEXT NOT NULL PRIMARY KEY, site TEXT NOT NULL, owner TEXT NOT NULL, name TEXT NOT NULL)
        CREATE TABLE first_space(id TEXT NOT NULL PRIMARY KEY, space TEXT)
        CREATE TABLE space(id TEXT NOT NULL PRIMARY KEY, ready INT NOT NULL, site TEXT NOT NULL, secret TEXT, name TEXT NOT NULL, owner TEXT NOT NULL)
        CREATE UNIQUE INDEX space_name ON space(name, owner)
        CREATE INDEX space_ready ON space(ready)
        INSERT INTO site_kind VALUES (0, 'far'), (1, 'near')
        INSERT INTO site VALUES ('s0', 'here', 1), ('s1', 'there', 0)
        INSERT INTO owner VALUES ('o0', 'ann'), ('o1', 'ben')
        INSERT INTO secret VALUES ('x0', 's0', 'o0', 'x'), ('x1', 's1', 'o1', 'y')
        INSERT INTO first_space VALUES ('f', 'p1')
        INSERT INTO space WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1200) SELECT 'p' || i, 1, 's' || (i % 2), CASE WHEN i % 3 THEN 'x' || (i % 2) END, 'n' || i, 'ann' FROM n
        CREATE VIEW any_space AS SELECT p.id, p.name, p.owner, p.ready, s.name AS site, k.name AS kind, x.name AS secret, xs.name AS secret_site, xo.name AS secret_owner, iif(f.space IS NOT NULL, 1, 0) AS is_first FROM space AS p JOIN site AS s ON p.site = s.id JOIN site_kind AS k ON s.kind = k.id LEFT JOIN first_space AS f ON p.id = f.space LEFT JOIN secret AS x ON p.secret = x.id LEFT JOIN site AS xs ON x.site = xs.id LEFT JOIN owner AS xo ON x.owner = xo.id
        CREATE VIEW ready_space AS SELECT id, name, owner, site, kind, secret, secret_site, secret_owner, is_first FROM any_space WHERE ready = 1
        CREATE TABLE app(id TEXT NOT NULL PRIMARY KEY, name TEXT NOT NULL)
        CREATE TABLE unit(id TEXT NOT NULL PRIMARY KEY, name TEXT NOT NULL UNIQUE, app TEXT NOT NULL, node TEXT NOT NULL)
        CREATE INDEX unit_app ON unit(app)
        CREATE TABLE service(id TEXT NOT NULL PRIMARY KEY, node TEXT NOT NULL, app TEXT NOT NULL UNIQUE)
        CREATE TABLE reach(id INT PRIMARY KEY, name TEXT NOT NULL)
        CREATE TABLE subnet(id TEXT NOT NULL PRIMARY KEY, range TEXT)
        CREATE TABLE address(id TEXT NOT NULL PRIMARY KEY, node TEXT NOT NULL, value TEXT NOT NULL, subnet TEXT, reach INT NOT NULL)
        CREATE INDEX address_node ON address(node)
        INSERT INTO reach VALUES (0, 'public'), (1, 'local')
        INSERT INTO subnet VALUES ('s0', '10.0.0.0/24'), ('s1', '10.0.1.0/24')
        INSERT INTO app WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 29) SELECT 'a' || i, 'app' || i FROM n
        INSERT INTO service SELECT 's' || id, 'of ' || id, id FROM app
        INSERT INTO unit WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1800) SELECT 'u' || i, 'app/' || i, 'a' || (i % 30), 'n' || i FROM n
        INSERT INTO address SELECT 'i' || id, node, '10.0.0.' || id, 's' || (length(id) % 3), 1 FROM unit
        INSERT INTO address SELECT 'i' || id, node, '10.0.1.' || id, 's1', 0 FROM service
        CREATE VIEW named_address AS SELECT a.id, a.node, a.value, a.subnet, r.name AS reach FROM address AS a JOIN reach AS r ON a.reach = r.id
        CREATE VIEW unit_address AS SELECT n.id AS unit, a.value, a.reach, s.range FROM (SELECT s.node, u.id FROM unit AS u JOIN app AS a ON u.app = a.id JOIN service AS s ON a.id = s.app UNION SELECT node, id FROM unit) AS n JOIN named_address AS a ON n.node = a.node LEFT JOIN subnet AS s ON a.subnet = s.id",
    );
    check(
        &session,
        "77 SELECT * FROM ready_space WHERE id = 'p77'
        303 SELECT * FROM any_space ORDER BY name LIMIT 5
        83 SELECT * FROM named_address ORDER BY id LIMIT 5
        78 SELECT * FROM ready_space WHERE name = 'n77' AND owner = 'ann'
        125 SELECT * FROM unit_address WHERE unit = 'u77'
        116 SELECT value, range FROM unit_address WHERE unit = 'u77' AND reach = 'local'",
    );
}

/// Deleting or rekeying many rows of a large, unindexed, self-referencing table does not scan the table for each row.
#[test]
fn a_row_of_a_large_tree_costs_as_much_as_one_of_a_small_tree() {
    for change in [
        "DELETE FROM tree WHERE id > 100",
        "DELETE FROM tree WHERE id > 100 AND up IS NOT NULL",
        "UPDATE tree SET id = id + 100000, up = up + 100000",
    ] {
        let instructions = [2000, 8000].map(|rows| {
            let (_directory, _database, mut session) = open();
            make(
                &mut session,
                &format!(
                    "CREATE TABLE tree(id INTEGER PRIMARY KEY, up INTEGER REFERENCES tree(id))
                    INSERT INTO tree SELECT value, CASE WHEN value > 1 THEN value / 2 END FROM generate_series(1, {rows})
                    BEGIN IMMEDIATE"
                ),
            );
            let mut statement = session.prepare(change).unwrap().unwrap();
            assert_eq!(session.step(&mut statement).unwrap(), Step::Done);
            assert!(session.changes() > rows / 2, "{change}");
            statement.instructions()
        });
        let [few, many] = instructions;
        assert!(many < 8 * few, "{change}: {few} and {many}");
    }
}
