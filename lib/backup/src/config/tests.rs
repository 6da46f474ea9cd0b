//! Tests of configuration parsing and its error messages.
#![allow(clippy::unwrap_used, clippy::panic)]

use super::*;

const KEYS: [(&str, &str); 2] = [
    ("AWS_ACCESS_KEY_ID", "ID"),
    ("AWS_SECRET_ACCESS_KEY", "hushhush"),
];

fn read(text: &str) -> Result<Config, Error> {
    Config::read_with(text, &Environment::of(&KEYS))
}

fn store(config: &Config) -> &Store {
    match &config.place {
        Location::Store(store) => store,
        Location::Folder(path) => panic!("{path:?}"),
    }
}

fn keys_of(store: &Store) -> environment::Keys {
    match &*store.credentials {
        Credentials::Aws(AwsIdentity::Keys(source)) => source.keys().unwrap(),
        other => panic!("{other:?}"),
    }
}

fn json(text: &str) -> Result<Config, Error> {
    let variables = [&KEYS[..], &[("BUCKET", "b-1"), ("SECRET", "to\"ps")]].concat();
    json::read(text, &Environment::of(&variables))
}

#[test]
fn addresses() {
    let config = read("s3://my.bucket/some/path/").unwrap();
    let amazon = store(&config);
    assert_eq!(
        (amazon.bucket.as_str(), amazon.path.as_str()),
        ("my.bucket", "some/path")
    );
    assert_eq!(
        (amazon.region.as_str(), &amazon.endpoint),
        ("us-east-1", &None)
    );
    assert_eq!(config.delay, Duration::from_secs(10));
    assert!(config.compress && config.keep.is_none());
    assert!(!format!("{config:?}{}", config.place).contains("hush"));

    let text = "s3://b?endpoint=http%3A%2F%2F127.0.0.1:9000&region=eu-1&ca=/etc/ca%20x.pem";
    let config = read(text).unwrap();
    let own = store(&config);
    assert_eq!(own.endpoint.as_deref(), Some("http://127.0.0.1:9000"));
    assert_eq!((own.in_path, own.region.as_str()), (Some(true), "eu-1"));
    assert_eq!(own.trusted.as_deref(), Some(Path::new("/etc/ca x.pem")));
    assert_eq!(config.place.to_string(), "s3://b at http://127.0.0.1:9000");

    let google = read("gs://b/p").unwrap();
    assert_eq!(store(&google).endpoint.as_deref(), Some(draft::GOOGLE));
    for (text, path) in [("file:///a%20b/c", "/a b/c"), ("/a b", "/a b"), ("c", "c")] {
        let folder = Location::Folder(path.into());
        assert_eq!(read(text).unwrap().place, folder, "{text}");
    }
}

/// Every error names the invalid setting.
#[test]
fn wrong_addresses() {
    for (text, said) in [
        ("", "backup: the location is empty"),
        ("s3://", "bucket: expected a name"),
        ("s3://a b/", "bucket: expected a name"),
        ("s3://ID:hush@b/", "bucket: must not contain credentials"),
        (
            "s3://b?endpoint=https://ID:hush@s3.example.com",
            "endpoint: must not contain credentials",
        ),
        ("s3://b?regoin=x", "regoin: unknown setting"),
        (
            "s3://b?path_style=maybe",
            "path_style: expected true or false",
        ),
        ("s3://b?endpoint=%zz", "endpoint: invalid percent-encoding"),
        (
            "s3://b?credentials=auto",
            "credentials: expected keys, instance",
        ),
        ("s3://b?role_arn=x", "role_arn: not used by the selected"),
        (
            "s3://b?credentials=web_identity",
            "role_arn: required, unless",
        ),
        (
            "s3://b?credentials=container",
            "credentials_endpoint: required",
        ),
        (
            "gs://b?credentials=container",
            "credentials: expected keys or",
        ),
        ("s3://b?proxy=socks5://p", "proxy: expected http://"),
        ("s3://b?proxy=http://me:hush@p", "proxy: must not contain"),
        ("az://c", "account: required, unless AZURE_STORAGE_ACCOUNT"),
        ("az://c?account=a/b", "account: expected letters"),
        ("az://c?account=a&sig=hush", "sig: unknown setting"),
        (
            "az://c?account=a&endpoint=https://a.test?sig=hush",
            "endpoint: must not contain",
        ),
        ("file://host/x", "file://: must be followed by"),
        ("ftp://x", "ftp://: unknown scheme"),
        ("/nowhere/settings.json", "/nowhere/settings.json: "),
    ] {
        let complaint = read(text).unwrap_err().to_string();
        assert!(complaint.starts_with(said), "{text}: {complaint}");
        assert!(!complaint.contains("hush"), "{complaint}");
    }
    let nobody = Config::read_with("s3://b", &Environment::of(&[])).unwrap_err();
    assert!(
        nobody
            .to_string()
            .starts_with("access_key_id: no keys found"),
        "{nobody}"
    );
}

