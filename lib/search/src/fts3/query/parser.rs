//! Parses the enhanced query syntax by operator precedence, without recursion.
//!
//! From tightest to loosest, the operators are NEAR, NOT, AND (also implicit) and OR. All associate to the left, and the
//! operands of NEAR must be phrases.

use std::ops::Range;

use super::lexer::{Connective, Lexeme, Lexer, Phrase};
use crate::fts3::options::Options;
use crate::{Error, Result, Store};

/// SQLite's limit on the height of the expression as a balanced binary tree.
const MAX_DEPTH: usize = 12;
const MAX_PARENTHESES: usize = 1000;

/// A tree that is at most [`MAX_DEPTH`] deep.
pub enum Node {
    /// A phrase, or several that NEAR connects: their indexes in [`Expression::phrases`], and the distances between.
    Group(Range<usize>, Vec<u32>),
    And(Vec<Node>),
    Or(Vec<Node>),
    Not(Box<Node>, Box<Node>),
}

impl Node {
    /// Returns the height that the node has in SQLite, which pairs the operands of AND and OR from the left.
    fn binary_height(&self) -> usize {
        fn balanced(nodes: &[Node]) -> usize {
            if let [node] = nodes {
                return node.binary_height();
            }
            let (left, right) = nodes.split_at(nodes.len().next_power_of_two() / 2);
            1 + balanced(left).max(balanced(right))
        }
        match self {
            Self::Group(_, distances) => distances.len(),
            Self::And(nodes) | Self::Or(nodes) if nodes.len() >= 1 << MAX_DEPTH => MAX_DEPTH + 1,
            Self::And(nodes) | Self::Or(nodes) => balanced(nodes),
            Self::Not(left, right) => 1 + left.binary_height().max(right.binary_height()),
        }
    }
}

pub struct Expression {
    pub root: Node,
    /// In the order of the text.
    pub phrases: Vec<Phrase>,
}

struct Operand {
    node: Node,
    depth: usize,
}

impl Operand {
    fn is_phrase(&self) -> bool {
        matches!(&self.node, Node::Group(phrases, _) if phrases.len() == 1)
    }

    /// Returns the nodes that the operand contributes to an AND or an OR, and their depth.
    fn flatten(self, connective: Connective) -> (Vec<Node>, usize) {
        match (self.node, connective) {
            (Node::And(nodes), Connective::And) | (Node::Or(nodes), Connective::Or) => {
                (nodes, self.depth - 1)
            }
            (node, _) => (vec![node], self.depth),
        }
    }

    fn join(self, connective: Connective, right: Self) -> Option<Self> {
        let (node, below) = match connective {
            Connective::Near(distance) => match self.node {
                Node::Group(phrases, mut distances) if right.is_phrase() => {
                    distances.push(distance);
                    (Node::Group(phrases.start..phrases.end + 1, distances), 0)
                }
                _ => return None,
            },
            Connective::Not => (
                Node::Not(self.node.into(), right.node.into()),
                self.depth.max(right.depth),
            ),
            Connective::And | Connective::Or => {
                let (mut nodes, left_depth) = self.flatten(connective);
                let (more, right_depth) = right.flatten(connective);
                nodes.extend(more);
                let node = if connective == Connective::And {
                    Node::And(nodes)
                } else {
                    Node::Or(nodes)
                };
                (node, left_depth.max(right_depth))
            }
        };
        (below < MAX_DEPTH).then_some(Self {
            node,
            depth: below + 1,
        })
    }
}

fn precedence(connective: Connective) -> u8 {
    match connective {
        Connective::Or => 0,
        Connective::And => 1,
        Connective::Not => 2,
        Connective::Near(_) => 3,
    }
}

/// The state within one pair of parentheses. Its methods return `None` for a syntax error.
#[derive(Default)]
struct Frame {
    /// The operators that wait for their right operand, in ascending precedence.
    waiting: Vec<(Operand, Connective)>,
    last: Option<Operand>,
}

impl Frame {
    fn push_operand(&mut self, operand: Operand) -> Option<()> {
        if self.last.is_some() {
            self.push_connective(Connective::And)?;
        }
        self.last = Some(operand);
        Some(())
    }

    fn push_connective(&mut self, connective: Connective) -> Option<()> {
        if matches!(connective, Connective::Near(_)) && !self.last.as_ref()?.is_phrase() {
            return None;
        }
        let left = self.reduce(precedence(connective))?;
        self.waiting.push((left, connective));
        Some(())
    }

    fn reduce(&mut self, least_precedence: u8) -> Option<Operand> {
        let mut right = self.last.take()?;
        while let Some((left, connective)) = self
            .waiting
            .pop_if(|it| precedence(it.1) >= least_precedence)
        {
            right = left.join(connective, right)?;
        }
        Some(right)
    }

    /// Passes the result, if there is one, to the enclosing frame.
    fn close(mut self, mut outer: Self) -> Option<Self> {
        if self.last.is_some() || !self.waiting.is_empty() {
            outer.push_operand(self.reduce(0)?)?;
        }
        Some(outer)
    }
}

/// Parses a query, and returns `None` if it has no phrase. `column` applies to phrases without a filter.
pub fn parse(
    options: &Options,
    store: &dyn Store,
    text: &[u8],
    column: Option<u32>,
) -> Result<Option<Expression>> {
    let malformed = || {
        Error::invalid(format!(
            "malformed MATCH expression: [{}]",
            String::from_utf8_lossy(text)
        ))
    };
    let too_large = || {
        Error::invalid(format!(
            "FTS expression tree is too large (maximum depth {MAX_DEPTH})"
        ))
    };
    let mut lexer = Lexer::new(options, store, text, column);
    let (mut frame, mut outer, mut phrases) = (Frame::default(), Vec::new(), Vec::new());
    // A column filter without a term closes a frame, but leaves its parenthesis open.
    let mut unclosed = 0_usize;
    loop {
        match lexer.next()? {
            Lexeme::Phrase(_) if phrases.len() > 1 << MAX_DEPTH => return Err(too_large()),
            Lexeme::Phrase(phrase) => {
                let node = Node::Group(phrases.len()..phrases.len() + 1, Vec::new());
                phrases.push(phrase);
                frame
                    .push_operand(Operand { node, depth: 1 })
                    .ok_or_else(malformed)?;
            }
            Lexeme::Connective(connective) => {
                frame.push_connective(connective).ok_or_else(malformed)?
            }
            Lexeme::Open if unclosed < MAX_PARENTHESES => {
                unclosed += 1;
                outer.push(std::mem::take(&mut frame));
            }
            Lexeme::Open | Lexeme::UnclosedQuote => return Err(malformed()),
            end @ (Lexeme::Close | Lexeme::End) => {
                unclosed = unclosed
                    .checked_sub(matches!(end, Lexeme::Close).into())
                    .ok_or_else(malformed)?;
                let Some(enclosing) = outer.pop() else { break };
                frame = frame.close(enclosing).ok_or_else(malformed)?;
            }
        }
    }
    let result = frame.close(Frame::default()).filter(|_| unclosed == 0);
    match result.ok_or_else(malformed)?.last {
        Some(root) if root.node.binary_height() > MAX_DEPTH => Err(too_large()),
        root => Ok(root.map(|root| Expression {
            root: root.node,
            phrases,
        })),
    }
}
