//! Credentials for Azure Blob Storage: account keys, shared access signatures, managed identity and workload identity.

use std::sync::Arc;

use object_store::StaticCredentialProvider;
use object_store::azure::{
    AzureAccessKey, AzureCredential, AzureCredentialProvider, MicrosoftAzureBuilder, split_sas,
};

use super::super::clients::retry;
use super::{Checked, Service, address, build_failed, connect, is_header_value};
use crate::Error;
use crate::config::{AzureIdentity, Store};

pub(super) fn provider(
    store: &Store,
    identity: &AzureIdentity,
) -> Result<AzureCredentialProvider, Error> {
    let fixed = |credential| Arc::new(StaticCredentialProvider::new(credential));
    // An explicit credential type disables the library's own selection.
    let builder = MicrosoftAzureBuilder::new();
    let (builder, transport, token_file) = match identity {
        AzureIdentity::AccountKey(key) => {
            let key = AzureAccessKey::try_new(key.expose().trim());
            let key = key.map_err(|_| Error::setting("account_key", "expected Base64"))?;
            return Ok(fixed(AzureCredential::AccessKey(key)));
        }
        AzureIdentity::Sas(token) => {
            let why = "expected parameters such as sv=…&sig=…";
            let pairs = split_sas(token.expose()).map_err(|_| Error::setting("sas_token", why))?;
            return Ok(fixed(AzureCredential::SASToken(pairs)));
        }
        AzureIdentity::Managed { endpoint, client } => {
            let (url, transport) = connect(store, endpoint, Service::Metadata)?;
            let mut builder = builder
                .with_credential_type("managed_identity")
                .with_msi_endpoint(url);
            if let Some(client) = client {
                builder = builder.with_client_id(client);
            }
            (builder, transport, None)
        }
        AzureIdentity::Workload {
            endpoint,
            client,
            tenant,
            token_file,
        } => {
            let (url, transport) = connect(store, endpoint, Service::Tokens)?;
            let builder = builder
                .with_credential_type("workload_identity")
                .with_authority_host(address::base(&url))
                .with_client_id(client)
                .with_tenant_id(tenant)
                .with_federated_token_file(token_file);
            (builder, transport, Some(token_file.into()))
        }
    };
    // The library exposes its providers only through a client, which sends no other request.
    let builder = builder
        .with_account("unused")
        .with_container_name("unused")
        .with_http_connector(transport.clone())
        .with_retry(retry());
    let client = builder.build().map_err(|error| build_failed(&error))?;
    Ok(Arc::new(Checked {
        inner: Arc::clone(client.credentials()),
        place: transport.place,
        token_file,
        is_valid: |credential| match credential {
            AzureCredential::BearerToken(token) => is_header_value(token),
            _ => true,
        },
    }))
}
