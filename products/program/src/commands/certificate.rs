//! `ferrolite certificate`: creates a private certificate authority and issues node and client certificates.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use anstream::println;
use clap::Args;
use ferrolite_tls::{Authority, Details, Issued, Purpose, shared};
use ferrolite_wal::backend::{paths, sync_directory};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const AUTHORITY_DAYS: u32 = 3650;

const CERTIFICATE: &str = "cert.pem";
const KEY: &str = "key.pem";
const AUTHORITY: &str = "ca.pem";
const AUTHORITY_KEY: &str = "ca-key.pem";

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite certificate tls --node db-1.example.com,10.0.0.1 --node db-2.example.com,10.0.0.2 --client app
  # add a node certificate from the same certificate authority (CA)
  ferrolite certificate tls --node db-3.example.com,10.0.0.3
  # renew a certificate before it expires
  ferrolite certificate tls --client app --renew
  # create one shared certificate, as go-dqlite's SimpleTLSConfig requires
  ferrolite certificate tls --shared cluster.example.com

Each node and client gets a directory with cert.pem, key.pem and ca.pem. Only this command needs the CA's private \
key, ca-key.pem. Keep it secret: it grants access to the cluster. Existing files are kept unless --renew is given.")]
pub(crate) struct CertificateArgs {
    /// Output directory
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Create a node certificate for all of these host names and IP addresses; may be repeated
    #[arg(long = "node", value_name = "HOST,…", value_parser = names)]
    nodes: Vec<Names>,
    /// Create a client certificate with this name; may be repeated
    #[arg(long = "client", value_name = "NAME", value_parser = names)]
    clients: Vec<Names>,
    /// Create one self-signed certificate for all nodes and clients, without a CA
    #[arg(long, value_name = "HOST,…", value_parser = names, conflicts_with_all = ["nodes", "clients"])]
    shared: Option<Names>,
    /// Validity of node and client certificates, in days
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=i64::from(AUTHORITY_DAYS)))]
    days: u32,
    /// Replace the existing certificates of the given nodes and clients
    #[arg(long, visible_aliases = ["replace", "force"])]
    renew: bool,
}

/// The names of one certificate holder. The first is also its directory name.
#[derive(Debug, Clone)]
struct Names(Vec<String>);

fn names(text: &str) -> std::result::Result<Names, String> {
    let names: Vec<String> = text.split(',').map(|name| name.trim().to_owned()).collect();
    if names.iter().any(String::is_empty) {
        return Err("expected a comma-separated list of names".to_owned());
    }
    Ok(Names(names))
}

pub(crate) fn run(args: &CertificateArgs) -> ExitCode {
    match make(args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => super::fail("certificate", error),
    }
}

fn make(args: &CertificateArgs) -> Result<()> {
    // A new authority would issue certificates that no node trusts.
    if args.renew && !args.directory.is_dir() {
        let directory = args.directory.display();
        return Err(format!("cannot renew: the directory {directory} does not exist").into());
    }
    let lifetime = DAY * args.days;
    if let Some(names) = &args.shared {
        return write_holder_files(args, names, || {
            let issued = shared(&names.0, lifetime)?;
            let trusted = issued.certificate.clone();
            Ok((issued, trusted))
        });
    }
    let (authority, trusted) = authority(&args.directory)?;
    let nodes = args.nodes.iter().map(|names| (names, Purpose::Node));
    let clients = args.clients.iter().map(|names| (names, Purpose::Client));
    for (names, purpose) in nodes.chain(clients) {
        write_holder_files(args, names, || {
            let issued = authority.issue(&names.0, purpose, lifetime)?;
            Ok((issued, trusted.clone()))
        })?;
    }
    Ok(())
}

/// Loads or creates the directory's authority, and returns it with its certificate.
fn authority(directory: &Path) -> Result<(Authority, String)> {
    let (certificate, key) = (directory.join(AUTHORITY), directory.join(AUTHORITY_KEY));
    if !certificate.exists() && !key.exists() {
        let (authority, issued) = Authority::new(DAY * AUTHORITY_DAYS)?;
        fs::create_dir_all(directory)?;
        write(&[
            (&key, &issued.key, 0o600, false),
            (&certificate, &issued.certificate, 0o644, false),
        ])?;
        println!(
            "{}: new certificate authority, valid for {AUTHORITY_DAYS} days",
            certificate.display()
        );
        return Ok((authority, issued.certificate));
    }
    let trusted = read(&certificate)?;
    let authority = Authority::from_pem(&trusted, &read(&key)?)
        .map_err(|error| format!("{}: {error}", certificate.display()))?;
    Ok((authority, trusted))
}

fn read(path: &Path) -> Result<String> {
    let text = ferrolite_text::read(path);
    text.map_err(|error| format!("cannot read {}: {error}", path.display()).into())
}

