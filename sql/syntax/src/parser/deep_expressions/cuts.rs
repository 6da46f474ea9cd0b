//! The parts of a text that are parsed separately: deeply nested expressions, and the middle of long operator chains.

use std::ops::Range;

use turso_parser::token::TokenType;

use super::tokens;
use crate::parser::balance_and_or::is_value;

/// The levels of parentheses and CASE that remain around a part.
const LEVELS: usize = 8;
/// A chain with more operators of one precedence is cut. Each level can have a chain of each precedence.
const MAX_OPERATORS: usize = 3;

/// A part of the text, by its byte range.
pub(super) struct Cut {
    pub(super) range: Range<usize>,
    /// The operators in the part, if it is the middle of a chain. They have the precedence of the operators around it.
    pub(super) operators: Vec<Range<usize>>,
}

/// Returns the outermost parts in their order, or `None` if the text is malformed.
pub(super) fn of(sql: &str) -> Option<Vec<Cut>> {
    use TokenType::{TK_CASE, TK_END, TK_LP, TK_NONE, TK_RP, TK_SEMI};
    let mut cuts = Vec::new();
    let (mut level, mut outer) = (Level::default(), Vec::new());
    let mut before = (TK_NONE, 0);
    for token in tokens(sql) {
        let (kind, range) = token?;
        // END can also be the name of a column.
        let is_end = kind == TK_END && level.is_case && level.follows_operand;
        if kind == TK_SEMI {
            break;
        } else if matches!(kind, TK_LP | TK_CASE) {
            let start = match kind {
                TK_LP => begin(before, range.start),
                _ => Some(range.start),
            };
            let inner = Level {
                start: start.filter(|_| outer.len() >= LEVELS),
                is_case: kind == TK_CASE,
                ..Level::default()
            };
            outer.push(std::mem::replace(&mut level, inner));
        } else if kind == TK_RP || is_end {
            level.end_chains(0, &mut cuts);
            cuts.extend(level.start.map(|start| Cut {
                range: start..range.end,
                operators: Vec::new(),
            }));
            level = outer.pop()?;
            level.follows_operand = true;
        } else {
            level.add(kind, range.clone(), &mut cuts);
        }
        before = (kind, range.start);
    }
    level.end_chains(0, &mut cuts);
    cuts.sort_by_key(|cut| (cut.range.start, std::cmp::Reverse(cut.range.end)));
    cuts.dedup_by(|inner, around| inner.range.start < around.range.end);
    Some(cuts)
}

/// The inside of a pair of parentheses or of a CASE.
#[derive(Default)]
struct Level {
    /// The start of the expression that the level belongs to, if that is to be cut out.
    start: Option<usize>,
    is_case: bool,
    /// The last token ended an operand, so a sign is a binary operator.
    follows_operand: bool,
    /// The operators of the unfinished chain of each precedence.
    chains: [Vec<Range<usize>>; 6],
}

impl Level {
    fn add(&mut self, kind: TokenType, range: Range<usize>, cuts: &mut Vec<Cut>) {
        use TokenType::{
            TK_BITNOT, TK_COLLATE, TK_DOT, TK_EXISTS, TK_FILTER, TK_MINUS, TK_OVER, TK_PLUS,
        };
        let follows_operand = std::mem::take(&mut self.follows_operand);
        match (follows_operand, kind, precedence(kind)) {
            (true, _, Some(precedence)) => {
                self.end_chains(precedence + 1, cuts);
                if let Some(chain) = self.chains.get_mut(precedence) {
                    chain.push(range);
                }
            }
            (true, TK_COLLATE | TK_DOT | TK_FILTER | TK_OVER, _)
            | (false, TK_BITNOT | TK_EXISTS | TK_MINUS | TK_PLUS, _) => {}
            _ => {
                self.follows_operand = is_value(kind);
                if follows_operand || !self.follows_operand {
                    self.end_chains(0, cuts);
                }
            }
        }
    }

    /// Ends the chains of this precedence and higher. The first operator of a chain may be a sign after a keyword that
    /// looks like a name, as in `ORDER BY -a + b`, so the cut begins after the second.
    fn end_chains(&mut self, precedence: usize, cuts: &mut Vec<Cut>) {
        for chain in self.chains.iter_mut().skip(precedence) {
            if chain.len() > MAX_OPERATORS
                && let [_, before, inside @ .., after] = chain.as_slice()
            {
                cuts.push(Cut {
                    range: before.end..after.start,
                    operators: inside.to_vec(),
                });
            }
            chain.clear();
        }
    }
}

/// Returns the precedence of a binary operator that is a symbol. All of them associate to the left.
fn precedence(kind: TokenType) -> Option<usize> {
    use TokenType::{
        TK_BITAND, TK_BITOR, TK_CONCAT, TK_EQ, TK_GE, TK_GT, TK_LE, TK_LSHIFT, TK_LT, TK_MINUS,
        TK_NE, TK_PLUS, TK_PTR, TK_REM, TK_RSHIFT, TK_SLASH, TK_STAR,
    };
    Some(match kind {
        TK_EQ | TK_NE => 0,
        TK_GE | TK_GT | TK_LE | TK_LT => 1,
        TK_BITAND | TK_BITOR | TK_LSHIFT | TK_RSHIFT => 2,
        TK_MINUS | TK_PLUS => 3,
        TK_REM | TK_SLASH | TK_STAR => 4,
        TK_CONCAT | TK_PTR => 5,
        _ => return None,
    })
}

/// Returns the start of the expression that this parenthesis belongs to: the name of its function, or the parenthesis
/// itself. Returns `None` if the parenthesis does not open an expression.
fn begin((kind, from): (TokenType, usize), bracket: usize) -> Option<usize> {
    use TokenType::{
        TK_AS, TK_BY, TK_EXISTS, TK_FILTER, TK_FROM, TK_IN, TK_JOIN, TK_OVER, TK_USING, TK_VALUES,
    };
    match kind {
        TK_AS | TK_BY | TK_EXISTS | TK_FILTER | TK_FROM | TK_IN | TK_JOIN | TK_OVER | TK_USING
        | TK_VALUES => None,
        kind if kind.fallback_id_if_ok() == TokenType::TK_ID => Some(from),
        _ => Some(bracket),
    }
}
