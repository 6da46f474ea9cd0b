//! `ferrolite recover`: disaster recovery from one node's data, after a permanent loss of quorum or a move of all
//! nodes.

use std::io::{BufRead, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use anstream::println;
use clap::Args;
use ferrolite_node::recovery::{Member, RecordedSetting, Role, has_node_key, quoted};
use ferrolite_node::{DataDirectory, Error};

use super::encryption::KeyArgs;
use super::recorded::spaced;

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  # only node 2 of the voters 1, 2 and 3 survives; check its last log entry
  ferrolite inspect /var/lib/ferrolite
  # create a new cluster from it, start it, then start two nodes with empty directories
  ferrolite recover /var/lib/ferrolite --voters 2=10.0.0.2:9001,4=10.0.0.4:9001,5=10.0.0.5:9001
  ferrolite serve --id 2 --address 10.0.0.2:9001 --data-dir /var/lib/ferrolite
  ferrolite serve --id 4 --address 10.0.0.4:9001 --data-dir /var/lib/ferrolite --join 10.0.0.2:9001
  ferrolite serve --id 5 --address 10.0.0.5:9001 --data-dir /var/lib/ferrolite --join 10.0.0.2:9001
  # move running clients and proxies to the new cluster, with the ID that recover has printed
  ferrolite cluster successor-of 3ff5ba75c9f585ce --servers 10.0.0.2:9001

Use this command after a permanent loss of quorum, or to make an independent cluster from a copy of a data directory. \
Writes that only other nodes held are lost. The node must be stopped. If several nodes survive, recover the one with the most recent log (highest term, then highest \
index), and empty the data directories of the others before they join.

The printed commands include the TLS, backup and webhook options with which the node last ran.

With --accept-files, each database keeps its commits up to the first damage. The command lists what it drops before it asks for \
confirmation, and moves the original files to DIR/damaged-1. It needs space for a copy of the databases.

With --copies, copy the recovered directory to every voter and start each voter on its copy.")]
pub(crate) struct RecoverArgs {
    /// Data directory of the surviving node
    #[arg(value_name = "DIR", value_parser = super::path())]
    directory: PathBuf,
    /// Voters of the new cluster: this directory's node and the nodes that will join with empty directories
    #[arg(
        long,
        value_name = "ID=HOST:PORT,…",
        value_delimiter = ',',
        required = true,
        value_parser = voter
    )]
    voters: Vec<(u64, String)>,
    /// Prepare the directory so that every voter can start on a copy of it
    #[arg(long)]
    copies: bool,
    /// Keep what is intact, although files are corrupt, missing, older or from elsewhere
    #[arg(long)]
    accept_files: bool,
    #[command(flatten)]
    key: KeyArgs,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    yes: bool,
}

fn voter(text: &str) -> Result<(u64, String), String> {
    let expected = "expected ID=HOST:PORT, for example 2=10.0.0.2:9001";
    let (id, address) = text.split_once('=').ok_or(expected)?;
    let id = id
        .trim()
        .parse()
        .ok()
        .filter(|id| *id != 0)
        .ok_or(expected)?;
    let address = super::address(address.trim())?;
    ferrolite_node::check_address(&address)?;
    Ok((id, address))
}

pub(crate) fn run(args: &RecoverArgs) -> ExitCode {
    match recover(args) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => {
            eprintln!("nothing was changed");
            ExitCode::FAILURE
        }
        Err(error) if error.has_wrong_files() && !args.accept_files => super::fail(
            "recover",
            format!("{error}. To keep what is intact, add --accept-files"),
        ),
        Err(error) => super::fail("recover", error),
    }
}

/// Adds the encryption key to the `recover` command in a message of the node, which does not know these options.
pub(super) fn with_key(message: &str, key: &KeyArgs) -> String {
    let command = format!("`ferrolite recover{} ", key.option());
    message.replace("`ferrolite recover ", &command)
}

