//! Syntax that the engine's parser accepts and SQLite's parser rejects. SQLite parses every view and trigger when it opens a file.

use ferrolite_sql_syntax::ast::scope::{EMPTY_SCHEMA, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::ast::{clauses, properties, triggers, upserts};
use ferrolite_sql_text::lexer::{Lexeme, Scanner};
use turso_parser::ast::{
    Distinctness, Expr, FrameBound, FromClause, FunctionTail, InsertBody, Name, OneSelect, Over,
    QualifiedName, Select, SelectTable, Set, Stmt, UpsertDo, Window, WindowDef,
};

use super::{refuse, without_nulls_order};

/// SQLite's limits.
const MAX_ARGUMENTS: usize = 1000;
const MAX_FROM_TERMS: usize = 200;

fn near(token: &str) -> Result {
    refuse(format!("near \"{token}\": syntax error"))
}

/// Checks for syntax that leaves no trace in the AST.
pub(super) fn tokens(sql: &str) -> Result {
    let all: Vec<Lexeme<'_>> = Scanner::new(sql).collect();
    let mut rest = all.as_slice();
    while let [first, following @ ..] = rest {
        let is_operator = first.is_any(&["union", "except", "intersect"]);
        let begins_query = |next: &Lexeme<'_>| next.is_any(&["all", "select", "values"]);
        match following {
            [] if first.is(",") => return refuse("incomplete input"),
            [next, ..] if first.is(",") && matches!(next.text, "," | ")" | ";") => {
                return near(next.text);
            }
            [next, ..] if first.is("&") && next.is("&") => return near("&"),
            [next, ..] if first.is("@") && next.is(">") => {
                return refuse("unrecognized token: \"@\"");
            }
            _ if is_operator && !following.first().is_some_and(begins_query) => {
                return near(first.text);
            }
            // RAISE without an action, and not a table of that name.
            [raise, open, message, ..]
                if raise.is("raise")
                    && open.is("(")
                    && message.text.starts_with('\'')
                    && !(first.is("table") || first.is("into") || first.is("on")) =>
            {
                return near(message.text);
            }
            [dot, word, ..] if runs_into_word(first, dot, word) => {
                return refuse(format!(
                    "unrecognized token: \"{}.{}\"",
                    first.text, word.text
                ));
            }
            _ => {}
        }
        rest = following;
    }
    Ok(())
}

/// Checks for the engine's WITH clause after the columns of an index.
pub(super) fn index_options(sql: &str) -> Result {
    let mut pairs = Scanner::new(sql).zip(Scanner::new(sql).skip(1));
    match pairs.find(|(close, word)| close.is(")") && word.is("with")) {
        Some((_, word)) => near(word.text),
        None => Ok(()),
    }
}

/// Whether a word other than an exponent directly follows a number's decimal point, as in `1.a`.
fn runs_into_word(number: &Lexeme<'_>, dot: &Lexeme<'_>, word: &Lexeme<'_>) -> bool {
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    is_digits(number.text)
        && dot.is(".")
        && word.start == dot.end()
        && word
            .text
            .starts_with(|c: char| c.is_alphabetic() || c == '_')
        && !word.text.strip_prefix(['e', 'E']).is_some_and(is_digits)
}

/// Checks the AST of a definition. Only a temporary object may name the database `temp`.
pub(super) fn tree(stmt: &Stmt, is_temporary: bool) -> Result {
    let scope = Scope::of(&EMPTY_SCHEMA);
    let syntax = |kind: &str, name: &QualifiedName| Syntax {
        object: format!("{kind} {}", name.name.as_str()),
        is_temporary,
    };
    match stmt.clone() {
        Stmt::CreateView {
            view_name,
            mut select,
            ..
        } => visit::select(&mut select, &scope, &mut syntax("view", &view_name)),
        Stmt::CreateTrigger {
            trigger_name,
            when_clause,
            commands,
            ..
        } => {
            let mut syntax = syntax("trigger", &trigger_name);
            if let Some(mut when) = when_clause {
                visit::expr(&mut when, &scope, &mut syntax)?;
            }
            commands.into_iter().try_for_each(|command| {
                let mut checked = Ok(());
                triggers::as_statement(command, |stmt| {
                    checked = syntax.command(stmt, &scope);
                    Ok(())
                });
                checked
            })
        }
        mut other => visit::statement(&mut other, &scope, &mut Syntax::default()),
    }
}

#[derive(Default)]
struct Syntax {
    /// The kind and name of a view or trigger. Empty for other objects, which may have no subqueries at all.
    object: String,
    is_temporary: bool,
}

impl Syntax {
    fn command(&mut self, stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
        match stmt {
            Stmt::Update(update) => {
                assignments(&update.sets)?;
                update.from.iter().try_for_each(|from| self.from(from))?;
            }
            Stmt::Insert {
                body: InsertBody::Select(select, upsert),
                ..
            } => {
                // SQLite would read ON CONFLICT as the start of a join condition.
                if upsert.is_some() && ends_with_table(select) {
                    return near("DO");
                }
                for upsert in upserts::clauses(upsert.as_deref()) {
                    if let Some(index) = &upsert.index {
                        without_nulls_order(&index.targets)?;
                    }
                    if let UpsertDo::Set { sets, .. } = &upsert.do_clause {
                        assignments(sets)?;
                    }
                }
            }
            _ => {}
        }
        visit::statement(stmt, scope, self)
    }

    fn from(&self, from: &FromClause) -> Result {
        if from.joins.len() >= MAX_FROM_TERMS {
            return refuse(format!("too many FROM clause terms, max: {MAX_FROM_TERMS}"));
        }
        clauses::tables(from).try_for_each(|(table, _)| match table {
            SelectTable::Table(name, ..) | SelectTable::TableCall(name, ..) => self.table(name),
            SelectTable::Select { lateral: true, .. } => near("SELECT"),
            SelectTable::Select { .. } => Ok(()),
            SelectTable::Sub(inner, _) => self.from(inner),
        })
    }

    fn table(&self, name: &QualifiedName) -> Result {
        let database = name.namespace.as_ref().map_or("main", Name::as_str);
        let is = |name: &str| database.eq_ignore_ascii_case(name);
        let reads_any = self.object.starts_with("view");
        if is("main") || self.is_temporary && (reads_any || is("temp")) || self.object.is_empty() {
            return Ok(());
        }
        refuse(format!(
            "{} cannot reference objects in database {database}",
            self.object
        ))
    }
}

impl Visitor for Syntax {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        match &*expr {
            Expr::Default => near("DEFAULT")?,
            Expr::InTable { rhs, .. } => self.table(rhs)?,
            Expr::InList { lhs, rhs, .. } => list(lhs, rhs)?,
            Expr::FunctionCallStar { filter_over, .. } => over(filter_over)?,
            Expr::FunctionCall {
                name,
                distinctness,
                args,
                order_by,
                within_group,
                filter_over,
            } => {
                let (name, is_window) = (name.as_str(), filter_over.over_clause.is_some());
                if args.len() > MAX_ARGUMENTS {
                    return refuse(format!("too many arguments on function {name}"));
                }
                if !within_group.is_empty() {
                    near("(")?;
                }
                if is_window && *distinctness == Some(Distinctness::Distinct) {
                    return refuse("DISTINCT is not supported for window functions");
                }
                if is_window && !order_by.is_empty() {
                    return refuse(format!(
                        "ORDER BY may not be used with non-aggregate {name}()"
                    ));
                }
                over(filter_over)?;
            }
            _ => {}
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        let mut ends_with_values = false;
        for member in properties::members(select) {
            ends_with_values = matches!(member, OneSelect::Values(_));
            if let OneSelect::Select {
                from,
                window_clause,
                ..
            } = member
            {
                from.iter().try_for_each(|from| self.from(from))?;
                windows(window_clause)?;
            }
        }
        match ends_with_values {
            true if !select.order_by.is_empty() => near("ORDER"),
            true if select.limit.is_some() => near("LIMIT"),
            _ => Ok(()),
        }
    }
}

/// The number of values in a row value; 1 for any other expression. None for a subquery, whose columns are counted later.
pub(super) fn width(expr: &Expr) -> Option<usize> {
    match expr {
        Expr::Parenthesized(values) => match values.as_slice() {
            [only] => width(only),
            _ => Some(values.len()),
        },
        Expr::Subquery(_) => None,
        _ => Some(1),
    }
}

fn ends_with_table(select: &Select) -> bool {
    let last = select.body.compounds.last();
    let OneSelect::Select {
        from: Some(from),
        where_clause: None,
        group_by: None,
        window_clause,
        ..
    } = last.map_or(&select.body.select, |part| &part.select)
    else {
        return false;
    };
    window_clause.is_empty()
        && select.order_by.is_empty()
        && select.limit.is_none()
        && from
            .joins
            .last()
            .is_none_or(|join| join.constraint.is_none())
}

fn assignments(sets: &[Set]) -> Result {
    for set in sets {
        let columns = set.col_names.len();
        if let Some(values) = width(&set.expr).filter(|values| columns > 1 && *values != columns) {
            return refuse(format!("{columns} columns assigned {values} values"));
        }
    }
    Ok(())
}

fn list(lhs: &Expr, elements: &[Box<Expr>]) -> Result {
    let Some(expected) = width(lhs).filter(|terms| *terms > 1) else {
        return Ok(());
    };
    let mut widths = elements.iter().map(|element| width(element).unwrap_or(1));
    match widths.find(|terms| *terms != expected) {
        Some(terms) => refuse(format!(
            "IN(...) element has {terms} term{} - expected {expected}",
            if terms == 1 { "" } else { "s" }
        )),
        None => Ok(()),
    }
}

fn over(tail: &FunctionTail) -> Result {
    match tail.over_clause.as_deref() {
        Some(Over::Window(window)) => frame(window),
        _ => Ok(()),
    }
}

/// A frame may not start after its end.
fn frame(window: &Window) -> Result {
    let Some(frame) = &window.frame_clause else {
        return Ok(());
    };
    match (&frame.start, &frame.end) {
        (FrameBound::CurrentRow | FrameBound::Following(_), Some(FrameBound::Preceding(_)))
        | (FrameBound::Following(_), None | Some(FrameBound::CurrentRow)) => {
            refuse("unsupported frame specification")
        }
        _ => Ok(()),
    }
}

/// Checks a WINDOW clause. SQLite's parser resolves the base of every window but the first.
fn windows(definitions: &[WindowDef]) -> Result {
    for (nth, WindowDef { window, .. }) in definitions.iter().enumerate() {
        frame(window)?;
        let Some(name) = window.base.as_ref().filter(|_| nth > 0) else {
            continue;
        };
        let name = name.as_str();
        let mut earlier = definitions.iter().take(nth);
        let Some(base) = earlier.find(|it| it.name.as_str().eq_ignore_ascii_case(name)) else {
            return refuse(format!("no such window: {name}"));
        };
        let overridden = if !window.partition_by.is_empty() {
            "PARTITION clause"
        } else if !window.order_by.is_empty() && !base.window.order_by.is_empty() {
            "ORDER BY clause"
        } else if base.window.frame_clause.is_some() {
            "frame specification"
        } else {
            continue;
        };
        return refuse(format!("cannot override {overridden} of window: {name}"));
    }
    Ok(())
}
