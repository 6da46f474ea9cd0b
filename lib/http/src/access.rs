//! Who may do what.
//!
//! A request says who sends it, in one of the ways that clients have; the node knows what that one may do. A node that follows asks,
//! and the leader to which it passes the request on asks again. The leader may take the connection for that of a node, which may do
//! everything, so the follower forwards the sender's rights, and the leader allows no more. Both nodes end the request if its
//! [permit](crate::Permit) is revoked.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{HeaderMap, Method, StatusCode};

use crate::forward::{self, FORWARDED};
use crate::refusal::Refusal;

/// Who sends a request, as it says. Nothing of it is checked.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// It does not say.
    Nobody,
    /// A user.
    Password {
        /// The name.
        name: String,
        /// The password.
        password: String,
    },
    /// Who has this token.
    Token(String),
}

/// What somebody may do. By default nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rights {
    /// Read the database that the request is about.
    pub read: bool,
    /// Change it.
    pub write: bool,
    /// Replace it as a whole, or delete it.
    pub replace: bool,
    /// See how the node and its cluster are.
    pub status: bool,
    /// Change who the members are, and who leads.
    pub cluster: bool,
}

impl Rights {
    /// Everything, as everybody may where there are no users.
    pub const ALL: Self = Self {
        read: true,
        write: true,
        replace: true,
        status: true,
        cluster: true,
    };

    const NONE: Self = Self {
        read: false,
        write: false,
        replace: false,
        status: false,
        cluster: false,
    };
    pub(crate) const READ: Self = Self {
        read: true,
        ..Self::NONE
    };
    pub(crate) const WRITE: Self = Self {
        write: true,
        ..Self::NONE
    };

    /// Whether these include all of the `needed` rights.
    pub fn covers(self, needed: Self) -> bool {
        self.and(needed) == needed
    }

    fn and(self, other: Self) -> Self {
        Self {
            read: self.read && other.read,
            write: self.write && other.write,
            replace: self.replace && other.replace,
            status: self.status && other.status,
            cluster: self.cluster && other.cluster,
        }
    }

    /// Only those that concern the database.
    pub(crate) fn on_database(self) -> Self {
        Self {
            status: false,
            cluster: false,
            ..self
        }
    }

    /// How far statements may go.
    pub(crate) fn access_level(self) -> AccessLevel {
        match (self.write, self.replace) {
            (true, true) => AccessLevel::Replaces,
            (true, false) => AccessLevel::Writes,
            _ => AccessLevel::Reads,
        }
    }
}

/// How far a statement may go. Each includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AccessLevel {
    /// It is refused with [`ErrorCode::READONLY`](ferrolite_wire::ErrorCode::READONLY) if it would change the database.
    Reads,
    /// It may change the database.
    Writes,
    /// It may delete the database.
    Replaces,
}

/// What each right is called between nodes.
const NAMES: [&str; 5] = ["read", "write", "replace", "status", "cluster"];

impl Rights {
    /// Those that a node has found, for the one to which it passes a request on.
    pub(crate) fn to_header(self) -> HeaderValue {
        let has = [
            self.read,
            self.write,
            self.replace,
            self.status,
            self.cluster,
        ];
        let names = NAMES.iter().zip(has).filter(|(_, has)| *has);
        let names: Vec<&str> = names.map(|(name, _)| *name).collect();
        HeaderValue::try_from(names.join(" ")).unwrap_or_else(|_| HeaderValue::from_static(""))
    }

    /// What of them is left to a request that was passed on with those that are `header`.
    pub(crate) fn limit_to_header(self, header: &HeaderValue) -> Self {
        let header = header.to_str().unwrap_or_default();
        let [read, write, replace, status, cluster] =
            NAMES.map(|name| header.split(' ').any(|given| given == name));
        self.and(Self {
            read,
            write,
            replace,
            status,
            cluster,
        })
    }
}

/// What the headers of a forwarded request claim about its sender. Any client can set them, so they can only reduce rights.
#[derive(Debug, Clone, Copy, Default)]
pub struct Forwarded<'a> {
    /// The user that the forwarding node has authenticated. Trust it only if the caller is a node.
    pub user: Option<&'a str>,
    /// The rights that the forwarding node has granted. None if the request was not forwarded.
    pub rights: Option<Rights>,
}