fn recover(args: &RecoverArgs) -> Result<bool, Error> {
    let directory = args.directory.display();
    let data = args.key.unlock(&args.directory)?;
    let id = match (data.owner(), &args.voters[..]) {
        // The file that names the owner may be the wrong one.
        (_, [(id, _)]) if args.accept_files && !args.copies => *id,
        (owner, _) => owner?.ok_or_else(|| {
            Error::Options(format!("{directory} is not the data directory of a node"))
        })?,
    };
    let mut others = args.voters.clone();
    others.sort_unstable();
    if others
        .windows(2)
        .any(|pair| pair.first().map(|v| v.0) == pair.last().map(|v| v.0))
    {
        return Err(Error::Options("--voters lists a node twice".to_owned()));
    }
    let kept = Kept::read(&data, &args.key);
    if args.copies {
        return leave(args, &data, id, &others, &kept);
    }
    let Some(at) = others.iter().position(|(voter, _)| *voter == id) else {
        return Err(Error::Options(format!(
            "{directory} belongs to node {id}, which is not listed in --voters"
        )));
    };
    let (_, address) = others.remove(at);
    let Some(old_cluster) = prepare(args, &data, id)? else {
        return Ok(false);
    };
    let new = data.found_anew(&address)?;
    let (index, term) = new.last;
    let extent = match args.accept_files {
        true => String::new(),
        false => format!(", with everything up to log index {index} of term {term}"),
    };
    println!(
        "node {id} is the first voter of the new cluster {:032x}{extent}",
        new.cluster
    );
    println!("Start it:");
    let (directory, options) = (quoted(&directory.to_string()), kept.options());
    let address = quoted(&address);
    println!("  ferrolite serve --id {id} --address {address} --data-dir {directory}{options}");
    if !others.is_empty() {
        println!("Then start the other nodes, each with an empty directory:");
    }
    for (other, its_address) in &others {
        println!(
            "  ferrolite serve --id {other} --address {} --data-dir DIR --join {address}{options}",
            quoted(its_address)
        );
    }
    // Joining nodes are promoted automatically only while there are fewer than three voters.
    for (other, _) in others.iter().skip(2) {
        println!(
            "  ferrolite cluster assign {other} voter --servers {address}{}",
            kept.client_options()
        );
    }
    kept.print_declaration(old_cluster, &address);
    kept.print_notes(!others.is_empty());
    Ok(true)
}

/// Asks for confirmation, and salvages the files if that is requested. Returns the ID of the old cluster, or `None` to stop.
fn prepare(args: &RecoverArgs, data: &DataDirectory, id: u64) -> Result<Option<u128>, Error> {
    let is_confirmed = || Ok::<_, Error>(args.yes || confirmed(&args.directory, id)?);
    if !args.accept_files {
        return is_confirmed()?.then(|| data.cluster()).transpose();
    }
    let salvage = data.salvage(id)?;
    println!("{salvage}");
    if !is_confirmed()? {
        return Ok(None);
    }
    let old_cluster = salvage.old_cluster;
    println!(
        "The original files are now in {}",
        salvage.install()?.display()
    );
    Ok(Some(old_cluster))
}

/// Reconfigures the directory of node `id` so that these voters can start on copies of it.
fn leave(
    args: &RecoverArgs,
    data: &DataDirectory,
    id: u64,
    voters: &[(u64, String)],
    kept: &Kept,
) -> Result<bool, Error> {
    let Some(old_cluster) = prepare(args, data, id)? else {
        return Ok(false);
    };
    let member = |(id, address): &(u64, String)| Member {
        id: *id,
        address: address.clone(),
        role: Role::Voter,
    };
    let members: Vec<Member> = voters.iter().map(member).collect();
    data.reconfigure(&members)?;
    println!(
        "{} is ready. Copy it to every voter and start each voter on its copy. The first voter bootstraps the new \
         cluster:",
        args.directory.display()
    );
    for (id, address) in voters {
        let (address, options) = (quoted(address), kept.options());
        println!("  ferrolite serve --id {id} --address {address} --data-dir DIR{options}");
    }
    if let Some((_, first)) = voters.first() {
        kept.print_declaration(old_cluster, &quoted(first));
    }
    kept.print_notes(true);
    Ok(true)
}

