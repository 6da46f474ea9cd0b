//! The records of the settings, and the rules that follow from them. The result is the same on every member.
//!
//! | Owner | Record | Value |
//! |---|---|---|
//! | the cluster | `setting.NAME` | the cluster's value |
//! | a member | `setting.NAME` | the value that the member was last started with |
//! | the cluster | `overruled.NAME` | a JSON array of the members' values at the last `settings set` or `unset` |
//!
//! Overruled values count as not given. Otherwise the options that remain in the members' files would undo the command.

use std::collections::BTreeSet;

use ferrolite_consensus::{Change, Configuration, NodeId, Records};

use super::table::{self, Kind, SETTINGS, Setting, Value};
use crate::options::{Given, Values};

const SETTING: &str = "setting.";
const OVERRULED: &str = "overruled.";

/// See the [module](self).
#[derive(Debug, Clone, Default)]
pub(crate) struct Ledger {
    members: Vec<NodeId>,
    records: Records,
}

impl Ledger {
    pub(crate) fn new(configuration: Option<&Configuration>) -> Self {
        configuration.map_or_else(Self::default, |it| Self {
            members: it.members().iter().map(|member| member.id).collect(),
            records: it.records().clone(),
        })
    }

    pub(crate) fn into_records(self) -> Records {
        self.records
    }

    /// The value that a member was last started with, or that of the cluster.
    pub(crate) fn get(&self, owner: NodeId, name: &str) -> Option<&str> {
        self.records.get(owner, &format!("{SETTING}{name}"))
    }

    fn put(&mut self, owner: NodeId, name: &str, value: Option<String>) {
        self.records.set(owner, &format!("{SETTING}{name}"), value);
    }

    pub(crate) fn recorded(&self, setting: &Setting) -> Option<&str> {
        self.get(Records::CLUSTER, setting.name)
    }

    /// All of the cluster's values, including those that this release does not know.
    pub(crate) fn values(&self) -> Values {
        let own = self
            .records
            .iter()
            .filter(|(owner, ..)| *owner == Records::CLUSTER);
        own.filter_map(|(_, name, value)| {
            Some((name.strip_prefix(SETTING)?.to_owned(), value.to_owned()))
        })
        .collect()
    }

    /// Whether the records have exactly these values of a member.
    pub(crate) fn has_report(&self, id: NodeId, values: &Values) -> bool {
        let mut next = self.clone();
        next.report(id, values);
        next.records == self.records
    }

    /// Replaces the values of a member.
    pub(crate) fn report(&mut self, id: NodeId, values: &Values) {
        self.records
            .retain(|owner, name| owner != id || !name.starts_with(SETTING));
        for (name, value) in values {
            self.put(id, name, Some(value.clone()));
        }
    }

    fn overruled(&self, setting: &Setting) -> Vec<String> {
        let list = self
            .records
            .get(Records::CLUSTER, &format!("{OVERRULED}{}", setting.name));
        list.and_then(|it| serde_json::from_str(it).ok())
            .unwrap_or_default()
    }

    /// Overrules those values of the members that satisfy `select`, and no others.
    fn overrule(&mut self, setting: &Setting, select: impl Fn(&str) -> bool) {
        let all = self
            .members
            .iter()
            .filter_map(|id| self.get(*id, setting.name));
        let values: BTreeSet<_> = all.filter(|it| select(it)).collect();
        let list = (!values.is_empty()).then(|| serde_json::json!(values).to_string());
        self.records.set(
            Records::CLUSTER,
            &format!("{OVERRULED}{}", setting.name),
            list,
        );
    }

    /// A member's own value, unless it is overruled.
    fn own(&self, id: NodeId, setting: &Setting) -> Option<&str> {
        self.get(id, setting.name)
            .filter(|own| !self.overruled(setting).iter().any(|it| it == own))
    }

    /// The value that all members were started with.
    fn agreed(&self, setting: &Setting) -> Option<&str> {
        let (first, others) = self.members.split_first()?;
        let value = self.own(*first, setting);
        match setting.kind {
            // Programs with other functions may take turns on the directory of a single node.
            Kind::Functions if others.is_empty() => value.or(Some("")),
            _ => value.filter(|_| others.iter().all(|id| self.own(*id, setting) == value)),
        }
    }

    /// Makes each value on which the members agree the cluster's.
    pub(crate) fn settle(&mut self) {
        for setting in SETTINGS {
            let overruled = self.overruled(setting);
            self.overrule(setting, |value| overruled.iter().any(|it| it == value));
            if let Some(value) = self
                .agreed(setting)
                .filter(|it| Some(*it) != self.recorded(setting))
            {
                let value = (value != setting.default()).then(|| value.to_owned());
                self.put(Records::CLUSTER, setting.name, value);
            }
        }
    }

