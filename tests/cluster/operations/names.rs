//! Commands accept the same spellings, and report misspelled names and remaining permissions.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::harness::{Cluster, finished, program, text};

/// Runs the commands of one user.
struct Terminal<'c> {
    cluster: &'c Cluster,
    login: Vec<(&'static str, String)>,
}

impl Terminal<'_> {
    /// Runs a command line whose SQL arguments follow `|`, checks its status and output, and returns the output.
    async fn check(&self, line: &str, status: i32, expected: &str) -> String {
        let mut parts = line.split(" | ");
        let mut command = program();
        command.args(parts.next().unwrap().split(' ')).args(parts);
        command
            .current_dir(self.cluster.root())
            .env("HOME", self.cluster.root());
        command.env("FERROLITE_SERVERS", self.cluster.addresses().join(","));
        let output = finished(command.envs(self.login.clone())).await;
        let printed = text(&output.stdout) + &text(&output.stderr);
        assert_eq!(output.status.code(), Some(status), "{line}: {printed}");
        assert!(printed.contains(expected), "{line}: {printed}");
        printed
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn misspelled_names_are_errors() {
    let cluster = Cluster::start(1).await;
    let terminal = Terminal {
        cluster: &cluster,
        login: Vec::new(),
    };
    for (line, status, expected) in [
        (
            "shell -d shop | CREATE TABLE item(name); CREATE TABLE gone(a)",
            0,
            "",
        ),
        ("shell shop | SELECT * FROM itme", 1, "did you mean item?"),
        (
            "shell main | SELECT * FROM item",
            1,
            "is in the database shop",
        ),
        (
            "shell shop | SELECT 1 | SELECT x",
            1,
            "error: in \"SELECT x\": no such column",
        ),
        (
            "shell shop | .mode csv | .dump itme",
            1,
            "error: no such table: itme",
        ),
        (
            "shell shop --continue-on-error | SELECT x | SELECT 6 * 7",
            1,
            "42",
        ),
        (
            "shell shop | .schema no% | .indexes item | .quit | SELECT x",
            0,
            "",
        ),
        ("shell shpo .tables", 1, "did you mean shop?"),
        ("shell fresh .tables", 0, "new, empty database"),
        ("shell fresh .dump", 1, "no database fresh"),
        ("shell shop .status", 0, "|voter|leader|"),
        (
            "changes shop --until-now --tables ITEM --columns item.name",
            0,
            "",
        ),
        (
            "changes shop --tables itme --until-now",
            2,
            "did you mean item?",
        ),
        (
            "changes shop --columns nmae --from first --until-now",
            2,
            "did you mean name?",
        ),
        ("changes nowhere --tables item", 2, "no database nowhere"),
        ("changes nowhere --off", 2, "no database nowhere"),
        ("shell shop | DROP TABLE gone | .backup ~/copy.db", 0, ""),
        (
            "changes -d shop --from first --until-now --table gone",
            0,
            "gone",
        ),
        ("restore ~/copy.db shop --force", 0, ""),
        ("restore . --list", 2, "no backup in ."),
        ("restore nowhere --list", 2, "no backup in nowhere"),
        ("certificate nowhere --renew --node a", 1, "does not exist"),
    ] {
        terminal.check(line, status, expected).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn permissions_are_reported_and_limit_hints() {
    let cluster = Cluster::start(1).await;
    let mut root = Terminal {
        cluster: &cluster,
        login: Vec::new(),
    };
    root.check(
        "shell main | CREATE TABLE item(a) | .use default | CREATE TABLE t(a)",
        0,
        "",
    )
    .await;
    let users = "\u{feff}[{\"username\": \"root\", \"password\": \"correct horse\", \"perms\": [\"all\"]}, // x\r\n\
                 {\"username\": \"app\", \"prems\": []},]";
    std::fs::write(cluster.root().join("users.json"), users).unwrap();
    root.check("user import ~/users.json", 0, "unknown key \"prems\"")
        .await;
    root.login = vec![
        ("FERROLITE_USER", "root".into()),
        ("FERROLITE_PASSWORD", "correct horse".into()),
    ];
    let token = root.check("user token app", 0, "").await;
    let app = Terminal {
        cluster: &cluster,
        login: vec![("FERROLITE_TOKEN", token.clone())],
    };
    // Whether the shell and HTTP reveal where the table is.
    let hints = async || {
        let shell = app
            .check(
                "shell default | SELECT * FROM item",
                1,
                "no such table: item",
            )
            .await;
        let mut stream = TcpStream::connect(&cluster.addresses()[0]).await.unwrap();
        let request = format!(
            "GET /db/query?q=SELECT+*+FROM+item HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nAuthorization: Bearer {}\r\n\r\n",
            token.trim()
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut http = String::new();
        stream.read_to_string(&mut http).await.unwrap();
        assert!(http.contains("\"error\":\"no such table: item"), "{http}");
        [shell, http].map(|printed| printed.contains("the database main"))
    };
    root.check(
        "user grant app read -d default",
        0,
        "app has read on default",
    )
    .await;
    assert_eq!(hints().await, [false; 2]);
    root.check("user grant app read", 0, "all databases").await;
    assert_eq!(hints().await, [true; 2]);
    for (line, status, expected) in [
        ("user grant app none main", 0, "still has read on *"),
        ("user revoke app *", 0, "still has read on default"),
        (
            "user revoke app write default",
            0,
            "app has read on default",
        ),
        ("user revoke app defualt", 2, "no database defualt"),
        ("user grant app write mian", 0, "did you mean main?"),
        ("user revoke app", 0, "app has none on *"),
        ("user grant * read main", 0, ""),
        ("user revoke app -d main", 0, "which all clients have"),
        ("user revoke nobody", 2, "no user named nobody"),
    ] {
        root.check(line, status, expected).await;
    }
    app.check("shell default | SELECT * FROM t", 1, "SQLITE_AUTH")
        .await;
}
