//! Streams the rows that match a query, in either rowid order.
//!
//! Evaluation has two phases. `seek` finds the next *candidate* from rowids alone, skipping through the doclists.
//! `verify` then checks positions and exclusions, so positions are decoded only for rows that contain all required terms.
//!
//! Nodes work on *keys*, which always ascend: a key is the rowid, or its complement in descending order.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use super::positions::{Occurrences, column_of, offset_of, retain_followed, retain_near};
use super::{Expression, Phrase};
use crate::content::{RowidRange, orient};
use crate::fts5::index::{Doclist, Position, Reader};
use crate::{Direction, Result, Store, metering};

/// From this number of terms on, each step is charged. With fewer, the charges for reading leaves come often enough.
const MANY_TERMS: usize = 32;

/// Receives the number of a phrase, and the positions at which it starts.
pub(in crate::fts5) type PhraseVisitor<'a> = &'a mut dyn FnMut(usize, &[Position]) -> Result;

pub(in crate::fts5) struct Matcher {
    source: Source,
    root: Node,
    /// The first key that has not been examined; `None` at the end.
    resume: Option<i64>,
}

impl Matcher {
    pub fn new(
        store: &dyn Store,
        mut reader: Reader,
        expression: &Expression,
        range: RowidRange,
        direction: Direction,
    ) -> Result<Self> {
        let (first_key, last_key) = range.keys(direction);
        let mut counts = Counts::default();
        let root = Node::new(store, expression, &mut counts)?;
        reader.share_among(counts.prefixes);
        Ok(Self {
            source: Source {
                reader,
                direction,
                last_key,
                is_large: counts.terms >= MANY_TERMS,
            },
            root,
            resume: Some(first_key),
        })
    }

    /// Returns the number of rows in the whole table that contain a phrase.
    pub fn count(store: &dyn Store, reader: &Reader, phrase: &Arc<Phrase>) -> Result<u64> {
        if let [term] = phrase.terms.as_slice()
            && !needs_positions(phrase)
        {
            return reader
                .doclist(
                    store,
                    &term.token,
                    term.is_prefix,
                    Direction::Ascending,
                    RowidRange::ALL,
                )?
                .count(store);
        }
        let expression = Expression::phrase(Arc::clone(phrase));
        let mut matcher = Self::new(
            store,
            reader.clone(),
            &expression,
            RowidRange::ALL,
            Direction::Ascending,
        )?;
        let mut count = 0;
        while matcher.next(store)?.is_some() {
            count += 1;
        }
        Ok(count)
    }

    /// Moves to the next matching row.
    pub fn next(&mut self, store: &dyn Store) -> Result<Option<i64>> {
        let source = &self.source;
        // Most queries are a single term, whose doclist is the result.
        if let Kind::Group(Group {
            needs_positions: false,
            doclists,
            ..
        }) = &mut self.root.kind
            && let ([doclist], Some(target)) = (doclists.as_mut_slice(), self.resume)
        {
            doclist.seek(store, source.convert(target))?;
            self.root.candidate = doclist.rowid().map(|rowid| source.convert(rowid));
            self.resume = self.root.candidate.and_then(|key| key.checked_add(1));
            return Ok(doclist.rowid());
        }
        while let Some(target) = self.resume.take().filter(|&key| key <= source.last_key)
            && let Some(key) = self.root.seek(store, source, target)?
        {
            self.resume = key.checked_add(1);
            if self.root.verify(store, source, key)? {
                return Ok(Some(source.convert(key)));
            }
        }
        Ok(None)
    }

    /// Returns whether the current row still matches. An operand may have reached it before the session changed it.
    pub fn recheck(&mut self, store: &dyn Store, rowid: i64) -> Result<bool> {
        self.root.forget_candidate();
        self.move_to(store, rowid)
    }

    /// Moves forward to a row, and returns whether it matches.
    pub fn move_to(&mut self, store: &dyn Store, rowid: i64) -> Result<bool> {
        self.root
            .contains(store, &self.source, self.source.convert(rowid))
    }

