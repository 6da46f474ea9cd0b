//! `ferrolite import-dqlite` with a dqlite data directory and a scripted server.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use clap::Parser;
use ferrolite_cli::{Command, Error};
use ferrolite_client::{DatabaseInfo, ErrorCode};
use ferrolite_dqlite_files::testing::{Entry, Frames, page_one, segment};
use ferrolite_wire::{Request, Response};

use crate::scripted::{Act, Leadership, Server, failure};

#[derive(Parser)]
struct Line {
    #[command(subcommand)]
    command: Command,
}

/// A directory with some databases, each of which has its name as its content.
fn directory(names: &[&str]) -> tempfile::TempDir {
    let place = tempfile::tempdir().unwrap();
    let transactions = names.iter().map(|name| {
        let frames = Frames::new(name, vec![(1, content(name))]);
        Entry::command(1, &frames.command())
    });
    let entries = [Entry::configuration(1, &[])]
        .into_iter()
        .chain(transactions);
    fs::create_dir(place.path().join("data")).unwrap();
    fs::write(
        place.path().join("data/open-1"),
        segment(&[entries.collect()]),
    )
    .unwrap();
    place
}

fn content(name: &str) -> Vec<u8> {
    page_one(1, name.as_bytes())
}

/// Starts a server that has a database `shop` and rejects the import of one named `bad`.
async fn server() -> Server {
    Server::start(&Leadership::default(), |_, request| match request {
        // Like a node of the previous release.
        Request::Summaries { .. } => Some(vec![Act::Answer(failure(
            ErrorCode::PROTO,
            "unknown request",
        ))]),
        Request::Databases => {
            let shop = DatabaseInfo {
                name: "shop".to_owned(),
                size_bytes: 8192,
            };
            Some(vec![Act::Answer(Response::Databases(vec![shop]))])
        }
        Request::Import { name, .. } if name == "bad" => Some(vec![Act::Answer(failure(
            ErrorCode::NOTADB,
            "this file cannot be imported",
        ))]),
        _ => None,
    })
    .await
}

async fn run(server: &Server, place: &Path, options: &[&str]) -> Result<(), Error> {
    let directory = place.join("data");
    let words = ["ferrolite", "import-dqlite", directory.to_str().unwrap()];
    let words = [&words[..], &["--servers", &server.address], options].concat();
    ferrolite_cli::run(Line::try_parse_from(words).unwrap().command).await
}

/// Returns the replace flag and the pages that a server received for each database.
fn imported(server: &Server) -> BTreeMap<String, (bool, Vec<u8>)> {
    let mut imported = BTreeMap::new();
    let mut current = String::new();
    for (_, request) in server.log() {
        match request {
            Request::Import { name, replace, .. } if name != "bad" => {
                imported.insert(name.clone(), (replace, Vec::new()));
                current = name;
            }
            Request::ImportPages { pages, .. } => {
                imported
                    .get_mut(&current)
                    .unwrap()
                    .1
                    .extend_from_slice(&pages);
            }
            _ => {}
        }
    }
    imported
}

/// All databases are imported even if the cluster rejects one.
#[tokio::test]
async fn every_database_is_imported() {
    let place = directory(&["app", "bad", "c/d"]);
    let server = server().await;
    let error = run(&server, place.path(), &[]).await.unwrap_err();
    assert!(
        matches!(error, Error::ImportFailures { failures: 1 }),
        "{error}"
    );
    let expected = ["app", "c/d"].map(|name| (name.to_owned(), (false, content(name))));
    assert_eq!(imported(&server), expected.into());
}

/// An existing database is detected before anything is sent.
#[tokio::test]
async fn nothing_is_replaced_unasked() {
    let place = directory(&["app", "shop"]);
    let server = server().await;
    let error = run(&server, place.path(), &[]).await.unwrap_err();
    assert!(error.advice().unwrap().contains("--replace"), "{error}");
    assert!(imported(&server).is_empty());
    run(&server, place.path(), &["--replace", "--database", "shop"])
        .await
        .unwrap();
    let expected = [("shop".to_owned(), (true, content("shop")))];
    assert_eq!(imported(&server), expected.into());
}

/// Extraction creates complete files and leaves no temporary files.
#[tokio::test]
async fn databases_are_extracted() {
    let place = directory(&["app", "c/d"]);
    let server = server().await;
    let new = place.path().join("new");
    let extract = ["--extract", new.to_str().unwrap()];
    let names = |directory: &Path| {
        let entries = fs::read_dir(directory).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        names
    };

    let missing = [&extract[..], &["--database", "ap"]].concat();
    let error = run(&server, place.path(), &missing).await.unwrap_err();
    assert_eq!(error.advice().unwrap(), "the directory contains app, c/d");
    assert_eq!(names(place.path()), ["data"]);

    run(&server, place.path(), &extract).await.unwrap();
    assert_eq!(names(place.path()), ["data", "new"]);
    assert_eq!(names(&new), ["app.sqlite", "c%2Fd.sqlite"]);
    assert_eq!(fs::read(new.join("c%2Fd.sqlite")).unwrap(), content("c/d"));
    run(&server, place.path(), &extract).await.unwrap_err();
    assert!(server.log().is_empty());
}

/// Extraction writes exactly the selected databases, each to a file of its own, whatever their names.
#[tokio::test]
async fn extracted_databases_never_share_a_file() {
    let place = directory(&["2", "1", "App", "app", "nul"]);
    let server = server().await;
    let all = [
        ("1", "1.sqlite"),
        ("2", "2.sqlite"),
        ("App", "App.sqlite"),
        ("app", "2+app.sqlite"),
        ("nul", "2+nul.sqlite"),
    ];
    let one = [("app", "app.sqlite")];
    for (new, selected) in [("all", &all[..]), ("one", &one[..])] {
        let new = place.path().join(new);
        let mut options = vec!["--extract", new.to_str().unwrap()];
        options.extend(selected.iter().flat_map(|(name, _)| ["--database", *name]));
        run(&server, place.path(), &options).await.unwrap();
        assert_eq!(fs::read_dir(&new).unwrap().count(), selected.len());
        for (name, file) in selected {
            assert_eq!(fs::read(new.join(file)).unwrap(), content(name), "{file}");
        }
    }
}

/// A wrong or corrupt directory is rejected with a helpful message.
#[tokio::test]
async fn wrong_directories_are_refused() {
    let place = directory(&["app"]);
    let server = server().await;
    run(&server, place.path(), &["--list"]).await.unwrap();

    fs::create_dir(place.path().join("data/global")).unwrap();
    let open = place.path().join("data/open-1");
    let moved = place.path().join("data/global/1-2");
    fs::rename(&open, &moved).unwrap();
    let error = run(&server, place.path(), &[]).await.unwrap_err();
    assert!(error.advice().unwrap().ends_with("data/global"), "{error}");

    let mut bytes = fs::read(&moved).unwrap();
    bytes[99] ^= 1;
    fs::write(place.path().join("data/1-2"), bytes).unwrap();
    let error = run(&server, place.path(), &[]).await.unwrap_err();
    let message = error.to_string();
    assert!(
        message.contains("data/1-2, byte 8: expected the checksum"),
        "{message}"
    );
    assert!(server.log().is_empty());
}