impl<'a> Forwarded<'a> {
    pub(crate) fn of(headers: &'a HeaderMap) -> Self {
        Self {
            user: forward::user(headers),
            rights: headers
                .get(FORWARDED)
                .map(|header| Rights::ALL.limit_to_header(header)),
        }
    }

    /// Those of `rights` that the forwarding node has granted too.
    pub fn limit(self, rights: Rights) -> Rights {
        self.rights.map_or(rights, |granted| rights.and(granted))
    }
}

impl Credentials {
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        let header = headers
            .get(AUTHORIZATION)
            .and_then(|header| header.to_str().ok());
        let Some((scheme, content)) = header.and_then(|header| header.split_once(' ')) else {
            return Self::Nobody;
        };
        let content = content.trim();
        if scheme.eq_ignore_ascii_case("basic") {
            let pair = STANDARD.decode(content).ok();
            let pair = pair.and_then(|pair| String::from_utf8(pair).ok());
            let pair = pair.as_deref().and_then(|pair| pair.split_once(':'));
            return pair.map_or(Self::Nobody, |(name, password)| Self::Password {
                name: name.to_owned(),
                password: password.to_owned(),
            });
        }
        // Clients of libSQL that were given no token send this.
        let is_token = scheme.eq_ignore_ascii_case("bearer") && !matches!(content, "" | "None");
        if is_token {
            Self::Token(content.to_owned())
        } else {
            Self::Nobody
        }
    }
}

/// Refuses a request that these rights do not allow. Otherwise returns the rights that the sender must keep while it runs.
pub(crate) fn check(route: &str, method: &Method, rights: Rights) -> Result<Rights, Refusal> {
    const STATUS: Rights = Rights {
        status: true,
        ..Rights::NONE
    };
    const CLUSTER: Rights = Rights {
        cluster: true,
        ..Rights::NONE
    };
    let only = |needed| (rights.covers(needed), needed);
    // Statements may use any right that their sender has on the database.
    let all = rights.on_database();
    let (is_allowed, needed) = match route {
        // Those who ask have no password, and learn little.
        "/livez" | "/readyz" | "/health" | "/version" | "/v1" | "/v2" | "/v3" => only(Rights::NONE),
        "/db/query" | "/db/sql" | "/db/backup" | "/db/changes" => only(Rights::READ),
        "/db/execute" | "/db/load" => (rights.write, all),
        "/boot" => (rights.replace, all),
        "/db/request" => (rights.read && rights.write, all),
        "/status" | "/nodes" | "/metrics" => only(STATUS),
        "/" | "/ui" | "/console" | "/console/" | "/overview" => only(STATUS),
        "/leader" if method == Method::GET => only(STATUS),
        "/leader" | "/remove" | "/snapshot" | "/reap" | "/overview/end" => only(CLUSTER),
        // Who may only read is refused the statements that write.
        _ => (rights.read, all),
    };
    is_allowed.then_some(needed).ok_or_else(unauthorized)
}

pub(crate) fn unauthorized() -> Refusal {
    Refusal::new(StatusCode::UNAUTHORIZED, "not authorized")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;

    /// What was found by one node is never more at another.
    #[test]
    fn rights_on_their_way() {
        let reads = Rights {
            read: true,
            status: true,
            ..Rights::default()
        };
        assert_eq!(Rights::ALL.limit_to_header(&reads.to_header()), reads);
        assert_eq!(reads.limit_to_header(&Rights::ALL.to_header()), reads);
        let unreadable = HeaderValue::from_bytes(b"\xff write,cluster").unwrap();
        assert_eq!(Rights::ALL.limit_to_header(&unreadable), Rights::default());
    }

    /// What clients send, also those that were given nothing to send.
    #[test]
    fn credentials() {
        let of = |header: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(AUTHORIZATION, header.parse().unwrap());
            Credentials::of(&headers)
        };
        let password = Credentials::Password {
            name: "bob".into(),
            password: "a:b".into(),
        };
        assert!(of("Basic Ym9iOmE6Yg==") == password && of("basic Ym9iOmE6Yg==") == password);
        assert!(of("Bearer x.y") == Credentials::Token("x.y".into()));
        for header in [
            "",
            "Bearer",
            "Bearer ",
            "Bearer None",
            "Basic",
            "Basic %",
            "Basic Ym9i",
            "Digest x",
        ] {
            assert!(of(header) == Credentials::Nobody, "{header}");
        }
        assert!(Credentials::of(&HeaderMap::new()) == Credentials::Nobody);
    }
}
