//! The search for all unsupported objects of a file.
//!
//! The engine stops at its first error, which seldom names the object. The responsible object is therefore found by
//! bisection: the schema loads up to that object, and fails with it. It is omitted, and the search repeats.

use ferrolite_pager::content::Content;
use ferrolite_pager::validate::SchemaEntry;

use super::definitions::Definitions;
use super::plan::Plan;
use super::{Conversion, Stop};
use crate::import_check::virtual_tables::{is_virtual, uses};
use crate::import_check::{Unsupported, unsupported};

/// Returns the type and name of an object, as in [`Unsupported::object`].
pub(super) fn label(entry: &SchemaEntry) -> String {
    let prefix = if is_virtual(entry) { "virtual " } else { "" };
    format!("{prefix}{} {}", entry.kind, entry.name)
}

impl Conversion<'_> {
    /// Adds objects to `self.skipped` until the rest of the schema loads, and returns the reasons.
    pub(super) fn skip_obstacles(&mut self) -> Result<Vec<Unsupported>, Stop> {
        let content = Content::open(&self.from)?;
        let definitions = Definitions::read(&self.from, self.options)?;
        let order = creation_order(&definitions.entries);
        let mut obstacles = Vec::new();
        loop {
            self.progress.step(&content)?;
            let (entry, obstacle) =
                match Plan::new(&definitions, &content, self.options, &self.skipped) {
                    Err(Stop::Unsupported(obstacle)) => (
                        order
                            .iter()
                            .copied()
                            .find(|it| label(it) == obstacle.object),
                        obstacle,
                    ),
                    Err(error) => return Err(error),
                    Ok(plan) => match self.obstacle_in(plan.clone())? {
                        Some(obstacle) => self.bisect(&plan, &order, obstacle)?,
                        None => return Ok(obstacles),
                    },
                };
            match entry {
                Some(entry) if !self.skipped.contains(entry) => self.skipped.push(entry.clone()),
                _ => return Err(Stop::Unsupported(obstacle)),
            }
            obstacles.push(obstacle);
        }
    }

    fn obstacle_in(&self, mut plan: Plan) -> Result<Option<Unsupported>, Stop> {
        Ok(Stop::split(self.load_schema(&mut plan))?.err())
    }

    /// Returns the first object with which the schema fails to load. `obstacle` is the failure of the whole plan.
    fn bisect<'e>(
        &self,
        plan: &Plan,
        order: &[&'e SchemaEntry],
        mut obstacle: Unsupported,
    ) -> Result<(Option<&'e SchemaEntry>, Unsupported), Stop> {
        // The failure usually names the right object, which two probes confirm.
        let suspect = order.iter().position(|it| label(it) == obstacle.object);
        let mut guesses = suspect.into_iter().flat_map(|at| [at, at + 1]);
        let (mut loads, mut fails) = (0, order.len());
        while fails - loads > 1 {
            let guess = guesses.find(|count| (loads + 1..fails).contains(count));
            let count = guess.unwrap_or(loads.midpoint(fails));
            match self.obstacle_in(plan.restricted(order.get(..count).unwrap_or(order)))? {
                Some(found) => (fails, obstacle) = (count, found),
                None => loads = count,
            }
        }
        let entry = order.get(loads).copied();
        if let Some(entry) = entry.filter(|it| label(it) != obstacle.object) {
            // Without the other tables, the failure cannot be attributed to one of them.
            let is_needed = |it: &&SchemaEntry| {
                *it == entry || it.kind == "table" && it.name.eq_ignore_ascii_case(&entry.table)
            };
            let alone: Vec<_> = order.iter().copied().filter(is_needed).collect();
            let found = self.obstacle_in(plan.restricted(&alone))?;
            obstacle = unsupported(entry, found.unwrap_or(obstacle).reason);
        }
        Ok((entry, obstacle))
    }
}

/// Sorts the objects so that each can be loaded without the later ones.
fn creation_order(entries: &[SchemaEntry]) -> Vec<&SchemaEntry> {
    let is_view = |name: &str| {
        entries
            .iter()
            .any(|it| it.kind == "view" && it.name.eq_ignore_ascii_case(name))
    };
    let mut order: Vec<_> = entries.iter().collect();
    order.sort_by_cached_key(|entry| match entry.kind.as_str() {
        "table" if !is_virtual(entry) => 0,
        // A view may be the content of a full-text table, or search one.
        "view"
            if !entries
                .iter()
                .any(|it| is_virtual(it) && uses(entry, &it.name)) =>
        {
            1
        }
        "table" => 2,
        "view" | "index" => 3,
        _ if is_view(&entry.table) => 4,
        _ => 5,
    });
    order
}
