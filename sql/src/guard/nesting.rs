//! How deep a statement is nested, which words it has that matter, and where it ends.

use std::ops::Range;

use ferrolite_sql_text::lexer::{LexemeKind, Scanner, skip_empty_statements};

use super::{Marks, Words};

/// Functions of the engine that read numbers in their bytes as the machine's own, whichever way round that is.
const VECTOR_FUNCTIONS: &[&str] = &[
    "vector",
    "vector32",
    "vector32_sparse",
    "vector64",
    "vector8",
    "vector1bit",
    "vector_extract",
    "vector_distance_cos",
    "vector_distance_l2",
    "vector_distance_jaccard",
    "vector_distance_dot",
    "vector_concat",
    "vector_slice",
];

/// Upper bounds of how deep the parser has to descend.
///
/// The engine's parser and planner call themselves for every level, and a thread's stack ends at some level. A level is an
/// operator that the ones before it may be operands of; pairs of brackets are counted by themselves. AND and OR begin anew with their next operand, and a comma
/// with the next element of a list: a long list is not deep.
#[derive(Debug, Default)]
pub(super) struct Nesting {
    pub(super) levels: usize,
    pub(super) parentheses: usize,
    pub(super) queries: usize,
    pub(super) compound: usize,
    /// A query is missing at the end of the first statement.
    pub(super) ends_early: bool,
    /// A vector function is called.
    pub(super) vectors: bool,
    pub(super) marks: Marks,
    /// Where the statement stands, with its semicolon.
    pub(super) place: Range<usize>,
}

/// How deep it is in a pair of brackets. What is called `done` is the deepest so far that stands beside the present one.
#[derive(Debug, Default)]
struct Depth {
    /// The brackets hold a query, or tables that are joined.
    is_query: bool,
    /// It is a CASE, and no pair of brackets.
    is_case: bool,
    /// The next words name tables.
    in_from: bool,
    element_done: usize,
    ors: usize,
    all_done: usize,
    ands: usize,
    operand_done: usize,
    operators: usize,
    /// In the brackets of the present operand.
    inner: usize,
}

impl Depth {
    fn operand(&self) -> usize {
        self.operand_done.max(self.operators + self.inner)
    }

    fn all(&self) -> usize {
        self.all_done.max(self.ands + self.operand())
    }

    fn element(&self) -> usize {
        self.element_done.max(self.ors + self.all())
    }

    fn next_operand(&mut self) {
        self.operand_done = self.operand();
        (self.operators, self.inner) = (0, 0);
        self.ands += 1;
    }

    fn next_all(&mut self) {
        self.all_done = self.all();
        (self.ands, self.operand_done, self.operators, self.inner) = (0, 0, 0, 0);
        self.ors += 1;
    }

    fn next_element(&mut self) {
        *self = Self {
            is_query: self.is_query,
            is_case: self.is_case,
            in_from: self.in_from,
            element_done: self.element(),
            ..Self::default()
        };
    }
}

/// What a word says of the depth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Keyword {
    And,
    Or,
    /// It nests like an operator does.
    Nesting,
    /// A CASE begins.
    Case,
    /// The next part of a CASE begins, which is no deeper than the one before.
    Branch,
    /// A CASE ends.
    End,
    /// It puts queries together.
    Compound,
    /// A query begins with it.
    Query,
    /// Tables are named behind it.
    Tables,
    /// No tables are named behind it any more.
    NoTables,
    /// As well, and what follows is no part of what stands before.
    Clause,
    None,
}

impl Keyword {
    fn of(word: &str) -> Self {
        let mut small = [0; 9];
        let Some(small) = small.get_mut(..word.len()) else {
            return Self::None;
        };
        small.copy_from_slice(word.as_bytes());
        small.make_ascii_lowercase();
        match &*small {
            b"and" => Self::And,
            b"or" => Self::Or,
            b"case" => Self::Case,
            b"when" | b"then" | b"else" => Self::Branch,
            b"end" => Self::End,
            b"collate" | b"escape" | b"explain" | b"glob" | b"in" | b"is" | b"isnull" | b"like"
            | b"match" | b"not" | b"notnull" | b"regexp" => Self::Nesting,
            b"except" | b"intersect" | b"union" => Self::Compound,
            b"select" | b"values" | b"with" => Self::Query,
            b"from" | b"join" => Self::Tables,
            b"group" | b"having" | b"limit" | b"order" | b"where" | b"window" => Self::Clause,
            b"on" | b"set" => Self::NoTables,
            _ => Self::None,
        }
    }
}

