//! URLs of endpoints and buckets. They are validated here because `object_store` panics on invalid ones.

use hyper::Uri;
use url::{Host, Position, Url};

use crate::Error;
use crate::config::Store;

/// Parses the HTTP or HTTPS URL in the setting `field`. The error omits the URL, which may contain a password.
pub(super) fn parse(field: &str, text: &str) -> Result<Url, Error> {
    let is_valid = |url: &Url| {
        matches!(url.scheme(), "http" | "https")
            && !url.authority().contains('@')
            && url.as_str().parse::<Uri>().is_ok()
    };
    let url = Url::parse(text).ok().filter(is_valid);
    url.ok_or_else(|| Error::setting(field, "expected a URL such as https://host.example.com"))
}

/// The URL without a query or trailing slash.
pub(super) fn base(url: &Url) -> &str {
    url[..Position::AfterPath].trim_end_matches('/')
}

/// The configured endpoint, or Amazon's for the region.
pub(super) fn endpoint(store: &Store, region: &str) -> Result<Url, Error> {
    if let Some(endpoint) = &store.endpoint {
        return parse("endpoint", endpoint);
    }
    let url = crate::config::amazon_endpoint("s3", region);
    parse("region", &url).map_err(|_| Error::setting("region", "expected a name such as us-east-1"))
}

/// `https://BUCKET.HOST` or `https://HOST/BUCKET`.
pub(super) fn s3_bucket(store: &Store, region: &str) -> Result<String, Error> {
    let endpoint = endpoint(store, region)?;
    let has_subdomains = matches!(endpoint.host(), Some(Host::Domain(name)) if name != "localhost");
    // A wildcard certificate does not cover a bucket name with a dot.
    let needs_path = !has_subdomains || store.bucket.contains('.');
    let (base, bucket) = (base(&endpoint), &store.bucket);
    let url = match store.in_path.unwrap_or(needs_path) {
        true => format!("{base}/{bucket}"),
        false => base.replacen("://", &format!("://{bucket}."), 1),
    };
    Ok(self::base(&parse("endpoint", &url)?).to_owned())
}
