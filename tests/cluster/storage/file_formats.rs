//! `ferrolite import` and `export` with dumps, converted SQLite files and tabular formats.

use std::fs::{self, File};

use crate::harness::{Cluster, finished, program, text};

/// Files written by the sqlite3 program; see `make` beside them.
const SPELLINGS: &[u8] = include_bytes!("../../../sql/tests/fixtures/spellings.sqlite");
const OBSTACLES: &[u8] = include_bytes!("../../../sql/tests/fixtures/obstacles.sqlite");
const COLLATIONS: &[u8] = include_bytes!("../../../sql/tests/fixtures/collations.sqlite");

/// Runs commands in the directory of a single node.
struct User(Cluster);

impl User {
    fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        fs::write(self.0.root().join(file), content).unwrap();
    }

    fn read(&self, file: &str) -> Option<String> {
        fs::read_to_string(self.0.root().join(file)).ok()
    }

    /// Returns standard output and standard error. The line may end with `< FILE`, or with `: ` and one argument.
    async fn run(&self, line: &str, succeeds: bool) -> (String, String) {
        let (words, last) = line.split_once(": ").unzip();
        let (before, input) = line.split_once(" < ").unzip();
        let mut command = program();
        command
            .args(words.or(before).unwrap_or(line).split(' '))
            .args(last);
        command
            .args(["--servers", &self.0.addresses().join(",")])
            .current_dir(self.0.root());
        let output = match input {
            Some(file) => command
                .stdin(File::open(self.0.root().join(file)).unwrap())
                .output()
                .unwrap(),
            None => finished(&mut command).await,
        };
        let messages = text(&output.stderr);
        assert_eq!(output.status.success(), succeeds, "{line}: {messages}");
        (text(&output.stdout), messages)
    }

    async fn output(&self, line: &str) -> String {
        self.run(line, true).await.0
    }

    async fn reports(&self, line: &str, succeeds: bool, expected: &[&str]) {
        let (_, messages) = self.run(line, succeeds).await;
        for part in expected {
            assert!(messages.contains(part), "{line}: no {part:?} in {messages}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exports_have_the_format_of_their_name() {
    let user = User(Cluster::start(1).await);
    user.output(
        "shell shop: CREATE TABLE item(name, \"true\" BOOLEAN); INSERT INTO item VALUES ('=1+1', -1), (char(97, 0), 0);
         CREATE VIRTUAL TABLE note USING fts5(a); INSERT INTO note VALUES ('cup'); PRAGMA user_version = 3;
         CREATE VIEW long AS SELECT hex(zeroblob(20000)) AS a",
    ).await;
    user.reports(
        "export shop item.csv",
        true,
        &["row 1, column name", "formula"],
    )
    .await;
    assert_eq!(
        user.read("item.csv").unwrap(),
        "name,true\n=1+1,-1\n\"a\0\",0\n"
    );
    let query = "export -d shop - --format jsonl --query: SELECT name FROM item ORDER BY 1 DESC;";
    assert_eq!(
        user.output(query).await,
        "{\"name\":\"a\\u0000\"}\n{\"name\":\"=1+1\"}\n"
    );
    let safe = user
        .output("shell shop --mode spreadsheet: SELECT '=1' AS a; SELECT -1 AS b")
        .await;
    assert_eq!(safe, "\u{feff}a\r\n'=1\r\nb\r\n-1\r\n");
    user.reports("shell shop --mode csv: SELECT '=1'", true, &["formula"])
        .await;

    user.write("old.xlsx", "old");
    for (line, error) in [
        ("export shop new.csv", "its tables are item, note\n"),
        ("export shop new.csv --table itme", "no table itme"),
        ("export shoe new.csv", "no database shoe"),
        (
            "export shop old.xlsx --replace --table long",
            "long, row 1, column a",
        ),
    ] {
        user.reports(line, false, &[error]).await;
    }
    assert_eq!(
        (user.read("new.csv"), user.read("old.xlsx")),
        (None, Some("old".into()))
    );

    let dump = user.output("export shop - --format sql").await;
    assert!(
        dump.ends_with("PRAGMA user_version=3;\nCOMMIT;\n"),
        "{dump}"
    );
    for file in ["shop.db.gz", "shop.sql.gz"] {
        user.output(&format!("backup shop {file}")).await;
        user.output(&format!("import copy - --force < {file}"))
            .await;
        assert_eq!(user.output("export copy - --format sql").await, dump);
        user.output("shell copy: CREATE TABLE extra(a)").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dump_loads_completely_or_changes_nothing() {
    let user = User(Cluster::start(1).await);
    let dump = "\u{feff}PRAGMA page_size=512;\r\nINSERT INTO sqlite_sequence VALUES('kept',8);
        CREATE TABLE kept(id INTEGER PRIMARY KEY AUTOINCREMENT, a); BEGIN; INSERT INTO kept(a) VALUES('é'); COMMIT;";
    user.write(
        "a.sql",
        dump.encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect::<Vec<_>>(),
    );
    user.reports("import a.sql app", true, &["ignored PRAGMA page_size"])
        .await;
    assert_eq!(user.output("shell app: SELECT * FROM kept").await, "9|é\n");
    user.reports("import a.sql app", false, &["already exists"])
        .await;

    let before = user.output("shell app .dump").await;
    let rows = "\nINSERT INTO t VALUES(1);\nINSERT INTO t VALUES(1);\nINSERT INTO t VALUES(2);";
    for (dump, error) in [
        (
            format!("BEGIN; CREATE TABLE t(a UNIQUE); COMMIT;{rows}"),
            "line 3: UNIQUE",
        ),
        (
            format!("CREATE TABLE t(a UNIQUE ON CONFLICT ROLLBACK);{rows}"),
            "line 2 to 4: UNIQUE",
        ),
        (
            format!("CREATE TABLE t(a); BEGIN;{rows}"),
            "line 4: the dump is truncated",
        ),
    ] {
        user.write("b.sql", dump);
        for target in ["app --replace", "app --append", "fresh"] {
            user.reports(&format!("import b.sql {target}"), false, &[error])
                .await;
        }
        assert_eq!(user.output("shell app .dump").await, before);
    }
    user.write("kpet.csv", "a\n1\n");
    user.reports("import kpet.csv app --append", false, &["no table kpet"])
        .await;
    user.reports("import a.sql fresh --append", false, &["no database fresh"])
        .await;
    user.reports("export fresh -", false, &["no database fresh"])
        .await;

    user.write(
        "c.sql",
        "CREATE VIRTUAL TABLE v USING own(a); INSERT INTO v VALUES(1); CREATE TABLE t(a); CREATE TABLE log(a);
         CREATE INDEX i ON t(own(a)); CREATE VIEW w AS SELECT * FROM v; CREATE INDEX j ON log(a);",
    );
    let obstacles = [
        "virtual table v (line 1)",
        "index i (line 2)",
        "view w (line 2)",
    ];
    user.reports("import c.sql app --append", false, &obstacles)
        .await;
    user.reports(
        "import c.sql app --append --skip-unsupported --without log",
        true,
        &obstacles,
    )
    .await;
    assert_eq!(
        user.output("shell app: SELECT name FROM sqlite_schema WHERE length(name) <= 4")
            .await,
        "kept\nt\n"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conversions_and_obstacles_of_a_file_are_reported() {
    let user = User(Cluster::start(1).await);
    user.write("a.db", SPELLINGS);
    let changes = [
        "page size",
        "table t:",
        "table q:",
        "WITHOUT ROWID",
        "STORED",
        "index joined:",
        "view all rows:",
    ];
    user.reports("import a.db a", true, &changes).await;
    user.write(
        "k.sql",
        "CREATE TABLE [k](a PRIMARY KEY, b AS (a) STORED) WITHOUT ROWID;",
    );
    user.reports(
        "import k.sql k",
        true,
        &["table k: WITHOUT ROWID", "table k: its STORED"],
    )
    .await;
    let query = "shell a: INSERT INTO t VALUES (8, 'eight'); PRAGMA integrity_check;
        SELECT id, [the value], b FROM [all rows] JOIN q USING (id) JOIN w ON w.a = id ORDER BY id";
    assert_eq!(user.output(query).await, "ok\n7|seven|7x\n8|eight|8x\n");

    user.write("b.db", OBSTACLES);
    let obstacles = [
        "table sorted: no such coll",
        "index own: no such coll",
        "virtual table pages:",
        "view sizes:",
        "trigger t: no such function",
    ];
    user.reports("import b.db b", false, &obstacles).await;
    user.reports("import b.db b --skip-unsupported", true, &obstacles)
        .await;
    let query = "shell b: SELECT name FROM sqlite_schema; SELECT a FROM t";
    assert_eq!(user.output(query).await, "tags\nt\nchained\n1\n");
}

#[tokio::test]
async fn collations_are_replaced_and_broken_triggers_are_named() {
    let user = User(Cluster::start(1).await);
    user.write("c.db", COLLATIONS);
    user.reports("import c.db c", false, &["--collation"]).await;
    let import = "import c.db c --collation UNICASE=binary --collation padded=";
    user.reports(&format!("{import}nocase"), false, &["become equal"])
        .await;
    let (_, warnings) = user.run(&format!("{import}rtrim"), true).await;
    let broken = |text: &str| {
        ["first", "second", "third", "sound"]
            .map(|it| text.contains(&format!("trigger {it} cannot run")))
    };
    assert_eq!(broken(&warnings), [true, true, true, false], "{warnings}");
    let query = "PRAGMA integrity_check; SELECT a FROM t INDEXED BY by_a ORDER BY a; SELECT a FROM w ORDER BY a;
        SELECT b FROM t INDEXED BY late WHERE a > 'a'";
    let expected = "ok\nB\na\nc\nB\na\nc\ny\n";
    assert_eq!(user.output(&format!("shell c: {query}")).await, expected);

    let dump = user.output("shell c .dump").await;
    user.write("c.sql", dump.replace("BINARY", "[unicase]"));
    let (_, warnings) = user
        .run("import c.sql d --collation unicase=BINARY", true)
        .await;
    assert_eq!(broken(&warnings), [true, true, true, false], "{warnings}");
    assert_eq!(user.output(&format!("shell d: {query}")).await, expected);
}

#[tokio::test]
async fn an_import_through_a_link_includes_the_committed_part_of_the_wal() {
    const DATABASE: &[u8] = include_bytes!("../../../sql/tests/fixtures/open.sqlite");
    const WAL: &[u8] = include_bytes!("../../../sql/tests/fixtures/open.sqlite-wal");
    let user = User(Cluster::start(1).await);
    std::os::unix::fs::symlink("open", user.0.root().join("link")).unwrap();
    user.write("open", DATABASE);
    // The fourth frame is the last commit.
    let (fourth, mut damaged) = (32 + 3 * (24 + 512) + 100, WAL.to_vec());
    damaged[fourth] ^= 1;
    for (wal, rows) in [(WAL, "1\n2\n"), (&WAL[..fourth], "1\n"), (&damaged, "1\n")] {
        user.write("open-wal", wal);
        user.run("import link --database app --replace", true).await;
        assert_eq!(user.run("shell app: SELECT * FROM t", true).await.0, rows);
        assert!(
            ["open", "open-wal"].map(|it| fs::read(user.0.root().join(it)).unwrap())
                == [DATABASE, wal]
        );
    }
    user.write("open-journal", [0xd9; 512]);
    assert!(
        user.run("import link --database app --replace", false)
            .await
            .1
            .contains("open-journal")
    );
}