    /// Carries out `settings set` or, without a value, `settings unset`.
    pub(crate) fn command(&mut self, setting: &Setting, value: Option<&str>) -> Result<(), String> {
        let name = setting.name;
        let value = match value {
            None => None,
            Some(value) if setting.kind.is_inherited() => Some(setting.normalize(value)?),
            Some(value) => {
                self.overrule(setting, |_| false);
                let agreed = self
                    .agreed(setting)
                    .filter(|it| value.is_empty() && !it.is_empty());
                Some(agreed.map(str::to_owned).ok_or_else(|| {
                    format!(
                        "nodes cannot inherit {name}: start each of them with the same value, and with --change-setting {name} if the \
                         cluster has another. After an unset, `ferrolite settings set {name}` records that value again"
                    )
                })?)
            }
        };
        self.overrule(setting, |own| Some(own) != value.as_deref());
        self.put(Records::CLUSTER, name, value);
        Ok(())
    }

    /// The changes that turn the records of `before` into these. Overruled values come first.
    pub(crate) fn changes_since(&self, before: &Self) -> Vec<Change> {
        let all = self.records.iter().chain(before.records.iter());
        let keys: BTreeSet<_> = all.map(|(owner, name, _)| (owner, name)).collect();
        let change = |(owner, name): (NodeId, &str)| {
            let value = self.records.get(owner, name);
            (value != before.records.get(owner, name)).then(|| Change::SetRecord {
                owner,
                name: name.to_owned(),
                value: value.map(str::to_owned),
            })
        };
        keys.into_iter().filter_map(change).collect()
    }

    /// The value that applies on a member.
    pub(crate) fn value_on(&self, id: NodeId, setting: &Setting) -> String {
        let recorded = self.recorded(setting);
        let value = match setting.kind {
            Kind::Tuning => self.own(id, setting).or(recorded),
            Kind::Policy => recorded.or(self.own(id, setting)),
            // A member without a value has not reported yet, and runs only if it has the cluster's.
            _ => self.get(id, setting.name).or(recorded),
        };
        value.map_or_else(|| setting.default(), str::to_owned)
    }

    /// Whether a member uploads a backup while it leads. False for all before cluster version 2.
    pub(crate) fn has_backup(&self, id: NodeId) -> bool {
        table::find(table::BACKUP).is_ok_and(|it| !self.value_on(id, it).is_empty())
    }

    /// Whether two members upload to the same location.
    #[cfg(feature = "backup")]
    pub(crate) fn has_same_backup(&self, one: NodeId, other: NodeId) -> bool {
        let is_same = |it| self.value_on(one, it) == self.value_on(other, it);
        self.has_backup(one) && table::find(table::BACKUP).is_ok_and(is_same)
    }

    /// Whether the value depends on which member leads.
    pub(super) fn differs(&self, setting: &Setting) -> bool {
        let values: BTreeSet<_> = self
            .members
            .iter()
            .map(|id| self.value_on(*id, setting))
            .collect();
        values.len() > 1
    }

    /// Whether an operator has to resolve that. A member may deviate from a value that the others can inherit, or add a function.
    pub(crate) fn is_disputed(&self, setting: &Setting) -> bool {
        let may_deviate = matches!(setting.kind, Kind::Tuning | Kind::Functions)
            && self.recorded(setting).is_some();
        !may_deviate && self.differs(setting)
    }

    /// The names of the [disputed](Self::is_disputed) settings.
    pub(crate) fn disputed(&self) -> Vec<&'static str> {
        let disputed = SETTINGS.iter().filter(|it| self.is_disputed(it));
        disputed.map(|it| it.name).collect()
    }

    /// Describes a member's own value, if it does not apply or deviates from the cluster's.
    pub(super) fn warning(&self, id: NodeId, setting: &Setting) -> Option<String> {
        let (name, own, value) = (
            setting.name,
            self.get(id, setting.name)?,
            self.value_on(id, setting),
        );
        let start = format!("this node was started with {name} {own:?}");
        match self.recorded(setting) {
            _ if own != value => Some(format!(
                "{start}, but uses the cluster's value {value:?}; remove the option, or change the value with `ferrolite settings set`"
            )),
            Some(recorded) if recorded != own => Some(format!(
                "{start}, but the cluster's value stays {recorded:?} until all nodes have the new one; see `ferrolite settings`"
            )),
            _ => None,
        }
    }

    /// The value that a node must have, and does not. `after` includes the node's values.
    pub(super) fn lacked(
        &self,
        after: &Self,
        id: NodeId,
        given: &Given,
        setting: &Setting,
    ) -> Option<&str> {
        let value = |name| given.values.get(name).map_or("", String::as_str);
        let own = value(setting.name);
        // While the members disagree, each must still keep what it had.
        let earlier = self
            .own(id, setting)
            .filter(|it| own.is_empty() && !it.is_empty());
        let expected = self.recorded(setting).or(earlier)?;
        let is_satisfied = match setting.kind {
            Kind::Tuning | Kind::Policy => true,
            Kind::Destination => own == expected || after.recorded(setting) == Some(own),
            Kind::Key => own == expected || value(table::BACKUP).is_empty(),
            Kind::Functions => {
                let [own, expected] = [own, expected].map(|it| Vec::read(it).unwrap_or_default());
                self.members == [id] || expected.iter().all(|it| own.contains(it))
            }
        };
        (!is_satisfied && !given.changed.contains(setting.name)).then_some(expected)
    }
}
