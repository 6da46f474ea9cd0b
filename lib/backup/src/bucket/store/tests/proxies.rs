//! Stores behind a proxy. Only the proxy can resolve `store.test`.

use std::net::SocketAddr;

use tokio::net::TcpStream;

use super::*;

/// `me:hush@` in Base64.
const LOGIN: &str = "Basic bWU6aHVzaEA=";

/// Starts a proxy that requires a login and tunnels `store.test:443` to `target`.
async fn tunnel_to(target: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(client.read_u8().await.unwrap().into());
            }
            assert!(head.starts_with("CONNECT store.test:443 HTTP/1.1\r\n"));
            let status = if head.contains(LOGIN) { 200 } else { 407 };
            let response = format!("HTTP/1.1 {status} Status\r\n\r\n");
            client.write_all(response.as_bytes()).await.unwrap();
            let mut store = TcpStream::connect(target).await.unwrap();
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut client, &mut store).await },
            );
        }
    });
    address
}

#[tokio::test]
async fn connect_tunnel() {
    let directory = tempfile::tempdir().unwrap();
    let files = certificate(directory.path(), "own");
    let location = format!(
        "s3://b?endpoint=https://store.test&ca={}",
        files.trusted.display()
    );
    let (state, endpoint) = start_with(s3, Some(Credentials::read(files).unwrap())).await;
    let proxy = tunnel_to(socket_address(&endpoint)).await;
    let open_as = |login: &str| {
        let proxy = format!("http://{login}@{proxy}");
        open(&location, &[KEYS[0], KEYS[1], ("HTTPS_PROXY", &proxy)])
    };
    round_trip(&open_as("me:hush%40")).await;
    let request = state.lock().unwrap().requests.remove(0);
    assert!(!request.headers().contains_key("proxy-authorization"));
    let error = open_as("me:hush").get("x").await.unwrap_err().to_string();
    assert!(
        error.contains("status 407") && !error.contains("hush"),
        "{error}"
    );
}

#[tokio::test]
async fn plain_proxy_and_exceptions() {
    let (proxied, proxy) = start(s3).await;
    let with_login = proxy.replace("://", "://me:hush%40@");
    let variables = [KEYS[0], KEYS[1], ("http_proxy", &with_login)];
    let location = "s3://b?endpoint=http://store.test";
    round_trip(&open(location, &variables)).await;
    assert_eq!(proxied.lock().unwrap().header("proxy-authorization"), LOGIN);
    assert_eq!(
        proxied.lock().unwrap().requests[0].uri(),
        "http://store.test/b/x"
    );
    round_trip(&open(&format!("{location}&proxy={proxy}"), &KEYS)).await;

    let (direct, endpoint) = start(s3).await;
    set_host("store.test:80", &[socket_address(&endpoint)]);
    round_trip(&open(&format!("{location}&proxy=none"), &variables)).await;
    let variables = [&variables[..], &[("NO_PROXY", "localhost,.test")]].concat();
    round_trip(&open(location, &variables)).await;
    for state in [proxied, direct] {
        assert_eq!(state.lock().unwrap().requests.len(), 4);
    }
}
