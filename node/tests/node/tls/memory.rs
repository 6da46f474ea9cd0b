//! Certificates that a program holds in memory.

use ferrolite_client::Client;
use ferrolite_node::Certificates;
use ferrolite_tls::Purpose;

use super::{Issuer, YEAR, connect, node, refused};

/// Nodes join and serve with them, and a replacement takes effect without a restart.
#[tokio::test(flavor = "multi_thread")]
async fn certificates_are_used_and_replaced() {
    let (old, new, root) = (Issuer::new(), Issuer::new(), tempfile::tempdir().unwrap());
    let names = ["127.0.0.1".to_owned()];
    let issued = old.authority.issue(&names, Purpose::Node, YEAR).unwrap();
    let pem = Certificates::from_pem(&issued.certificate, issued.key.as_bytes(), &old.certificate);
    let secure = |id| node(id, root.path()).certificates(pem.clone());
    let first = secure(1).bootstrap().start().await.unwrap();
    let address = first.address();
    let second = secure(2).join([address]).start().await.unwrap();
    let client = |issuer: &Issuer| Client::builder().certificates(issuer.client());
    connect(client(&old), address).await.unwrap();
    refused(client(&new), address).await;

    let issued = new.authority.issue(&names, Purpose::Node, YEAR).unwrap();
    pem.replace(&issued.certificate, issued.key.as_bytes(), &new.certificate)
        .unwrap();
    first.reload_certificates();
    second.reload_certificates();
    connect(client(&new), address).await.unwrap();
    refused(client(&old), address).await;
    second.stop().await;
    first.stop().await;
}
