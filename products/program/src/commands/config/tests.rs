//! Tests of the settings file.
#![allow(clippy::unwrap_used)]

use clap::Subcommand;

use super::*;

#[derive(Debug, Parser)]
struct Program {
    #[command(subcommand)]
    command: Commands,
}

#[derive(Debug, Subcommand)]
enum Commands {
    Serve {
        #[arg(long)]
        id: u64,
        #[arg(long)]
        data_dir: Option<std::path::PathBuf>,
        #[arg(long, conflicts_with = "join")]
        bootstrap: bool,
        #[arg(long, value_delimiter = ',')]
        join: Vec<String>,
        #[arg(long)]
        config: Option<String>,
    },
}

/// Returns the arguments after `ferrolite serve` that result from merging a file and a command line.
fn together(file: &str, given: &[&str]) -> Result<Vec<String>, String> {
    let given: Vec<OsString> = ["ferrolite", "serve"]
        .iter()
        .chain(given)
        .map(OsString::from)
        .collect();
    let all = merge(&<Program as clap::CommandFactory>::command(), file, &given)?;
    let texts = all.arguments.into_iter().skip(2);
    Ok(texts.map(|text| text.into_string().unwrap()).collect())
}

/// Comments, quotes, booleans and repeated settings are parsed correctly.
#[test]
fn lines_become_arguments() {
    let file = "# a node\n\nid = 3\n  data-dir=\"/srv/my # data\"   # quoted\njoin = a:1,b#2:1 # two\njoin = c:1\nbootstrap = false\n";
    assert_eq!(
        together(file, &[]).unwrap(),
        [
            "--id=3",
            "--data-dir=/srv/my # data",
            "--join=a:1,b#2:1",
            "--join=c:1"
        ]
    );
    assert_eq!(
        together(
            "; x\n// y\nDATA_DIR = 'a -- b' ; z\n--join = [::1]:1, b:1\nbootstrap = True",
            &[]
        )
        .unwrap(),
        ["--data-dir=a -- b", "--join=[::1]:1,b:1", "--bootstrap"]
    );
    assert_eq!(together("bootstrap=true", &[]).unwrap(), ["--bootstrap"]);
    assert_eq!(together("data-dir = -x", &[]).unwrap(), ["--data-dir=-x"]);
}

/// The command line takes precedence, including for conflicting and multi-valued flags.
#[test]
fn the_command_line_wins() {
    let file = "id = 3\nbootstrap = true\n";
    assert_eq!(
        together(file, &["--id", "4"]).unwrap(),
        ["--bootstrap", "--id", "4"]
    );
    assert_eq!(
        together(file, &["--join=a:1"]).unwrap(),
        ["--id=3", "--join=a:1"]
    );
    assert_eq!(
        together("join = a:1", &["--join", "b:1"]).unwrap(),
        ["--join", "b:1"]
    );
}

/// An invalid line is rejected with its number and is never ignored.
#[test]
fn mistakes_are_refused_with_their_line() {
    for (file, reason) in [
        (
            "id = 1\nadress = x",
            " line 2: unknown setting \"adress\"; valid settings are id, data-dir, bootstrap, join",
        ),
        ("config = other", " line 1: unknown setting \"config\""),
        ("data-dir = x -- y", " line 1: unexpected --"),
        ("data-dir => x", " line 1: unexpected >"),
        ("data-dir = x,", " line 1: unexpected ,"),
        (
            "data-dir = $NO_SUCH_DISK/x",
            " line 1: the environment variable NO_SUCH_DISK",
        ),
        ("join = ['a:1']", " line 1: write a list"),
        ("\nid 1", " line 2: expected NAME = VALUE"),
        ("id =  # later", " line 1: the value is missing"),
        (
            "data-dir = \"x",
            " line 1: the value's closing quote is missing",
        ),
        ("data-dir = \"x\" y", " line 1: unexpected text after"),
        ("id = 1\nid = 2", " line 2: id is already set in line 1"),
        (
            "bootstrap = yes",
            " line 1: bootstrap must be true or false",
        ),
    ] {
        let said = together(file, &[]).unwrap_err();
        assert!(said.starts_with(reason), "{file:?}: {said}");
    }
}

/// A value that the flag's parser rejects is traced to its line.
#[test]
fn a_wrong_value_is_traced_to_its_line() {
    let file = "data-dir = x\nid = many\n";
    let given = ["ferrolite".into(), "serve".into()];
    let program = <Program as clap::CommandFactory>::command();
    let all = merge(&program, file, &given).unwrap();
    let error = Program::try_parse_from(all.arguments).unwrap_err();
    assert_eq!(line_of(&error, &all.origins), Some(2));
}

/// `--config` is found at any position, and only for `serve`.
#[test]
fn finds_the_file() {
    let find = |words: &[&str]| {
        let given: Vec<OsString> = words.iter().map(OsString::from).collect();
        file_in(&given)
    };
    assert_eq!(
        find(&["ferrolite", "serve", "--id", "1", "--config", "a"]).unwrap(),
        "a"
    );
    assert_eq!(
        find(&["ferrolite", "serve", "--config=a=b"]).unwrap(),
        "a=b"
    );
    assert_eq!(find(&["ferrolite", "serve", "--config"]), None);
    assert_eq!(find(&["ferrolite", "shell", "--config", "a"]), None);
    assert_eq!(find(&["ferrolite"]), None);
}
