//! What an API gets from the service: a request that is to run on this node, and the node's resources.

use std::sync::Arc;

use ferrolite_memory::Account;
use hyper::{HeaderMap, Method, StatusCode, Uri};

use crate::access::Rights;
use crate::access::permit::Permit;
use crate::body::budget::BodyBudget;
use crate::body::upload::{BufferedBody, Upload};
use crate::execution::retry_guard::Attempt;
use crate::forward::delivery::Delivery;
use crate::limits::Limits;
use crate::memory::SMALL_BYTES;
use crate::node::erased::DynNode;
use crate::query_string::QueryString;
use crate::refusal::Refusal;

/// A request that is handled on this node.
pub(crate) struct Call {
    pub(crate) route: &'static str,
    pub(crate) method: Method,
    pub(crate) uri: Uri,
    pub(crate) database: String,
    /// The sender's rights.
    pub(crate) rights: Rights,
    /// The authenticated user, if any.
    pub(crate) user: Option<Arc<str>>,
    /// Needed to open a session.
    pub(crate) permit: Permit,
    pub(crate) parameters: QueryString,
    pub(crate) headers: HeaderMap,
    pub(crate) attempt: Attempt,
    pub(crate) upload: Upload,
    /// `None` for the requests of this node's WebSockets, which close their streams themselves.
    pub(crate) delivery: Option<Arc<Delivery>>,
}

/// The resources that all requests share.
pub(crate) struct Context {
    pub(crate) node: Arc<dyn DynNode>,
    pub(crate) limits: Limits,
    pub(crate) memory: Account,
    pub(crate) body_budget: BodyBudget,
}

impl Context {
    pub(crate) fn new(node: Arc<dyn DynNode>, limits: Limits) -> Self {
        Self {
            memory: node.memory(),
            body_budget: BodyBudget::new(&limits),
            node,
            limits,
        }
    }

    /// Buffers a request body.
    pub(crate) async fn read_body(&self, upload: Upload) -> Result<BufferedBody, Refusal> {
        upload.read_to_end(&self.body_budget, &self.memory).await
    }

    /// Buffers a body of a few fields, which may be parsed without a charge.
    pub(crate) async fn read_small_body(&self, upload: Upload) -> Result<BufferedBody, Refusal> {
        let body = self.read_body(upload).await?;
        if body.bytes.len() > SMALL_BYTES {
            let message = format!("request body exceeds the limit of {SMALL_BYTES} bytes");
            return Err(Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, message));
        }
        Ok(body)
    }
}