impl Nesting {
    /// Of the first statement of a text, which may be the first of very many: no more than that is read.
    pub(super) fn of(sql: &str) -> Self {
        let mut found = Self::default();
        let statement = skip_empty_statements(sql);
        let start = sql.len() - statement.len();
        let mut tokens = Scanner::new(statement);
        let mut in_trigger = begins_trigger(statement);
        found.ends_early = found.add_statement(&mut tokens);
        while in_trigger && !tokens.rest().is_empty() {
            // A trigger continues past its semicolons, up to the one after its END.
            in_trigger = !is_first(tokens.rest(), "end");
            found.add_statement(&mut tokens);
        }
        found.place = start..start + tokens.offset();
        found
    }

    /// Answers whether the statement ends where UNION or its like has announced another query.
    fn add_statement(&mut self, tokens: &mut Scanner<'_>) -> bool {
        let mut open = vec![Depth::default()];
        let (mut queries, mut compound) = (0_usize, 0_usize);
        let (mut may_be_vector, mut is_first) = (false, false);
        let mut is_announced = false;
        for token in tokens.take_while(|token| token.kind != LexemeKind::Semicolon) {
            let word = token.inner();
            // A quoted name may be that of a function or a schema.
            self.marks.note(word);
            self.vectors |= may_be_vector && word == "(";
            may_be_vector = word.starts_with(['v', 'V'])
                && VECTOR_FUNCTIONS
                    .iter()
                    .any(|function| word.eq_ignore_ascii_case(function));
            let was_first = std::mem::replace(&mut is_first, word == "(");
            let is_nested = open.len() > 1;
            let Some(here) = open.last_mut() else {
                return false;
            };
            let was_announced = std::mem::take(&mut is_announced);
            if token.is_quoted() || token.kind == LexemeKind::Parameter {
                continue;
            }
            match word {
                "(" => {
                    let is_query = here.in_from;
                    queries += usize::from(is_query);
                    open.push(Depth {
                        is_query,
                        in_from: is_query,
                        ..Depth::default()
                    });
                    self.parentheses = self.parentheses.max(open.len() - 1);
                }
                ")" if is_nested => {
                    while open.len() > 2 && open.last().is_some_and(|here| here.is_case) {
                        close(&mut open);
                    }
                    let is_query = open.last().is_some_and(|here| here.is_query);
                    queries -= usize::from(is_query);
                    close(&mut open);
                }
                "," => here.next_element(),
                ")" | "." | "#" => {}
                word if word.starts_with(['$', ':', '@']) => {}
                _ if token.kind == LexemeKind::Punctuation => here.operators += 1,
                word => match Keyword::of(word) {
                    Keyword::And => here.next_operand(),
                    Keyword::Or => here.next_all(),
                    Keyword::Nesting => here.operators += 1,
                    Keyword::Case => {
                        here.operators += 1;
                        open.push(Depth {
                            is_case: true,
                            ..Depth::default()
                        });
                    }
                    Keyword::Branch if here.is_case => here.next_element(),
                    Keyword::Branch => here.operators += 1,
                    Keyword::End if here.is_case => close(&mut open),
                    Keyword::End => {}
                    Keyword::Compound => {
                        here.operators += 1;
                        compound += 1;
                        is_announced = true;
                    }
                    Keyword::Query => {
                        if was_first && !here.is_query {
                            here.is_query = true;
                            queries += 1;
                        }
                        here.in_from = false;
                    }
                    Keyword::Tables => {
                        here.operators += 1;
                        here.in_from = true;
                    }
                    Keyword::NoTables => here.in_from = false,
                    Keyword::Clause => {
                        here.next_element();
                        here.in_from = false;
                    }
                    Keyword::None => {
                        is_announced = was_announced && word.eq_ignore_ascii_case("all");
                    }
                },
            }
            self.queries = self.queries.max(queries);
        }
        while open.len() > 1 {
            close(&mut open);
        }
        let whole = open.first().map_or(0, Depth::element);
        self.levels = self.levels.max(whole);
        self.compound = self.compound.max(compound);
        is_announced
    }
}

fn is_first(text: &str, wanted: &str) -> bool {
    let first = Words::of(text).next();
    first.is_some_and(|word| word.eq_ignore_ascii_case(wanted))
}

fn begins_trigger(text: &str) -> bool {
    let mut words = Words::of(text).skip_while(|word| {
        let before = ["explain", "query", "plan"];
        before.iter().any(|one| word.eq_ignore_ascii_case(one))
    });
    let mut next = || words.next().unwrap_or_default().to_ascii_lowercase();
    if next() != "create" {
        return false;
    }
    match next().as_str() {
        "temp" | "temporary" => next() == "trigger",
        word => word == "trigger",
    }
}

/// Leaves the innermost brackets.
fn close(open: &mut Vec<Depth>) {
    let inner = open.pop().map_or(0, |inner| inner.element());
    if let Some(around) = open.last_mut() {
        around.inner = around.inner.max(inner);
    }
}