    /// Visits, in order, the phrases that contribute to the match of the current row.
    pub fn visit_phrases(&mut self, store: &dyn Store, visit: PhraseVisitor<'_>) -> Result {
        self.root.visit_phrases(store, &self.source, visit)
    }
}

struct Source {
    reader: Reader,
    direction: Direction,
    last_key: i64,
    is_large: bool,
}

impl Source {
    #[inline]
    fn charge_step(&self, store: &dyn Store) -> Result {
        if self.is_large {
            store.charge(1)
        } else {
            Ok(())
        }
    }

    /// Converts a rowid to a key, or a key to a rowid.
    fn convert(&self, number: i64) -> i64 {
        orient(number, self.direction)
    }
}

/// The size of the part of a query that has nodes so far.
#[derive(Default)]
struct Counts {
    phrases: usize,
    terms: usize,
    prefixes: usize,
}

struct Node {
    kind: Kind,
    candidate: Option<i64>,
    /// Whether the candidate matches, once that is known.
    verdict: Option<bool>,
}

enum Kind {
    Group(Group),
    And(Vec<Node>),
    Or(Union),
    Not(Box<Node>, Box<Node>),
    Exhausted,
}

impl Node {
    fn new(store: &dyn Store, expression: &Expression, counts: &mut Counts) -> Result<Self> {
        store.charge(1)?;
        let kind = match expression {
            Expression::And(operands) => Kind::And(Self::all(store, operands, counts)?),
            Expression::Or(operands) => Kind::Or(Union {
                operands: Self::all(store, operands, counts)?,
                current: (0..operands.len()).collect(),
                ahead: metering::vector(store, operands.len())?.into(),
            }),
            Expression::Not(operands) => {
                let [included, excluded] = &**operands;
                store.reserve(2 * size_of::<Self>())?;
                let included = Self::new(store, included, counts)?;
                Kind::Not(included.into(), Self::new(store, excluded, counts)?.into())
            }
            Expression::Group(phrases, distance) => {
                store.reserve(phrases.len() * (size_of::<Occurrences>() + size_of::<usize>()))?;
                let group = Group::new(phrases, *distance, counts.phrases);
                counts.phrases += phrases.len();
                for term in phrases.iter().flat_map(|phrase| &phrase.terms) {
                    counts.terms += 1;
                    counts.prefixes += usize::from(term.is_prefix);
                }
                Kind::Group(group)
            }
        };
        Ok(Self {
            kind,
            candidate: None,
            verdict: None,
        })
    }

    fn all(store: &dyn Store, operands: &[Expression], counts: &mut Counts) -> Result<Vec<Self>> {
        let mut nodes = metering::vector(store, operands.len())?;
        for operand in operands {
            nodes.push(Self::new(store, operand, counts)?);
        }
        Ok(nodes)
    }

    /// Moves to the first candidate at or after `target`.
    fn seek(&mut self, store: &dyn Store, source: &Source, target: i64) -> Result<Option<i64>> {
        source.charge_step(store)?;
        if self.candidate >= Some(target) {
            return Ok(self.candidate);
        }
        self.verdict = None;
        self.candidate = match &mut self.kind {
            Kind::Group(group) => group.seek(store, source, target)?,
            Kind::And(operands) => {
                intersect(operands, target, |it, key| it.seek(store, source, key))?
            }
            Kind::Or(union) => union.seek(store, source, target)?,
            Kind::Not(included, _) => included.seek(store, source, target)?,
            Kind::Exhausted => None,
        };
        if self.candidate.is_none() {
            self.kind = Kind::Exhausted;
        }
        Ok(self.candidate)
    }

    /// Returns whether the candidate, which is `key`, matches.
    fn verify(&mut self, store: &dyn Store, source: &Source, key: i64) -> Result<bool> {
        if let Some(verdict) = self.verdict {
            return Ok(verdict);
        }
        let verdict = match &mut self.kind {
            Kind::Group(group) => !group.needs_positions || group.locate(store)?,
            Kind::And(operands) => !any(operands, |it| Ok(!it.verify(store, source, key)?))?,
            Kind::Or(union) => union.any_current(|it| it.verify(store, source, key))?,
            Kind::Not(included, excluded) => {
                included.verify(store, source, key)? && !excluded.contains(store, source, key)?
            }
            Kind::Exhausted => false,
        };
        Ok(*self.verdict.insert(verdict))
    }

