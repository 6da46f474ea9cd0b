//! The state of the continuous backup in the lines below the table, and the settings on which the nodes disagree.

use std::collections::BTreeSet;

use serde_json::Value as Json;

/// The states that the nodes have reported.
pub(super) struct States<'a> {
    /// The leader's ID, if there is a leader.
    pub(super) leader: Option<u64>,
    pub(super) all: Vec<&'a Json>,
}

fn text<'a>(state: &'a Json, pointer: &str) -> Option<&'a str> {
    state.pointer(pointer)?.as_str()
}

fn number(state: &Json, pointer: &str) -> Option<u64> {
    state.pointer(pointer)?.as_u64()
}

fn has_backup(state: &Json) -> bool {
    state.get("backup").is_some_and(Json::is_object)
}

impl States<'_> {
    fn leading(&self) -> Option<&Json> {
        let leader = Some(self.leader?);
        let mut all = self.all.iter().copied();
        all.find(|state| number(state, "/id") == leader)
    }

    /// Why the backup has stopped, and its lag in seconds if that is known.
    pub(super) fn stop(&self) -> Option<(String, Option<u64>)> {
        let leader = self.leader?;
        let follows = |state: &&Json| number(state, "/leader/id") == Some(leader);
        let followers = self.all.iter().copied().filter(follows);
        for state in self.leading().into_iter().chain(followers) {
            if let Some(reason) = text(state, "/backup_health/stopped") {
                let behind = number(state, "/backup_health/behind_seconds");
                return Some((reason.to_owned(), behind));
            }
        }
        let leading = self.leading()?;
        let mut members = self.all.iter().filter(|it| follows(it));
        let is_stopped =
            leading.get("backup") == Some(&Json::Null) && members.any(|it| has_backup(it));
        is_stopped.then(|| {
            (
                format!("the leader, node {leader}, runs without --backup"),
                None,
            )
        })
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines: Vec<String> = self.progress().into_iter().collect();
        lines.extend(self.leading().and_then(histories));
        let places = self.all.iter().filter_map(|it| text(it, "/backup/place"));
        let places: Vec<&str> = places.collect::<BTreeSet<_>>().into_iter().collect();
        if places.len() > 1 {
            lines.push(format!(
                "warning: the nodes name different backup locations ({}); only the leader's receives uploads",
                places.join(", ")
            ));
        }
        lines
    }

    /// The names that the leader reports. On a node of 0.3.0, which reports no cluster version, the field has another meaning.
    pub(super) fn disputed_settings(&self) -> Option<String> {
        let leading = self
            .leading()
            .filter(|it| number(it, "/cluster_version").is_some())?;
        let names = leading.get("missing_settings")?.as_array()?;
        let names: Vec<&str> = names.iter().filter_map(Json::as_str).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }

    fn progress(&self) -> Option<String> {
        let stop = self.stop();
        let Some(state) = self.leading().filter(|it| has_backup(it)) else {
            let is_configured = self.all.iter().any(|it| has_backup(it));
            return match (stop, self.leader) {
                (Some((reason, Some(behind))), _) => Some(format!(
                    "backup: stopped, at least {behind} s behind: {reason}"
                )),
                (Some((reason, None)), _) => Some(format!("backup: stopped: {reason}")),
                (None, None) => is_configured.then(|| "backup: waiting for a leader".to_owned()),
                (None, Some(_)) => is_configured
                    .then(|| "backup: unknown, because the leader has not reported it".to_owned()),
            };
        };
        let place = text(state, "/backup/place").unwrap_or_default();
        let behind = number(state, "/backup_health/behind_seconds");
        let behind = behind.or(number(state, "/backup/behind_seconds"));
        let behind = behind.unwrap_or_default();
        let last = text(state, "/backup/last_success");
        let last = last.map(|last| format!("; last success at {last}"));
        let is = |pointer| state.pointer(pointer) == Some(&Json::Bool(true));
        let late = format!("the backup to {place} is {behind} s behind");
        Some(match (text(state, "/backup/trouble"), stop, last) {
            (Some(error), _, last) => {
                format!("{late}, retrying: {error}{}", last.unwrap_or_default())
            }
            (None, Some((reason, _)), last) => {
                format!("{late}: {reason}{}", last.unwrap_or_default())
            }
            (None, None, Some(last)) if is("/backup/ships") => match is("/backup/complete") {
                true => format!("backed up to {place}, {behind} s behind{last}"),
                false => format!("{late}, uploading a snapshot{last}"),
            },
            (None, None, _) => format!("the backup to {place} is starting"),
        })
    }
}

fn histories(state: &Json) -> Option<String> {
    let histories = number(state, "/backup/histories").filter(|histories| *histories > 1)?;
    let reason = text(state, "/backup/fork").map(|reason| format!(" ({reason})"));
    Some(format!(
        "warning: the backup has {histories} histories, because the cluster was cloned or restored from a disk image{}; \
         this cluster writes to history {}. See `ferrolite restore --list`",
        reason.unwrap_or_default(),
        text(state, "/backup/history").unwrap_or_default()
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns whether the backup has stopped, and the lines. The nodes have the IDs 1 and 2.
    fn judged(leader: Option<u64>, mut nodes: [Json; 2]) -> (bool, Vec<String>) {
        for (id, node) in (1..).zip(nodes.iter_mut().filter_map(Json::as_object_mut)) {
            node.insert("id".to_owned(), json!(id));
            node.insert("leader".to_owned(), json!({ "id": leader }));
        }
        let all = nodes.iter().collect();
        let states = States { leader, all };
        (states.stop().is_some(), states.lines())
    }

    #[test]
    fn each_state_has_its_line() {
        let idle = || json!({ "backup": { "place": "b", "ships": false } });
        let failing = json!({ "backup": { "place": "b", "ships": true, "behind_seconds": 4, "trouble": "refused" }, "backup_health": { "stopped": "uploads are failing" } });
        let none = || json!({ "backup": null });
        for (leader, nodes, is_stopped, line) in [
            (
                None,
                [idle(), idle()],
                false,
                Some("backup: waiting for a leader"),
            ),
            (Some(1), [none(), none()], false, None),
            (
                Some(1),
                [idle(), none()],
                false,
                Some("the backup to b is starting"),
            ),
            (
                Some(1),
                [failing, idle()],
                true,
                Some("the backup to b is 4 s behind, retrying: refused"),
            ),
            (
                Some(1),
                [none(), idle()],
                true,
                Some("backup: stopped: the leader, node 1, runs without --backup"),
            ),
            (
                Some(1),
                [json!({}), idle()],
                false,
                Some("backup: unknown, because the leader has not reported it"),
            ),
        ] {
            let lines = line.into_iter().map(str::to_owned).collect();
            assert_eq!(judged(leader, nodes), (is_stopped, lines));
        }
    }

    #[test]
    fn different_locations_are_reported() {
        let at = |place| json!({ "backup": { "place": place } });
        let (_, lines) = judged(None, [at("a"), at("b")]);
        assert!(lines.concat().contains("different backup locations (a, b)"));
    }
}
