//! Combines the runs of a simple INSERT into statements of many rows, which take a third of the time.

use ferrolite_sql_text::lexer::{Lexeme, LexemeKind, Scanner};

/// Returns the statement with `rows` copies of its row. That row must be its end, and consist of `width` parameters that
/// are numbered in order.
pub(super) fn with_rows(sql: &str, width: usize, rows: usize) -> Option<String> {
    let tokens: Vec<_> = Scanner::new(sql).take_while(|it| !it.is(";")).collect();
    let values = tokens.len().checked_sub(2 * width + 2)?;
    let (head, [keyword, open, items @ .., close]) = tokens.split_at(values) else {
        return None;
    };
    let begins_plainly = match head {
        [insert, or, action, ..] if or.is("OR") => {
            insert.is("INSERT") && action.is_any(&["IGNORE", "REPLACE"])
        }
        [first, ..] => first.is_any(&["INSERT", "REPLACE"]),
        [] => false,
    };
    let is_query = |it: &Lexeme<'_>| it.is_any(&["SELECT", "VALUES", "WITH"]);
    let is_simple = begins_plainly
        && !head
            .iter()
            .any(|it| is_query(it) || it.kind == LexemeKind::Parameter)
        && keyword.is("VALUES")
        && open.is("(")
        && close.is(")")
        && items.iter().skip(1).step_by(2).all(|it| it.is(","))
        && are_in_order(&items.iter().step_by(2).collect::<Vec<_>>());
    if !is_simple {
        return None;
    }
    let head: Vec<_> = head.iter().map(|it| it.text).collect();
    let row = format!("({})", vec!["?"; width].join(","));
    Some(format!(
        "{} VALUES {}",
        head.join(" "),
        vec![row; rows].join(",")
    ))
}

/// Whether the first item is the first parameter, and so on.
fn are_in_order(items: &[&Lexeme<'_>]) -> bool {
    items.iter().enumerate().all(|(index, item)| {
        let is_new = || !items.iter().take(index).any(|it| it.text == item.text);
        item.kind == LexemeKind::Parameter
            && match item.text.strip_prefix('?') {
                Some(number) => number.is_empty() || number.parse() == Ok(index + 1),
                None => is_new(),
            }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_row_of_parameters_in_order_is_repeated() {
        let combined = |sql| with_rows(sql, 2, 2);
        for (sql, head) in [
            ("insert into t values (?, ?);", "insert into t"),
            (
                "REPLACE INTO \"a b\"(x, y) VALUES(:x, :y) -- c",
                "REPLACE INTO \"a b\" ( x , y )",
            ),
            (
                "INSERT OR IGNORE INTO main.t VALUES (?1, ?2)",
                "INSERT OR IGNORE INTO main . t",
            ),
        ] {
            assert_eq!(combined(sql), Some(format!("{head} VALUES (?,?),(?,?)")));
        }
        for sql in [
            "INSERT INTO t VALUES (?2, ?1)",
            "INSERT INTO t VALUES (:a, :a)",
            "INSERT INTO t VALUES (? + ?)",
            "INSERT INTO t VALUES (?, ?, 1)",
            "INSERT INTO t VALUES (1, 2), (?, ?)",
            "INSERT INTO t VALUES (?, ?) RETURNING a",
            "INSERT INTO t SELECT * FROM u UNION ALL VALUES (?, ?)",
            "INSERT OR FAIL INTO t VALUES (?, ?)",
            "UPDATE t SET (a, b) = (?, ?)",
        ] {
            assert_eq!(combined(sql), None, "{sql}");
        }
    }
}