/// The settings that the new cluster must keep.
struct Kept {
    recorded: Vec<RecordedSetting>,
    /// The option for the encryption key, with a leading space.
    key: String,
    has_secret: bool,
}

impl Kept {
    /// An unreadable record must not prevent a recovery.
    fn read(directory: &DataDirectory, key: &KeyArgs) -> Self {
        let recorded = directory.recorded_settings().unwrap_or_else(|error| {
            eprintln!("ferrolite recover: warning: {error}");
            Vec::new()
        });
        let key = key.option();
        Self {
            recorded,
            key,
            has_secret: has_node_key(directory.path()),
        }
    }

    fn arguments(&self) -> impl Iterator<Item = &String> {
        self.recorded.iter().flat_map(|setting| &setting.arguments)
    }

    /// The options of `serve`, each with a leading space.
    fn options(&self) -> String {
        spaced(self.arguments()) + &self.key
    }

    /// The options with which a client command uses the node's certificate.
    fn client_options(&self) -> String {
        let pairs = self.arguments().zip(self.arguments().skip(1));
        let pairs = pairs
            .filter(|(name, _)| matches!(name.as_str(), "--tls-cert" | "--tls-key" | "--tls-ca"));
        spaced(pairs.flat_map(|(name, value)| [name, value]))
    }

    fn print_declaration(&self, old_cluster: u128, server: &str) {
        if old_cluster == 0 {
            return;
        }
        println!(
            "If this cluster replaces the old one, and is not a copy, let running clients and proxies move to it:"
        );
        println!(
            "  ferrolite cluster successor-of {old_cluster:032x} --servers {server}{}",
            self.client_options()
        );
    }

    fn print_notes(&self, has_other_nodes: bool) {
        let find = |name| self.recorded.iter().find(|setting| setting.name == name);
        for (name, title) in [("tls", "TLS"), ("backup", "backup")] {
            match find(name) {
                None if name == "tls" && self.has_secret => println!(
                    "The cluster keeps its secret. Give every node but the first --secret-file, and commands a client string."
                ),
                None => println!(
                    "The directory has no record of {title} options. If the cluster used any, add them to every command."
                ),
                Some(setting) if setting.arguments.is_empty() => println!(
                    "The node was embedded in an application, and had {title} settings. Give them to every node."
                ),
                Some(_) => {}
            }
        }
        if has_other_nodes && find("tls").is_some() {
            println!(
                "Each node needs a certificate for its own address: install it at these paths, or change them."
            );
        } else if has_other_nodes && !self.has_secret {
            println!(
                "If the cluster has users, a joining node needs an administrator's FERROLITE_USER and FERROLITE_PASSWORD."
            );
        }
        if find("backup").is_some() {
            println!(
                "The backup continues under the new cluster ID, so `ferrolite restore` will need --cluster. Set the object store's \
                 environment variables as before."
            );
        }
        match find("cdc-config").map(|it| it.arguments.last()) {
            Some(None) => println!(
                "The node was embedded in an application, and had a webhook. Give it to every node."
            ),
            Some(Some(value)) if value == "URL" => println!(
                "Replace URL with the webhook's, which is not recorded because it may be secret."
            ),
            _ => {}
        }
        println!("Repeat any other options that the nodes had, such as --listen.");
    }
}

fn confirmed(directory: &std::path::Path, id: u64) -> Result<bool, Error> {
    let io = super::io_error("reading the confirmation");
    if !std::io::stdin().is_terminal() {
        return Err(Error::Options(
            "confirmation is required, but standard input is not a terminal: pass --yes".to_owned(),
        ));
    }
    print!(
        "Node {id} in {} will leave its cluster and form a new one. Writes that it lacks are lost.\nAny other node of the old \
         cluster can rejoin only with an empty directory. Type \"recover\" to confirm: ",
        directory.display()
    );
    std::io::stdout().flush().map_err(io)?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer).map_err(io)?;
    Ok(answer.trim() == "recover")
}
