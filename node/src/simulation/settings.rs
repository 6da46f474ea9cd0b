//! The cluster's settings, for fuzzing.

use ferrolite_consensus::{Configuration, Member, NodeId, Records, Role};

use crate::options::{Options, Values};
use crate::settings::Settings;
use crate::settings::ledger::Ledger;
use crate::settings::table::{self, SETTINGS};

const MEMBERS: [NodeId; 3] = [1, 2, 3];

/// The replicated settings of three members, as their leader changes them.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct SimSettings(Records);

impl SimSettings {
    /// `None` if the records exceed what a configuration can hold.
    fn configuration(&self) -> Option<Configuration> {
        let members = MEMBERS.map(|id| Member::new(id, Role::Voter, id.to_string()));
        let configuration = Configuration::new(members.into()).ok()?.raised_to(2);
        configuration.with_records(self.0.clone()).ok()
    }

    /// Keeps a change only if the records still fit into a configuration.
    fn change(&mut self, act: impl FnOnce(&mut Ledger) -> Option<()>) -> Option<()> {
        let mut ledger = Ledger::new(Some(&self.configuration()?));
        act(&mut ledger)?;
        ledger.settle();
        let changed = Self(ledger.into_records());
        changed.configuration().map(|_| *self = changed)
    }

    /// Records the values on which the members agree.
    pub fn settle(&mut self) {
        self.change(|_| Some(()));
    }

    /// Restarts a member with these options.
    pub fn restart(&mut self, id: NodeId, options: &[(&str, &str)]) {
        let owned = options.iter().map(|&(a, b)| (a.to_owned(), b.to_owned()));
        let values: Values = owned.collect();
        self.change(|ledger| MEMBERS.contains(&id).then(|| ledger.report(id, &values)));
    }

    /// Writes any record, as another release could.
    pub fn record(&mut self, owner: NodeId, name: &str, value: &str) {
        let mut changed = self.clone();
        changed.0.set(owner, name, Some(value.to_owned()));
        if changed.configuration().is_some() {
            *self = changed;
        }
    }

    /// Runs `settings set`, or without a value `settings unset`. If that succeeds for a setting that members inherit, returns the value
    /// that all must now have.
    pub fn command(&mut self, name: &str, value: Option<&str>) -> Option<String> {
        let setting = table::find(name).ok()?;
        self.change(|ledger| ledger.command(setting, value).ok())?;
        let expected = value.map_or(Ok(setting.default()), |it| setting.normalize(it));
        expected.ok().filter(|_| setting.kind.is_inherited())
    }

    /// Lets each member adopt the records, and returns the name and value of each setting on each.
    #[must_use]
    pub fn values(&self) -> Vec<(&'static str, String)> {
        let (mut values, configuration) = (Vec::new(), self.configuration());
        let ledger = Ledger::new(configuration.as_ref());
        for (id, configuration) in MEMBERS.into_iter().zip(configuration.iter().cycle()) {
            Settings::new(id, &Options::default()).adopt(configuration);
            values.extend(SETTINGS.iter().map(|it| (it.name, ledger.value_on(id, it))));
        }
        values
    }
}
