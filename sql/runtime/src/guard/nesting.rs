//! A single pass over a statement that finds its nesting depth, its [`Marks`] and its end.

use std::ops::Range;

use ferrolite_sql_text::lexer::{LexemeKind, Scanner, skip_empty_statements};

use super::{MAX_COMPOUND, MAX_DEPTH, MAX_QUERIES, Marks, Words, lowercase};

/// Upper bounds for the recursion depth of the parser.
///
/// The engine's parser and planner recurse for every level, and would eventually overflow the stack. A level is an
/// operator whose operands may contain the preceding operators; parentheses are counted separately. The count restarts
/// with the next operand of AND or OR and with the next element of a list, so a long list is not deep.
#[derive(Debug, Default)]
pub(super) struct Nesting {
    pub(super) levels: usize,
    pub(super) parentheses: usize,
    pub(super) queries: usize,
    pub(super) compound: usize,
    /// The first statement ends with a compound operator that has no right-hand query.
    pub(super) ends_early: bool,
    pub(super) marks: Marks,
    /// The statement's byte range, including its semicolon.
    pub(super) place: Range<usize>,
}

/// The depth within one pair of parentheses. A field ending in `done` is the greatest depth among the completed
/// siblings.
#[derive(Debug, Default)]
struct Depth {
    /// The parentheses contain a query or a join.
    is_query: bool,
    /// The level is a CASE expression, not a pair of parentheses.
    is_case: bool,
    /// The next tokens name tables.
    in_from: bool,
    element_done: usize,
    ors: usize,
    all_done: usize,
    ands: usize,
    operand_done: usize,
    operators: usize,
    /// The depth inside the parentheses of the current operand.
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

/// The effect of a keyword on the depth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Keyword {
    And,
    Or,
    /// Nests like an operator.
    Nesting,
    /// Begins a CASE expression.
    Case,
    /// Begins the next part of a CASE expression, which is no deeper than the previous part.
    Branch,
    /// Ends a CASE expression.
    End,
    /// A compound operator.
    Compound,
    /// Begins a query.
    Query,
    /// Table names follow.
    Tables,
    /// Ends a list of tables.
    NoTables,
    /// Ends a list of tables and begins a clause that is independent of the preceding expression.
    Clause,
    None,
}

impl Keyword {
    fn of(word: &str) -> Self {
        match lowercase(word, &mut [0; 9]) {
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

/// Returns the marks and the byte range of the first statement of `sql`, if it is too short to exceed a limit and needs
/// none of the other findings of [`Nesting`].
///
/// A token adds at most one level or one compound term, and only an opening parenthesis adds a query.
pub(super) fn shallow(sql: &str) -> Option<(Marks, Range<usize>)> {
    const { assert!(MAX_COMPOUND <= MAX_DEPTH) };
    let mut tokens = Scanner::new(sql);
    let first = tokens.next()?;
    // A trigger continues past its semicolons.
    let may_be_trigger = ["create", "explain", "query", "plan"];
    if first.kind != LexemeKind::Word || first.is_any(&may_be_trigger) {
        return None;
    }
    let mut marks = Marks::default();
    marks.note(first.text);
    let (mut count, mut parentheses, mut last) = (1, 0, first.text);
    for token in tokens.by_ref() {
        match token.kind {
            LexemeKind::Semicolon => break,
            LexemeKind::Punctuation => parentheses += usize::from(token.text == "("),
            _ => marks.note(token.inner()),
        }
        (count, last) = (count + 1, token.text);
        if count > MAX_COMPOUND {
            return None;
        }
    }
    let may_end_early = Keyword::of(last) == Keyword::Compound || last.eq_ignore_ascii_case("all");
    (parentheses <= MAX_QUERIES && !may_end_early).then_some((marks, first.start..tokens.offset()))
}

impl Nesting {
    /// Analyses the first statement of `sql`. It reads no further, because very many statements may follow.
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

    /// Analyses the tokens up to the next semicolon. Returns whether they end with a compound operator that has no
    /// right-hand query.
    fn add_statement(&mut self, tokens: &mut Scanner<'_>) -> bool {
        let mut open = vec![Depth::default()];
        let (mut queries, mut compound) = (0_usize, 0_usize);
        let mut is_first = false;
        let mut is_announced = false;
        let mut before = ("", 0);
        for token in tokens.take_while(|token| token.kind != LexemeKind::Semicolon) {
            let word = token.inner();
            // A quoted name may be that of a function or a schema.
            self.marks.note(word);
            let (last, last_end) = std::mem::replace(&mut before, (token.text, token.end()));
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
                // The rest of an operator of several characters.
                "|" | "<" | ">" | "="
                    if last_end == token.start
                        && matches!(last, "|" | "<" | ">" | "=" | "!" | "-") => {}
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

/// Closes the innermost level.
fn close(open: &mut Vec<Depth>) {
    let inner = open.pop().map_or(0, |inner| inner.element());
    if let Some(around) = open.last_mut() {
        around.inner = around.inner.max(inner);
    }
}