/// Writes the directory of one holder. `issue` returns its certificate and the certificates that it should trust.
fn write_holder_files(
    args: &CertificateArgs,
    names: &Names,
    issue: impl FnOnce() -> Result<(Issued, String)>,
) -> Result<()> {
    let first = names.0.first().map_or("", String::as_str);
    let directory = args.directory.join(first);
    let (certificate, key) = (directory.join(CERTIFICATE), directory.join(KEY));
    if !args.renew && certificate.exists() {
        let days = Details::of_pem(&read(&certificate)?)?.days_left(SystemTime::now());
        println!("{}: kept, expires in {days} days", directory.display());
        return Ok(());
    }
    // Issue first, so that an invalid name is rejected before it is used as a directory name.
    let (issued, trusted) = issue()?;
    fs::create_dir_all(&directory)?;
    write(&[
        (&directory.join(AUTHORITY), &trusted, 0o644, true),
        (&key, &issued.key, 0o600, args.renew),
        (&certificate, &issued.certificate, 0o644, args.renew),
    ])?;
    println!("{}: valid for {} days", directory.display(), args.days);
    Ok(())
}

/// Writes files, each with its path, text, mode if it is new, and whether it may exist. None is renamed into place until all are
/// complete, so that a full disk cannot separate a key from its certificate, and a node never reloads a partial file.
fn write(files: &[(&Path, &str, u32, bool)]) -> Result<()> {
    let failed = |path: &Path, error| format!("cannot write {}: {error}", path.display());
    let mut staged = Vec::new();
    for &(path, text, mode, replace) in files {
        let stage = || {
            if !replace && path.exists() {
                return Err(io::Error::other("it exists; pass --renew to replace it"));
            }
            let target = paths::resolve(path)?;
            if target.exists() && !target.is_file() {
                return Err(io::Error::other("it is not a regular file"));
            }
            let mut file =
                crate::sys::temporary_file_builder(mode).tempfile_in(paths::parent(&target))?;
            file.write_all(text.as_bytes())?;
            file.as_file().sync_all().map(|()| (file, target))
        };
        staged.push(stage().map_err(|error| failed(path, error))?);
    }
    for ((file, target), &(path, .., replace)) in staged.into_iter().zip(files) {
        let persist = || {
            paths::copy_permissions(&target, file.path())?;
            match replace {
                true => file.persist(&target)?,
                false => file.persist_noclobber(&target)?,
            };
            sync_directory(paths::parent(&target))
        };
        persist().map_err(|error| failed(path, error))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use clap::Parser;
    use ferrolite_tls::{Credentials, Files};

    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        args: CertificateArgs,
    }

    fn certificate(directory: &Path, args: &str) -> Result<()> {
        let directory = directory.to_str().unwrap();
        let words = ["certificate", directory]
            .into_iter()
            .chain(args.split(' '));
        make(&Command::try_parse_from(words)?.args)
    }

    fn credentials(directory: &Path) -> Credentials {
        let files = Files {
            certificate: directory.join(CERTIFICATE),
            key: directory.join(KEY),
            trusted: directory.join(AUTHORITY),
        };
        Credentials::read(files).unwrap()
    }

    /// The first call creates all certificates. Later calls add more, and replace only those that are renewed.
    #[test]
    fn certificates_are_added_and_renewed() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().join("tls");
        certificate(
            &directory,
            "--node a.example,10.0.0.1 --node b.example --client app",
        )
        .unwrap();
        for key in ["ca-key.pem", "a.example/key.pem", "app/key.pem"] {
            let mode = fs::metadata(directory.join(key))
                .unwrap()
                .permissions()
                .mode();
            assert_eq!(mode & 0o777, 0o600, "{key}");
        }
        assert!(
            credentials(&directory.join("a.example"))
                .details()
                .may_serve
        );
        assert!(!credentials(&directory.join("app")).details().may_serve);

        let texts = || {
            ["a.example", "b.example"]
                .map(|name| read(&directory.join(name).join(CERTIFICATE)).unwrap())
        };
        let before = texts();
        certificate(&directory, "--node a.example --node c.example").unwrap();
        assert_eq!(texts(), before);
        let authority = |name: &str| read(&directory.join(name).join(AUTHORITY)).unwrap();
        assert_eq!(authority("c.example"), authority("a.example"));
        certificate(&directory, "--node a.example --renew").unwrap();
        let [a, b] = texts();
        let [old_a, old_b] = before;
        assert!(a != old_a && b == old_b);
        credentials(&directory.join("a.example"));
    }

    /// Nothing is overwritten, or written outside the directory.
    #[test]
    fn certificates_that_are_not_made() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().join("tls");
        for args in [
            "--node ../a",
            "--client ..",
            "--node a,,b",
            "--shared 10.0.0.1",
            "--shared a --node b",
            "--node a --days 0",
        ] {
            assert!(certificate(&directory, args).is_err(), "{args}");
        }
        let entries = fs::read_dir(temporary.path()).unwrap();
        assert!(
            entries
                .map(|entry| entry.unwrap().file_name())
                .all(|name| name == "tls")
        );

        certificate(&directory, "--shared cluster.example").unwrap();
        credentials(&directory.join("cluster.example"));
        fs::remove_file(directory.join(AUTHORITY_KEY)).unwrap();
        let certificate_alone = read(&directory.join(AUTHORITY)).unwrap();
        assert!(certificate(&directory, "--node a").is_err());
        assert_eq!(read(&directory.join(AUTHORITY)).unwrap(), certificate_alone);
    }
}
