//! A web service for notes. Each of its processes embeds a node, so three of them survive the loss of one.
//!
//! ```sh
//! peers=127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003
//! for id in 1 2 3; do cargo run -p notes -- $id $peers data-$id 127.0.0.1:800$id & done
//! curl 127.0.0.1:8001/notes -d 'buy milk'
//! curl 127.0.0.1:8002/notes
//! ```
//!
//! The queries are checked against the offline data in `.sqlx`, so the build needs no database.

use std::error::Error;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use ferrolite_node::Node;
use serde::Serialize;
use sqlx::FerrolitePool;
use sqlx::ferrolite::{ErrorExt, FerroliteConnectOptions};
use sqlx::migrate::MigrateError;
use tokio::net::TcpListener;

#[derive(Serialize)]
struct Note {
    id: i64,
    text: String,
    created: String,
}

type Response<T> = Result<Json<T>, (StatusCode, String)>;

async fn list(State(pool): State<FerrolitePool>) -> Response<Vec<Note>> {
    let notes = sqlx::query_as!(Note, "SELECT * FROM note ORDER BY id DESC LIMIT 100");
    notes.fetch_all(&pool).await.map(Json).map_err(failure)
}

async fn add(State(pool): State<FerrolitePool>, text: String) -> Response<Note> {
    let note = sqlx::query_as!(Note, "INSERT INTO note (text) VALUES (?) RETURNING *", text);
    note.fetch_one(&pool).await.map(Json).map_err(failure)
}

/// Only a request that certainly had no effect invites the client to repeat it.
fn failure(error: sqlx::Error) -> (StatusCode, String) {
    match error.is_retryable() {
        true => (StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        false => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
    }
}

/// A failover can interrupt a migration. Each is applied once, so it is safe to try again even if the outcome is unknown.
async fn migrate(pool: &FerrolitePool) -> Result<(), MigrateError> {
    loop {
        match sqlx::migrate!().run(pool).await {
            Err(MigrateError::Execute(error) | MigrateError::ExecuteMigration(error, _))
                if error.is_retryable() || error.is_outcome_unknown() =>
            {
                eprintln!("migrating again: {error}");
            }
            result => return result,
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [id, peers, directory, listen] = arguments.as_slice() else {
        return Err("usage: notes ID PEER,PEER,… DIRECTORY LISTEN".into());
    };
    let (id, peers): (u64, Vec<&str>) = (id.parse()?, peers.split(',').collect());
    let own = (1..).zip(&peers).find(|(number, _)| *number == id);
    let (_, address) = own.ok_or("ID must be this process's position among the peers, from 1")?;
    let node = Node::builder(id, *address, directory).peers(peers.iter().copied());
    let node = node.start().await?;
    node.watch().wait_for(|it| it.leader.is_some()).await?;

    let options = FerroliteConnectOptions::from_client(node.client("notes"));
    let pool = FerrolitePool::connect_with(options).await?;
    migrate(&pool).await?;

    let routes = Router::new().route("/notes", get(list).post(add));
    axum::serve(TcpListener::bind(listen).await?, routes.with_state(pool))
        .with_graceful_shutdown(async { drop(tokio::signal::ctrl_c().await) })
        .await?;
    Ok(node.shutdown().await?)
}
