//! The state of webhook delivery, in the lines below the table.

use serde_json::Value as Json;

/// The lines for the nodes' states: delivery by the leader, and the gaps that any node has counted.
pub(super) fn lines<'a>(states: impl Iterator<Item = &'a Json>) -> Vec<String> {
    let webhooks = states.filter_map(|state| state.get("webhook"));
    let webhooks: Vec<&Json> = webhooks.filter(|it| it.is_object()).collect();
    if webhooks.is_empty() {
        return Vec::new();
    }
    let number = |webhook: &Json, name| webhook.get(name).and_then(Json::as_u64).unwrap_or(0);
    let text = |webhook: &'a Json, name| webhook.get(name).and_then(Json::as_str);
    let is_delivering = |webhook: &&&Json| webhook.get("delivers") == Some(&Json::Bool(true));
    let mut lines = vec![match webhooks.iter().find(is_delivering) {
        None => "webhook: waiting for a leader that has one configured".to_owned(),
        Some(webhook) => {
            let lag = number(webhook, "lag_seconds");
            match text(webhook, "error") {
                Some(error) => format!("webhook: {lag} s behind, retrying: {error}"),
                None => format!("webhook: {lag} s behind"),
            }
        }
    }];
    for webhook in webhooks {
        let ignored = text(webhook, "ignored").filter(|it| Some(*it) != text(webhook, "error"));
        lines.extend(ignored.map(str::to_owned));
        if let Some(gap) = text(webhook, "last_gap") {
            let gaps = number(webhook, "gaps");
            lines.push(format!(
                "webhook: changes were skipped (gaps: {gaps}): {gap}"
            ));
        }
    }
    lines
}

/// The reason why the leader's webhook delivers none of the databases.
pub(super) fn unused<'a>(mut states: impl Iterator<Item = &'a Json>) -> Option<&'a str> {
    states.find_map(|state| {
        let error = state.pointer("/webhook/error")?.as_str()?;
        (state.pointer("/webhook/ignored")? == error).then_some(error)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_gap_is_shown_after_a_failover() {
        assert!(lines([json!({ "webhook": null }), json!({})].iter()).is_empty());
        let states = [
            json!({ "webhook": { "delivers": false, "gaps": 1, "last_gap": "from 4 to 9" } }),
            json!({ "webhook": { "delivers": true, "lag_seconds": 7, "error": "refused" } }),
        ];
        assert_eq!(
            lines(states.iter()),
            [
                "webhook: 7 s behind, retrying: refused",
                "webhook: changes were skipped (gaps: 1): from 4 to 9"
            ]
        );
    }
}
