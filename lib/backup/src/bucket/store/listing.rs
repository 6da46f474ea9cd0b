//! One page of a listing.
//!
//! The transport parses the pages of S3 and Google Cloud Storage here. The parser of `object_store` would report an incomplete backup
//! as complete: it reads any HTML page as an empty bucket, and ignores `IsTruncated`. It also fails a whole page on one key with an
//! empty segment.

use object_store::list::PaginatedListResult;
use roxmltree::{Document, Node, ParsingOptions};

use crate::bucket::Object;

const MAX_XML_NODES: u32 = 1 << 20;

/// A request extension that makes the transport return a [`Listing`] as a response extension.
#[derive(Debug, Clone, Copy)]
pub(super) struct XmlListing;

#[derive(Debug, Clone)]
pub(super) struct Listing {
    /// Named by their complete keys.
    pub(super) objects: Vec<Object>,
    pub(super) is_truncated: bool,
    pub(super) token: Option<String>,
}

impl Listing {
    /// The body that the library receives in place of a page that was parsed here.
    pub(super) const PLACEHOLDER: &str = "<ListBucketResult/>";

    pub(super) fn parse(body: &[u8]) -> Option<Self> {
        let document = parse_xml(body)?;
        let root = document.root_element();
        if root.tag_name().name() != "ListBucketResult" {
            return None;
        }
        let entries = root.children();
        let entries = entries.filter(|node| node.tag_name().name() == "Contents");
        let objects = entries.map(|entry| {
            Some(Object {
                name: child_text(entry, "Key")?.to_owned(),
                bytes: child_text(entry, "Size")?.parse().ok()?,
            })
        });
        let token = child_text(root, "NextContinuationToken").filter(|token| !token.is_empty());
        Some(Self {
            objects: objects.collect::<Option<_>>()?,
            is_truncated: child_text(root, "IsTruncated")
                .map_or(token.is_some(), |flag| flag.eq_ignore_ascii_case("true")),
            token: token.map(str::to_owned),
        })
    }
}

impl From<PaginatedListResult> for Listing {
    fn from(mut page: PaginatedListResult) -> Self {
        page.result.extensions.remove().unwrap_or_else(|| {
            let objects = page.result.objects.into_iter().map(|object| Object {
                name: object.location.into(),
                bytes: object.size,
            });
            Self {
                objects: objects.collect(),
                is_truncated: page.page_token.is_some(),
                token: page.page_token,
            }
        })
    }
}

pub(super) fn parse_xml(body: &[u8]) -> Option<Document<'_>> {
    let options = ParsingOptions {
        allow_dtd: false,
        nodes_limit: MAX_XML_NODES,
        ..ParsingOptions::default()
    };
    Document::parse_with_options(std::str::from_utf8(body).ok()?, options).ok()
}

pub(super) fn child_text<'a>(node: Node<'a, '_>, name: &str) -> Option<&'a str> {
    let mut children = node.children();
    let child = children.find(|child| child.tag_name().name() == name)?;
    Some(child.text().unwrap_or_default())
}