    /// Makes the next seek consult the doclists that are at the candidate.
    fn forget_candidate(&mut self) {
        self.candidate = None;
        match &mut self.kind {
            Kind::And(operands) => operands.iter_mut().for_each(Self::forget_candidate),
            Kind::Or(union) => {
                for &index in &union.current {
                    if let Some(operand) = union.operands.get_mut(index) {
                        operand.forget_candidate();
                    }
                }
            }
            Kind::Not(included, excluded) => {
                included.forget_candidate();
                excluded.forget_candidate();
            }
            Kind::Group(_) | Kind::Exhausted => {}
        }
    }

    fn contains(&mut self, store: &dyn Store, source: &Source, key: i64) -> Result<bool> {
        Ok(self.seek(store, source, key)? == Some(key) && self.verify(store, source, key)?)
    }

    fn visit_phrases(
        &mut self,
        store: &dyn Store,
        source: &Source,
        visit: PhraseVisitor<'_>,
    ) -> Result {
        source.charge_step(store)?;
        let Some(key) = self.candidate else {
            return Ok(());
        };
        if !self.verify(store, source, key)? {
            return Ok(());
        }
        let mut descend = |node: &mut Self| node.visit_phrases(store, source, visit);
        match &mut self.kind {
            Kind::And(operands) => operands.iter_mut().try_for_each(descend),
            Kind::Or(union) => union
                .any_current(|it| descend(it).map(|()| false))
                .map(drop),
            Kind::Not(included, _) => descend(included),
            Kind::Group(group) => group.visit_phrases(store, visit),
            Kind::Exhausted => Ok(()),
        }
    }
}

/// The operands of OR. A heap keeps the cost of a row logarithmic in their number.
struct Union {
    operands: Vec<Node>,
    /// The indexes of the operands that are at the candidate, in ascending order.
    current: Vec<usize>,
    /// The candidates and indexes of the other operands.
    ahead: BinaryHeap<Reverse<(i64, usize)>>,
}

impl Union {
    fn seek(&mut self, store: &dyn Store, source: &Source, target: i64) -> Result<Option<i64>> {
        self.take_while(|key| key < target);
        for index in self.current.drain(..) {
            if let Some(operand) = self.operands.get_mut(index)
                && let Some(key) = operand.seek(store, source, target)?
            {
                self.ahead.push(Reverse((key, index)));
            }
        }
        let candidate = self.ahead.peek().map(|&Reverse((key, _))| key);
        self.take_while(|key| Some(key) == candidate);
        Ok(candidate)
    }

    fn take_while(&mut self, condition: impl Fn(i64) -> bool) {
        while let Some(&Reverse((key, index))) = self.ahead.peek()
            && condition(key)
        {
            self.ahead.pop();
            self.current.push(index);
        }
    }

    fn any_current(&mut self, mut test: impl FnMut(&mut Node) -> Result<bool>) -> Result<bool> {
        any(&self.current, |&index| {
            self.operands.get_mut(index).map_or(Ok(false), &mut test)
        })
    }
}

/// A phrase or a NEAR group.
struct Group {
    phrases: Vec<Arc<Phrase>>,
    first_number: usize,
    needs_positions: bool,
    /// A doclist for each term of each phrase. The first seek opens them.
    doclists: Vec<Doclist>,
    occurrences: Vec<Occurrences>,
}

impl Group {
    fn new(phrases: &[Arc<Phrase>], distance: u32, first_number: usize) -> Self {
        let reaches = phrases
            .iter()
            .map(|it| it.terms.len() as u64 + u64::from(distance));
        Self {
            phrases: phrases.to_vec(),
            first_number,
            needs_positions: !matches!(phrases, [phrase] if !needs_positions(phrase)),
            doclists: Vec::new(),
            occurrences: reaches.map(Occurrences::new).collect(),
        }
    }

