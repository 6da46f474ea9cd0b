//! Each node's encryption at rest, in the lines below the table.

use serde_json::Value as Json;

/// There are no lines unless a node is encrypted.
pub(super) fn lines<'a>(states: impl Iterator<Item = &'a Json> + Clone) -> Vec<String> {
    let of = |state: &'a Json| state.get("encryption").filter(|it| it.is_object());
    if !states.clone().any(|state| of(state).is_some()) {
        return Vec::new();
    }
    let line = |state: &'a Json| {
        let id = &state["id"];
        let Some(encryption) = of(state) else {
            return format!("node {id} is not encrypted at rest");
        };
        let [cipher, data_key] =
            ["cipher", "data_key_id"].map(|name| encryption[name].as_str().unwrap_or("unknown"));
        let warning = match encryption["unencrypted_backup"].as_bool() {
            Some(true) => "; warning: its backup is not encrypted",
            _ => "",
        };
        let others = encryption["warnings"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Json::as_str);
        let warning = others.fold(warning.to_owned(), |all, it| all + "; warning: " + it);
        let version = &encryption["key_version"];
        format!(
            "node {id} is encrypted at rest: {cipher}, data key {data_key}, key version {version}{warning}"
        )
    };
    states.map(line).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn all_nodes_are_listed_once_one_is_encrypted() {
        let encryption = json!({ "cipher": "c", "data_key_id": "0a", "key_version": 2, "unencrypted_backup": true });
        let states = [
            json!({ "id": 1 }),
            json!({ "id": 2, "encryption": null }),
            json!({ "id": 3, "encryption": encryption }),
        ];
        assert!(lines(states.iter().take(2)).is_empty());
        assert_eq!(
            lines(states.iter()),
            [
                "node 1 is not encrypted at rest",
                "node 2 is not encrypted at rest",
                "node 3 is encrypted at rest: c, data key 0a, key version 2; warning: its backup is not encrypted",
            ]
        );
    }
}
