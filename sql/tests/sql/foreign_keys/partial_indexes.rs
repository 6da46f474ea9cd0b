//! Child rows are found regardless of the indexes on their table.

use crate::support::{open, play, reopened, run};

const FAILED: &str = "!FOREIGN KEY constraint failed";

/// Indexes on the child key. The partial ones omit the only child of parent 5.
const INDEXES: [&str; 8] = [
    "INDEX live ON post(author) WHERE deleted IS NULL",
    "UNIQUE INDEX live ON post(author) WHERE deleted IS NULL",
    "INDEX live ON post(\"AUTHOR\" DESC) WHERE author IS NOT NULL AND deleted IS NULL",
    "INDEX live ON post(author) WHERE author IS NOT NULL",
    "INDEX live ON post(author DESC)",
    "INDEX live ON post(author COLLATE NOCASE)",
    "INDEX live ON post(author + 1)",
    "INDEX live ON post(author, deleted)",
];

const DELETES: [&str; 4] = [
    "DELETE FROM author WHERE id = 5",
    "REPLACE INTO author VALUES (7, 'five')",
    "UPDATE OR REPLACE author SET name = 'five' WHERE id = 6",
    "INSERT INTO task VALUES ('delete')",
];

const UPDATES: [&str; 4] = [
    "UPDATE author SET id = 7 WHERE id = 5",
    "UPDATE author SET rowid = 7 WHERE id = 5",
    "INSERT INTO author VALUES (8, 'five') ON CONFLICT (name) DO UPDATE SET id = 7",
    "INSERT INTO task VALUES ('upsert')",
];

fn schema(temp: &str, key: &str, index: &str) -> String {
    format!(
        "CREATE {temp} TABLE author(id INTEGER PRIMARY KEY, name UNIQUE)
        CREATE {temp} TABLE post(author INT DEFAULT 6 REFERENCES author(id) {key}, deleted)
        CREATE {index}
        CREATE {temp} TABLE task(what)
        CREATE {temp} TRIGGER deletes AFTER INSERT ON task WHEN new.what = 'delete' BEGIN DELETE FROM author WHERE id = 5; END
        CREATE {temp} TRIGGER upserts AFTER INSERT ON task WHEN new.what = 'upsert' BEGIN INSERT INTO author VALUES (8, 'five') ON CONFLICT (name) DO UPDATE SET id = 7; END
        INSERT INTO author VALUES (5, 'five'), (6, 'six')
        INSERT INTO post VALUES (5, 'today')"
    )
}

/// Every statement that removes a parent key finds the children that an index omits.
#[test]
fn a_parent_with_children_stays() {
    let statements = DELETES.iter().chain(&UPDATES).chain(&["DROP TABLE author"]);
    let refused: Vec<String> = statements.map(|sql| format!("{sql} => {FAILED}")).collect();
    for temp in ["", "TEMP"] {
        for key in ["", "ON DELETE RESTRICT ON UPDATE RESTRICT"] {
            for index in INDEXES {
                play(&format!(
                    "{}
                    {}
                    SELECT id FROM author ORDER BY id => 5 6
                    DELETE FROM author WHERE id = 6",
                    schema(temp, key, index),
                    refused.join("\n")
                ));
            }
        }
    }
}

/// With a deferred key, the same children make COMMIT fail.
#[test]
fn a_deferred_key_fails_at_commit() {
    for temp in ["", "TEMP"] {
        for sql in DELETES.iter().chain(&UPDATES) {
            play(&format!(
                "{}
                BEGIN
                {sql}
                PRAGMA foreign_key_check(post) => post|1|author|0
                COMMIT => {FAILED}
                DELETE FROM post
                COMMIT",
                schema(temp, "DEFERRABLE INITIALLY DEFERRED", INDEXES[0])
            ));
        }
    }
}

/// Actions reach the omitted children and keep the index correct for the others.
#[test]
fn actions_reach_all_children() {
    for (action, deleted, updated) in [
        ("CASCADE", "", "7 7"),
        ("SET NULL", "NULL NULL", "NULL NULL"),
        ("SET DEFAULT", "6 6", "6 6"),
    ] {
        let key = format!("ON DELETE {action} ON UPDATE {action}");
        let deletes = DELETES.iter().map(|sql| (sql, deleted));
        for (sql, left) in deletes.chain(UPDATES.iter().map(|sql| (sql, updated))) {
            play(&format!(
                "{}
                INSERT INTO post VALUES (5, NULL)
                {sql}
                SELECT author FROM post => {left}
                PRAGMA foreign_key_check
                PRAGMA integrity_check => ok",
                schema("", &key, INDEXES[1])
            ));
        }
    }
}

/// DROP TABLE fails if the children's default key refers to the dropped table.
#[test]
fn dropping_a_parent_checks_default_keys() {
    play(&format!(
        "{}
        DROP TABLE author => {FAILED}
        SELECT author FROM post => 5",
        schema("", "ON DELETE SET DEFAULT", INDEXES[0])
    ));
}