/// The settings from rqlite's documentation are accepted.
#[test]
fn settings_of_rqlite() {
    let config = json(
        r#"{"version": 1, "type": "s3", "interval": "5m", "vacuum": false, "timestamp": true, "no_compress": true,
            "sub": {"access_key_id": "own", "secret_access_key": "$SECRET", "endpoint": "s3.example.com", "region": "us-west-2",
                    "bucket": "${BUCKET}", "path": "backups/db.sqlite3.gz", "force_path_style": true}}"#,
    )
    .unwrap();
    let own = store(&config);
    assert_eq!(
        (own.bucket.as_str(), own.path.as_str()),
        ("b-1", "backups/db.sqlite3.gz")
    );
    assert_eq!(own.endpoint.as_deref(), Some("https://s3.example.com"));
    assert_eq!(
        (own.region.as_str(), own.in_path),
        ("us-west-2", Some(true))
    );
    let keys = keys_of(own);
    assert_eq!((keys.id.as_str(), keys.secret.as_str()), ("own", "to\"ps"));
    assert_eq!(
        (config.delay, config.compress),
        (Duration::from_secs(300), false)
    );

    let file = r#"{"version": 1, "type": "file", "interval": 30000000000, "keep": "30d", "key_file": "/k", "sub": {"dir": "/backups", "name": "x.sqlite3"}}"#;
    let config = json(file).unwrap();
    assert_eq!(config.place, Location::Folder("/backups/x.sqlite3".into()));
    assert_eq!(config.delay, Duration::from_secs(30));
    assert_eq!(config.keep, Some(Duration::from_secs(30 * 86_400)));
    assert_eq!(config.key_file.as_deref(), Some(Path::new("/k")));

    let google =
        r#"{"version": 1, "type": "gcs", "sub": {"project_id": "p", "bucket": "b", "name": "n"}}"#;
    let config = json(google).unwrap();
    assert_eq!(
        (store(&config).path.as_str(), store(&config).in_path),
        ("n", Some(true))
    );
    assert_eq!(keys_of(store(&config)).id, "ID");
    let account = r#"{"type": "gcs", "sub": {"bucket": "b", "credentials_path": "/x"}}"#;
    let config = json(account).unwrap();
    let account = GoogleIdentity::ServiceAccount("/x".into());
    assert_eq!(*store(&config).credentials, Credentials::Google(account));
}

