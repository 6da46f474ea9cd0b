//! Key sources, and what a keyring does with wrong keys and damaged files.

use ferrolite_encryption::{Error, KEYRING_FILE, Keyring};

use super::*;

/// The key of 32 bytes 0xab.
const HEX: &str = "abababababababababababababababababababababababababababababababab";
const BASE64: &str = "q6urq6urq6urq6urq6urq6urq6urq6urq6urq6urq6s=";

fn encrypted() -> (FaultBackend, Keyring) {
    let disk = plain_directory();
    let keyring = Keyring::encrypt(&disk, &keys(0xab), Cipher::fastest(), &stored_files(&disk));
    (disk, keyring.unwrap())
}

fn load(text: &[u8]) -> Result<Keys, Error> {
    let root = tempfile::tempdir().unwrap();
    std::fs::write(root.path().join("key"), text).unwrap();
    KeySource::file(root.path().join("key")).load()
}

#[test]
fn every_spelling_is_the_same_key() {
    let (disk, _) = encrypted();
    let utf16 = format!("\u{feff}{HEX}\r\n")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let texts = [
        HEX.to_owned(),
        format!("{HEX} # January\n"),
        format!("{}\n{}\n", &HEX[..60], &HEX[60..]),
        format!("{}\n", HEX.to_uppercase()),
        format!("\u{feff} {BASE64}\r\n\r\n"),
        format!("# new\n{}\n# old\n{HEX}\n", "1".repeat(64)),
    ];
    for text in texts.map(String::into_bytes).into_iter().chain([
        vec![0xab; 32],
        utf16,
        [[0xcd; 32], [0xab; 32]].concat(),
        [&[b'1'; 64][..], b"\n", &[0xab; 32]].concat(),
    ]) {
        assert!(
            Keyring::unlock(&disk, &load(&text).unwrap())
                .unwrap()
                .is_some(),
            "{text:?}"
        );
    }
}

#[test]
fn other_text_is_refused_and_not_repeated() {
    let texts = [
        "",
        "\n# abab\n",
        &HEX[..32],
        &HEX[..62],
        &HEX[..60],
        &format!("{}0", &HEX[..42]),
        &format!("{HEX}ab"),
        &format!("{HEX}\nabab"),
        &HEX.repeat(1000),
    ];
    for text in texts {
        let error = load(text.as_bytes()).unwrap_err().to_string();
        assert!(
            error.contains("openssl rand") && !error.contains("abab"),
            "{error}"
        );
    }
    let error = KeySource::file(HEX).load().unwrap_err().to_string();
    assert!(!error.contains("abab"), "{error}");
}

#[cfg(unix)]
#[test]
fn a_command_must_succeed() {
    let (disk, _) = encrypted();
    let keys = KeySource::command(format!("echo {HEX} | cat"))
        .load()
        .unwrap();
    assert!(Keyring::unlock(&disk, &keys).unwrap().is_some());
    for (command, reason) in [
        (format!("echo {HEX}; exit 3"), "exit status: 3"),
        ("true".to_owned(), "empty"),
        ("yes 2>/dev/null".to_owned(), "too long"),
    ] {
        let source = KeySource::command(command);
        let shown = format!("{source:?} {}", source.load().unwrap_err());
        assert!(shown.contains(reason) && !shown.contains("abab"), "{shown}");
    }
}

#[test]
fn a_wrong_key_and_a_damaged_keyring_differ_and_change_nothing() {
    let (disk, _) = encrypted();
    let attempt = |key| {
        let before = disk.changes();
        let error = Keyring::encrypt(&disk, &keys(key), Cipher::fastest(), &stored_files(&disk))
            .unwrap_err();
        assert_eq!(disk.changes(), before);
        error
    };
    assert!(matches!(attempt(1), Error::WrongKey));
    write(&disk, KEYRING_FILE, 0, &[1; 16384]);
    assert!(matches!(attempt(0xab), Error::Keyring(error) if error.is_damaged()));
    disk.remove(KEYRING_FILE).unwrap();
    assert!(matches!(attempt(0xab), Error::NoKeyring));
}