    /// Opens the doclists, and returns whether the group can match.
    fn open(&mut self, store: &dyn Store, source: &Source, first_key: i64) -> Result<bool> {
        let (a, b) = (source.convert(first_key), source.convert(source.last_key));
        let range = RowidRange {
            first: a.min(b),
            last: a.max(b),
        };
        let count = self.phrases.iter().map(|phrase| phrase.terms.len()).sum();
        self.doclists = metering::vector(store, count)?;
        for term in self.phrases.iter().flat_map(|phrase| &phrase.terms) {
            source.charge_step(store)?;
            let doclist = source.reader.doclist(
                store,
                &term.token,
                term.is_prefix,
                source.direction,
                range,
            )?;
            if doclist.rowid().is_none() {
                return Ok(false);
            }
            self.doclists.push(doclist);
        }
        Ok(!self.doclists.is_empty())
    }

    fn seek(&mut self, store: &dyn Store, source: &Source, target: i64) -> Result<Option<i64>> {
        if self.doclists.is_empty() && !self.open(store, source, target)? {
            return Ok(None);
        }
        intersect(&mut self.doclists, target, |doclist, key| {
            source.charge_step(store)?;
            doclist.seek(store, source.convert(key))?;
            Ok(doclist.rowid().map(|rowid| source.convert(rowid)))
        })
    }

    /// Finds the occurrences in the candidate, and returns whether it matches.
    fn locate(&mut self, store: &dyn Store) -> Result<bool> {
        let mut doclists = self.doclists.iter_mut();
        for (phrase, Occurrences { starts, .. }) in self.phrases.iter().zip(&mut self.occurrences) {
            starts.clear();
            for (distance, doclist) in (0..).zip(doclists.by_ref().take(phrase.terms.len())) {
                let positions = doclist.positions(store)?;
                if distance == 0 {
                    metering::grow(store, starts, positions.len())?;
                }
                metering::charge_bulk(store, starts.len())?;
                match distance {
                    0 => starts.extend(positions.iter().filter(|&&start| {
                        phrase.allows(column_of(start))
                            && (!phrase.is_anchored || offset_of(start) == 0)
                    })),
                    _ => retain_followed(starts, positions, distance),
                }
                if starts.is_empty() {
                    return Ok(false);
                }
            }
        }
        Ok(self.phrases.len() == 1 || retain_near(store, &mut self.occurrences)?)
    }

    fn visit_phrases(&mut self, store: &dyn Store, visit: PhraseVisitor<'_>) -> Result {
        if self.needs_positions {
            for (number, occurrences) in (self.first_number..).zip(&self.occurrences) {
                visit(number, &occurrences.starts)?;
            }
        } else if let Some(doclist) = self.doclists.first_mut() {
            visit(self.first_number, doclist.positions(store)?)?;
        }
        Ok(())
    }
}

fn needs_positions(phrase: &Phrase) -> bool {
    phrase.terms.len() != 1 || phrase.is_anchored || phrase.columns.is_some()
}

/// Returns the first key at or after `target` that all lists contain. There must be at least one list.
fn intersect<T>(
    lists: &mut [T],
    mut target: i64,
    mut seek: impl FnMut(&mut T, i64) -> Result<Option<i64>>,
) -> Result<Option<i64>> {
    let (count, mut agreeing) = (lists.len(), 0);
    while agreeing < count {
        for list in &mut *lists {
            match seek(list, target)? {
                None => return Ok(None),
                Some(key) if key > target => (target, agreeing) = (key, 1),
                Some(_) => agreeing += 1,
            }
            if agreeing == count {
                break;
            }
        }
    }
    Ok(Some(target))
}

fn any<T>(
    items: impl IntoIterator<Item = T>,
    mut test: impl FnMut(T) -> Result<bool>,
) -> Result<bool> {
    for item in items {
        if test(item)? {
            return Ok(true);
        }
    }
    Ok(false)
}