#[test]
fn wrong_settings() {
    for (text, said) in [
        ("{", "the settings: invalid JSON: "),
        ("[]", "the settings: expected an object"),
        ("{}", "type: required"),
        (r#"{"version": 2}"#, "version: unknown version 2"),
        (
            r#"{"type": "ftp", "sub": {}}"#,
            "type: unknown type \"ftp\"",
        ),
        (r#"{"type": "s3"}"#, "sub: expected an object"),
        (
            r#"{"type": "s3", "sub": {"bucket": "$NONE"}}"#,
            "sub.bucket: required",
        ),
        (
            r#"{"type": "s3", "sub": {"bucket": 5}}"#,
            "sub.bucket: expected a string",
        ),
        (
            r#"{"type": "s3", "sub": {"bucket": "b", "access_key_id": "x"}}"#,
            "sub.secret_access_key: required",
        ),
        (
            r#"{"type": "s3", "sub": {"bucket": "b", "buckte": ""}}"#,
            "sub.buckte: unknown setting",
        ),
        (
            r#"{"type": "file", "sub": {"dir": "x"}}"#,
            "sub.dir: must be an absolute path",
        ),
        (
            r#"{"type": "file", "sub": {"dir": "/x"}, "keep": "30"}"#,
            "keep: \"30\" is not a duration",
        ),
        (
            r#"{"type": "file", "sub": {"dir": "/x"}, "interval": 0}"#,
            "interval: expected more",
        ),
        (
            r#"{"type": "file", "sub": {"dir": "/x"}, "vacuum": 1}"#,
            "vacuum: expected true",
        ),
        (
            r#"{"type": "file", "sub": {"dir": "/x"}, "keyfile": "k"}"#,
            "keyfile: unknown setting",
        ),
    ] {
        let complaint = json(text).unwrap_err().to_string();
        assert!(complaint.starts_with(said), "{text}: {complaint}");
    }
}

#[test]
fn byte_order_marks() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("backup.json");
    let text = "\u{feff}{\"type\": \"file\",\r\n\"sub\": {\"dir\": \"/é\"}}\r\n";
    let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
    for bytes in [
        text.into(),
        utf16(u16::to_le_bytes),
        utf16(u16::to_be_bytes),
    ] {
        std::fs::write(&path, bytes).unwrap();
        let config = read(path.to_str().unwrap()).unwrap();
        assert_eq!(config.place, Location::Folder("/é".into()));
    }
    std::fs::write(&path, b"{\"\xe9\"}").unwrap();
    let error = read(path.to_str().unwrap()).unwrap_err().to_string();
    assert!(error.ends_with("save the file as UTF-8"), "{error}");
}

#[test]
fn azure_settings() {
    let text = r#"{"type": "azure", "sub": {"account": "shop", "container": "c", "path": "p", "sas_token": "sig=hush", "proxy": "me:hush@proxy.test"}}"#;
    let config = json(text).unwrap();
    let place = "az://c/p at https://shop.blob.core.windows.net";
    assert_eq!(config.place.to_string(), place);
    assert!(!format!("{config:?}").contains("hush"));
    let both = text.replace(r#""path": "p""#, r#""credentials": "instance""#);
    let error = json(&both).unwrap_err().to_string();
    assert!(error.starts_with("sub.sas_token: not used"), "{error}");
}

#[test]
fn durations() {
    for (text, seconds) in [
        ("10s", 10.0),
        ("1h30m", 5400.0),
        ("1.5s", 1.5),
        ("30d", 2_592_000.0),
        ("+1w.5s", 604_800.5),
        ("250ms", 0.25),
    ] {
        assert_eq!(
            duration(text),
            Ok(Duration::from_secs_f64(seconds)),
            "{text}"
        );
    }
    for text in [
        "",
        "0",
        "0s",
        "10",
        "s",
        "-5s",
        "5 s",
        "1y",
        ".s",
        "1.2.3s",
        "99999999999s",
        "9999999999w",
    ] {
        assert!(duration(text).is_err(), "{text}");
    }
}

/// A trailing line break is not part of the secret.
#[test]
fn secrets() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("key");
    let mut config = Config::new(Location::Folder("x".into()));
    config.key_file = Some(path.clone());
    let complaint = config.codec(Cluster(1)).unwrap_err().to_string();
    assert!(complaint.contains("key: "), "{complaint}");
    std::fs::write(&path, "short\n").unwrap();
    let complaint = config.codec(Cluster(1)).unwrap_err().to_string();
    assert!(complaint.contains("8 characters"), "{complaint}");
    // An object that an earlier release encrypted with this passphrase must stay readable.
    let object = include_bytes!("../../testdata/part-1-encrypted");
    let cluster = Cluster(0xfe);
    std::fs::write(&path, "correct horse\r\n").unwrap();
    let codec = config.codec(cluster).unwrap();
    assert!(!format!("{codec:?}").contains("horse"));
    let snapshot = crate::Snapshot {
        cluster,
        index: 9,
        base: 0,
        attempt: 1,
    };
    let part = crate::Part {
        snapshot,
        number: 3,
    };
    assert_eq!(codec.read_part(&part, object).unwrap(), "pages");
}

#[test]
fn hand_written_settings() {
    let directory = tempfile::tempdir().unwrap();
    let (path, home) = (directory.path().join("b.json"), directory.path());
    let environment = Environment::of(&[("HOME", home.to_str().unwrap())]);
    let read = |sub: &str| {
        let text = format!(
            "// nightly\n{{\"type\": \"file\", \"key_file\": \"~/key\",\n\"sub\": {{{sub}}},\n}}"
        );
        std::fs::write(&path, text).unwrap();
        Config::read_with(path.to_str().unwrap(), &environment)
    };
    let config = read(r#""dir": "~/backup""#).unwrap();
    assert_eq!(config.place, Location::Folder(home.join("backup")));
    assert_eq!(config.key_file, Some(home.join("key")));
    for sub in [
        r#""dir": "C:\temp""#,
        r#""dir": "C:\data""#,
        r#""dir": "$DISK/no-such-backup""#,
        r#""dir": "~", "nmae": "x""#,
        r#""dir" "~""#,
        "“dir”: “~”",
    ] {
        let error = read(sub).unwrap_err().to_string();
        assert!(
            error.contains("b.json") && error.contains("line 3"),
            "{error}"
        );
    }
}

/// A byte order mark is not part of the secret, but the objects of releases that included it stay readable.
#[test]
fn a_key_file_with_a_byte_order_mark() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let (secret, cluster) = ("\u{feff}correct horse", Cluster(0xfe));
    std::fs::write(&file, secret).unwrap();
    let codec = encrypting_codec(file.path(), cluster).unwrap();
    let snapshot = crate::Snapshot {
        cluster,
        index: 9,
        base: 0,
        attempt: 1,
    };
    let released = Codec::new(Some(Key::new(secret.as_bytes(), cluster).unwrap()));
    let with_mark = released.part(&snapshot, 3, b"pages").unwrap().bytes;
    let without_mark = include_bytes!("../../testdata/part-1-encrypted");
    for object in [&with_mark[..], without_mark] {
        let part = crate::Part {
            snapshot,
            number: 3,
        };
        assert_eq!(codec.read_part(&part, object).unwrap(), "pages");
    }
}
