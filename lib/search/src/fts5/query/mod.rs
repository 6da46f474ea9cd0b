//! Full-text queries: the syntax tree, its [`parser`], and the [`matcher`] that evaluates it.

mod matcher;
mod parser;
mod pattern;
mod positions;

use std::sync::Arc;

pub(super) use matcher::{Matcher, PhraseVisitor};
pub(super) use parser::parse;
pub(super) use pattern::from_pattern;
pub(super) use positions::{Instance, column_of, offset_of};

use super::truncate_token;
use crate::limits::TermCount;
use crate::tokenize::Tokenizer;
use crate::{Result, Store, metering};

/// The memory of a phrase with one short term, and of its place in an expression.
const PHRASE_BYTES: usize = 384;

/// A token of a query.
#[derive(Clone)]
pub(super) struct Term {
    pub token: Vec<u8>,
    pub is_prefix: bool,
}

impl Term {
    pub fn matches(&self, token: &[u8]) -> bool {
        match self.is_prefix {
            true => token.starts_with(&self.token),
            false => token == self.token,
        }
    }
}

/// Consecutive terms. A phrase without terms matches nothing.
#[derive(Clone, Default)]
pub(super) struct Phrase {
    pub terms: Vec<Term>,
    /// Whether the phrase must begin a column (`^`).
    pub is_anchored: bool,
    /// The sorted columns that the phrase is restricted to.
    columns: Option<Arc<[usize]>>,
}

impl Phrase {
    pub fn allows(&self, column: usize) -> bool {
        (self.columns.as_ref()).is_none_or(|columns| columns.binary_search(&column).is_ok())
    }

    /// Adds the tokens of a text. A text without any counts as one term, because it may become an operand.
    fn append(
        &mut self,
        store: &dyn Store,
        tokenizer: &Tokenizer,
        count: &mut TermCount,
        text: &str,
    ) -> Result {
        let length = self.terms.len();
        store.reserve(PHRASE_BYTES)?;
        tokenizer.tokenize_within(store, text.as_bytes(), &mut |token, _| {
            count.add()?;
            let term = Term {
                token: metering::copy(store, truncate_token(token))?,
                is_prefix: false,
            };
            metering::push(store, &mut self.terms, term)
        })?;
        if self.terms.len() == length {
            count.add()?;
        }
        Ok(())
    }
}

/// A query. The parser limits its depth, so recursion is safe.
pub(super) enum Expression {
    /// One phrase, or a NEAR group with its distance.
    Group(Vec<Arc<Phrase>>, u32),
    And(Vec<Self>),
    Or(Vec<Self>),
    Not(Box<[Self; 2]>),
}

impl Expression {
    pub fn phrase(phrase: impl Into<Arc<Phrase>>) -> Self {
        Self::Group(vec![phrase.into()], 0)
    }

    /// Returns the conjunction of the operands, or `None` if there are none.
    pub fn all(mut operands: Vec<Self>) -> Option<Self> {
        match operands.len() {
            0 | 1 => operands.pop(),
            _ => Some(Self::And(operands)),
        }
    }

    /// Visits the phrases from left to right, which is how they are numbered.
    pub fn for_each_phrase(&mut self, visit: &mut dyn FnMut(&mut Arc<Phrase>) -> Result) -> Result {
        let operands = match self {
            Self::Group(phrases, _) => return phrases.iter_mut().try_for_each(visit),
            Self::And(operands) | Self::Or(operands) => operands.as_mut_slice(),
            Self::Not(operands) => operands.as_mut_slice(),
        };
        operands
            .iter_mut()
            .try_for_each(|operand| operand.for_each_phrase(visit))
    }

    /// Applies a column filter, in addition to the filters inside the expression.
    fn restrict(&mut self, store: &dyn Store, columns: &Arc<[usize]>) -> Result {
        self.for_each_phrase(&mut |phrase| {
            store.charge(1)?;
            let allowed = match phrase.columns {
                Some(_) => {
                    store.charge(columns.len())?;
                    store.reserve(size_of_val(&**columns))?;
                    columns
                        .iter()
                        .copied()
                        .filter(|&it| phrase.allows(it))
                        .collect()
                }
                None => Arc::clone(columns),
            };
            Arc::make_mut(phrase).columns = Some(allowed);
            Ok(())
        })
    }
}