#[test]
fn a_new_data_key_does_not_make_a_corrupt_page_authentic() {
    let (disk, old) = encrypted();
    disk.flip_bit("pages", (HEADER + 100) as u64 * 8);
    let stale = read(&disk, "records");
    let new = old
        .clone()
        .replace_data_key(&disk, Cipher::fastest(), &stored_files(&disk))
        .unwrap();
    assert_ne!(new.data_key_id(), old.data_key_id());
    let directory = new
        .file_layer()
        .unwrap()
        .directory(Arc::new(disk.clone()), PAGES);
    let (file, mut page) = (directory.open("pages", false).unwrap(), [0; 1024]);
    assert!(file.read_at(0, &mut page).is_err());
    assert_eq!(file.read_at(1024, &mut page).unwrap(), 1024);
    assert_eq!(page, pattern(2048)[1024..]);
    write(&disk, "records", 0, &stale);
    let error = directory.open("records", false).unwrap().len().unwrap_err();
    assert!(error.to_string().contains("data key"), "{error}");
}

#[test]
fn a_file_that_has_lost_its_header_is_decrypted() {
    let (disk, keyring) = encrypted();
    write(&disk, "pages", 0, &[0; HEADER]);
    keyring.decrypt(&disk, &stored_files(&disk)).unwrap();
    assert_whole(&disk);
}

#[test]
fn base64_may_be_url_safe_and_unpadded() {
    let disk = FaultBackend::new();
    let padded = "+/Ab".repeat(10) + "AbA=";
    Keyring::encrypt(
        &disk,
        &load(padded.as_bytes()).unwrap(),
        Cipher::fastest(),
        &[],
    )
    .unwrap();
    for text in [padded.replace("+/", "-_"), padded] {
        for text in [&text, text.trim_end_matches('=')] {
            Keyring::unlock(&disk, &load(text.as_bytes()).unwrap())
                .unwrap()
                .unwrap();
        }
    }
}

#[test]
fn a_weak_raw_key_only_opens_what_it_already_encrypts() {
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let utf8 = "парольпарольпар!\n".as_bytes().to_vec();
    for raw in [
        vec![0; 32],
        utf16("\u{feff}correct horse\r\n"),
        utf16("\u{feff}парольпароль!\r\n"),
        utf8,
    ] {
        let disk = plain_directory();
        let encrypt = |keys: Result<Keys, Error>| {
            Keyring::encrypt(
                &disk,
                &keys.unwrap(),
                Cipher::fastest(),
                &stored_files(&disk),
            )
        };
        assert!(
            matches!(encrypt(load(&raw)), Err(Error::WeakKey)),
            "{raw:?}"
        );
        assert_whole(&disk);
        encrypt(KeySource::bytes(raw[..].try_into().unwrap()).load()).unwrap();
        assert_eq!(encrypt(load(&raw)).unwrap().key_version(), 1);
        let rotated = load(&[HEX.as_bytes(), b"\n", &raw].concat());
        assert_eq!(encrypt(rotated).unwrap().key_version(), 2);
    }
}

#[test]
fn a_rotation_needs_the_present_key() {
    let (disk, mut keyring) = encrypted();
    assert!(matches!(
        keyring.rotate(&disk, &keys(1)),
        Err(Error::WrongKey)
    ));
    Keyring::unlock(&disk, &keys(0xab)).unwrap().unwrap();
}

#[test]
fn a_file_with_another_data_key_prevents_a_conversion() {
    let (disk, keyring) = encrypted();
    write(&disk, "pages", 0, &read(&encrypted().0, "pages"));
    let (before, files) = (disk.changes(), stored_files(&disk));
    let replaced = keyring
        .clone()
        .replace_data_key(&disk, Cipher::fastest(), &files);
    for result in [replaced.map(drop), keyring.decrypt(&disk, &files)] {
        assert!(matches!(result, Err(Error::ForeignKeyring(name)) if name == "pages"));
    }
    assert_eq!(disk.changes(), before);
}