/// Composite keys, self references and generated keys.
#[test]
fn other_forms_of_keys() {
    play(&format!(
        "CREATE TABLE node(a INT, b INT, pa INT, pb INT, gone, PRIMARY KEY (a, b), FOREIGN KEY (pa, pb) REFERENCES node)
        CREATE UNIQUE INDEX live ON node(pa, pb) WHERE gone IS NULL
        INSERT INTO node VALUES (1, 1, NULL, NULL, NULL), (2, 2, 1, 1, 1), (3, 3, 2, 2, NULL)
        UPDATE node SET b = 9 WHERE a = 1 => {FAILED}
        UPDATE node SET a = 4, gone = 1 WHERE a = 3
        REPLACE INTO node VALUES (5, 5, 2, 2, NULL)
        REPLACE INTO node VALUES (6, 6, 2, 2, NULL)
        INSERT INTO node VALUES (7, 7, 2, 2, NULL) ON CONFLICT (pa, pb) WHERE gone IS NULL DO UPDATE SET gone = 2
        SELECT a, gone FROM node ORDER BY a => 1|NULL 2|1 4|1 6|2
        CREATE TABLE owner(id INTEGER PRIMARY KEY)
        CREATE TABLE doc(body, owner AS (body ->> 'owner') REFERENCES owner)
        CREATE INDEX owned ON doc(owner) WHERE body IS NULL
        INSERT INTO owner VALUES (1), (2), (3)
        INSERT INTO doc VALUES ('{{\"owner\":1}}'), ('{{\"owner\":\"2\"}}')
        DELETE FROM owner WHERE id = 1 => {FAILED}
        DELETE FROM owner WHERE id = 2 => {FAILED}
        DELETE FROM owner WHERE id = 3
        PRAGMA integrity_check => ok"
    ));
}

/// Keys of permanent tables are enforced in temporary triggers, which are not in the main schema.
#[test]
fn a_temporary_trigger_deletes_the_parent() {
    play(&format!(
        "{}
        CREATE TEMP TABLE purge(id)
        CREATE TRIGGER purges AFTER INSERT ON purge BEGIN DELETE FROM author WHERE id = new.id; END
        INSERT INTO purge VALUES (5) => {FAILED}
        ALTER TABLE purge RENAME TO renamed
        INSERT INTO renamed VALUES (5) => {FAILED}",
        schema("", "", INDEXES[0])
    ));
}

/// Deleting a parent still uses a full index, and queries still use the partial one.
#[test]
fn suitable_indexes_are_still_used() {
    let partial = "CREATE INDEX live ON post(author) WHERE deleted IS NULL";
    let full = "CREATE INDEX every ON post(author)";
    let complete = "CREATE INDEX every ON post(author) WHERE author IS NOT NULL";
    let delete = "DELETE FROM author WHERE id = 0";
    let query = "UPDATE post SET deleted = 1 WHERE author = 7 AND deleted IS NULL";
    for (indexes, measured) in [
        ([partial, full], delete),
        ([full, partial], delete),
        ([complete, partial], delete),
        ([partial, delete], query),
    ] {
        let (directory, database, mut session) = open();
        for sql in [
            "CREATE TABLE author(id INTEGER PRIMARY KEY, posts)",
            "CREATE TABLE post(author INT REFERENCES author(id), deleted)",
            "INSERT INTO author SELECT value, 0 FROM generate_series(0, 2000)",
            "INSERT INTO post SELECT value, NULL FROM generate_series(1, 2000)",
            "CREATE TRIGGER counts AFTER UPDATE ON post BEGIN UPDATE author SET posts = posts - 1 WHERE id = new.author; END",
        ]
        .iter()
        .chain(&indexes)
        {
            run(&mut session, sql).unwrap();
        }
        drop(session);
        let database = reopened(&directory, &database);
        let mut session = database.connect().unwrap();
        run(&mut session, "DELETE FROM author WHERE id = -1").unwrap();
        let mut statement = session.prepare(measured).unwrap().unwrap();
        session.take_write_lock(database.write_queue().try_take().unwrap());
        session.step(&mut statement).unwrap();
        assert_eq!(session.changes(), 1);
        let instructions = statement.instructions();
        assert!(instructions < 500, "{indexes:?}: {instructions}");
    }
}

/// The schema state in which a DELETE is compiled does not leak to other statements.
#[test]
fn the_index_keeps_its_definition() {
    play(&format!(
        "{}
        BEGIN
        DELETE FROM author WHERE id = 6
        SAVEPOINT s
        PRAGMA index_info(live) => 0|0|author
        DELETE FROM author WHERE id = 6
        INSERT INTO post VALUES (5, NULL)
        INSERT INTO post VALUES (5, NULL) => !UNIQUE constraint failed: post.author
        ROLLBACK TO s
        ALTER TABLE post RENAME author TO writer
        DELETE FROM author WHERE id = 5 => {FAILED}
        COMMIT
        SELECT sql FROM sqlite_schema WHERE name = 'live' => CREATE UNIQUE INDEX live ON post(writer) WHERE deleted IS NULL
        PRAGMA integrity_check => ok",
        schema("", "", INDEXES[1])
    ));
}

/// The engine panics on such names, or acts on the table that the unquoted name refers to.
#[test]
fn actions_on_names_that_begin_with_a_quote() {
    for name in [r#""""ref""#, r#""'ref'""#, r#""[ref]""#, r#""`""#] {
        play(&format!(
            "CREATE TABLE p(k INT PRIMARY KEY, v)
            CREATE TABLE c({name} INT REFERENCES p ON DELETE CASCADE, ref)
            INSERT INTO p VALUES (1, 0), (2, 0)
            INSERT INTO c VALUES (1, 2), (2, 1)
            UPDATE p SET v = 1
            REPLACE INTO p VALUES (1, 2)
            SELECT * FROM c => 2|1
            INSERT INTO c VALUES (1, 2)
            DELETE FROM p WHERE k = 1
            SELECT * FROM c => 2|1
            ALTER TABLE c RENAME {name} TO parent
            ALTER TABLE c RENAME TO {name}
            REPLACE INTO p VALUES (2, 2) => !begins with a quote character
            DROP TABLE p => !FOREIGN KEY constraint failed
            DELETE FROM p
            SELECT count(*) FROM {name} => 0"
        ));
    }
}
