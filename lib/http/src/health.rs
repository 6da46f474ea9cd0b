//! Whether the node is well, for those who start, stop and balance nodes.
//!
//! `/livez` says that the process answers, never that anything is wrong: to start it again would not mend that. `/readyz` says whether
//! requests should come here, and what is in the way. `/health` says the same in the form that etcd has.

use hyper::StatusCode;

use crate::json::number;
use crate::node::Node;
use crate::query_string::QueryString;

/// What `/readyz` answers.
pub(crate) fn readiness<N: Node>(node: &N, parameters: &QueryString) -> (StatusCode, String) {
    let mut text = "[+]node ok\n".to_owned();
    let mut is_ready = true;
    if parameters.has("noleader") {
        return (StatusCode::OK, text);
    }
    let mut report = |name: &str, problem: Option<&str>| {
        if parameters.all("exclude").any(|excluded| excluded == name) {
            return;
        }
        is_ready &= problem.is_none();
        match problem {
            None => number(&mut text, format_args!("[+]{name} ok\n")),
            Some(problem) => number(&mut text, format_args!("[-]{name} {problem}\n")),
        }
    };
    for check in node.checks() {
        report(check.name, check.problem.as_deref());
    }
    if parameters.has("sync") {
        let status = node.status();
        let is_behind = status.applied < status.committed;
        report("sync", is_behind.then_some("this node is behind"));
    }
    let status = if is_ready {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (status, text)
}

/// What `/health` answers.
pub(crate) fn health<N: Node>(node: &N) -> (StatusCode, &'static str) {
    if node.checks().iter().all(|check| check.problem.is_none()) {
        (StatusCode::OK, r#"{"health":"true"}"#)
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, r#"{"health":"false"}"#)
    }
}
