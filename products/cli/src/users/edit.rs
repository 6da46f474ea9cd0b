//! The commands that change users.

use std::path::Path;
use std::time::Duration;

use ferrolite_client::Client;
use ferrolite_client::users::{Key, Level, NewUser, UserError, rqlite};

use super::{UserCommand, password_prompt, permissions};
use crate::error::{Error, Result};
use crate::shell::runner::counted;

const DAY: Duration = Duration::from_secs(24 * 3600);

/// The result of a command.
#[derive(Default)]
pub(super) struct Summary {
    pub(super) done: String,
    /// A new token, which is shown only once.
    pub(super) token: Option<String>,
    pub(super) notes: Vec<String>,
}

/// Runs a command other than `list`.
pub(super) async fn apply(client: &Client, command: UserCommand) -> Result<Summary> {
    let users = client.users();
    let mut summary = Summary::default();
    summary.done = match command {
        UserCommand::Add {
            name,
            admin,
            read,
            write,
            no_password,
            token,
            ..
        } => {
            summary.notes =
                permissions::missing_databases(client, &[&read[..], &write].concat()).await?;
            let mut user = NewUser::new(&name);
            if !no_password && !token {
                user = user.password(password_prompt::ask(name.clone()).await?);
            }
            for (level, databases) in [(Level::Read, read), (Level::Write, write)] {
                for database in databases {
                    user = user.grant(level, database);
                }
            }
            let user = if admin { user.admin() } else { user };
            match token {
                true => {
                    summary.token = Some(
                        users
                            .add_with_token(user)
                            .await
                            .map_err(failed)?
                            .as_str()
                            .to_owned(),
                    )
                }
                false => users.add(user).await.map_err(failed)?,
            }
            format!("user {name} added")
        }
        UserCommand::Passwd { name, .. } => {
            let password = password_prompt::ask(name.clone()).await?;
            users.set_password(&name, &password).await.map_err(failed)?;
            format!("password changed for {name}")
        }
        UserCommand::Grant {
            name,
            level,
            database,
            ..
        } => {
            return permissions::grant(client, &name, level.into(), &database).await;
        }
        UserCommand::Revoke(args) => return permissions::revoke(client, &args).await,
        UserCommand::Remove { name, yes, .. } => {
            let removed = match yes {
                true => users.remove_even_if_last(&name).await,
                false => users.remove(&name).await,
            };
            removed.map_err(failed)?;
            format!("user {name} removed")
        }
        UserCommand::Token {
            name,
            label,
            revoke: true,
            ..
        } => {
            let revoked = users.revoke_tokens(&name, &label).await.map_err(failed)?;
            format!("{revoked} tokens of {name} revoked")
        }
        UserCommand::Token {
            name,
            label,
            days,
            certificate: Some(directory),
            ..
        } => {
            let cannot_write = || Error::file("cannot write to", &directory);
            crate::private::create_dir_all(&directory).map_err(cannot_write())?;
            let issued = users.create_certificate(&name, &label, days.map(|days| DAY * days));
            let issued = issued.await.map_err(failed)?;
            for (file, text) in [
                ("key.pem", issued.key),
                // The `dqlite` shell takes its CA from this file.
                ("cert.pem", issued.certificate + &issued.authority),
                ("ca.pem", issued.authority),
            ] {
                let file = crate::private::file()
                    .write(true)
                    .create(true)
                    .truncate(true)
                    .open(directory.join(file));
                file.and_then(|mut it| std::io::Write::write_all(&mut it, text.as_bytes()))
                    .map_err(cannot_write())?;
            }
            format!("certificate created for {name} in {}", directory.display())
        }
        UserCommand::Token {
            name, label, days, ..
        } => {
            let token = users.create_token(&name, &label, days.map(|days| DAY * days));
            summary.token = Some(token.await.map_err(failed)?.as_str().to_owned());
            format!("token created for {name}")
        }
        UserCommand::Key {
            name,
            file: Some(file),
            ..
        } => {
            let text = ferrolite_text::read(&file).map_err(Error::file("cannot read", &file))?;
            let key = Key::read(&text).map_err(|error| unusable(&file, &error))?;
            users.add_key(&name, &key).await.map_err(failed)?;
            format!("tokens signed with {name} are accepted")
        }
        UserCommand::Key { name, .. } => {
            users.remove_key(&name).await.map_err(failed)?;
            format!("key {name} removed")
        }
        UserCommand::Import { file, .. } => {
            let text =
                ferrolite_text::read_lossy(&file).map_err(Error::file("cannot read", &file))?;
            let json = ferrolite_text::json::standardize(&text)
                .map_err(|error| unusable(&file, &error))?;
            let imported = rqlite::read(&json).map_err(|error| unusable(&file, &error))?;
            users.import(&imported).await.map_err(failed)?;
            for user in &imported {
                let notes = user.notes.iter();
                (summary.notes).extend(notes.map(|note| format!("{}: {note}", user.name)));
            }
            format!("{} imported", counted(imported.len() as u64, "user"))
        }
        UserCommand::List { .. } => String::new(),
    };
    Ok(summary)
}

/// Converts a client error, and adds the command that remedies it.
pub(super) fn failed(error: ferrolite_client::Error) -> Error {
    let ferrolite_client::Error::Users(rejected) = error else {
        return Error::client("cannot change the users")(error);
    };
    let advice = match &rejected {
        UserError::NotFound(_) => Some("list the users with: ferrolite user list".to_owned()),
        UserError::Exists(name) => Some(format!(
            "to change the password: ferrolite user passwd {name}; to change permissions: ferrolite user \
             grant {name} LEVEL DATABASE"
        )),
        UserError::NoAdministrator => {
            Some("add an administrator first, with: ferrolite user add NAME --admin".to_owned())
        }
        UserError::LastUser(_) => Some("pass --yes to confirm".to_owned()),
        _ => None,
    };
    let message = rejected.to_string();
    Error::Input { message, advice }
}

fn unusable(file: &Path, error: &dyn std::fmt::Display) -> Error {
    Error::input(format!("cannot use {}: {error}", file.display()))
}
