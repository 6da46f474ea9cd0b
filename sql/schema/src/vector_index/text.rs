//! The stored form of a vector index.
//!
//! ```sql
//! CREATE INDEX i ON t(libsql_vector_idx(e, 'metric=l2')) WHERE a > 1
//! CREATE INDEX i ON t(e) WHERE 0 AND 'libsql_vector_idx metric=l2' AND (a > 1)
//! ```

use ferrolite_search::vector::index_metric;
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::virtual_tables::store::engine_error;
use ferrolite_sql_syntax::parser;
use ferrolite_sql_syntax::parser::balance_and_or::EditedText;
use ferrolite_sql_text::lexer::{Lexeme, LexemeKind, Scanner};
use turso_parser::ast::{Expr, Literal, Stmt};

use super::{MARKER, invalid};

pub(super) const NOT_A_COLUMN: &str = "libsql_vector_idx first argument must be a column token";

/// Returns the stored form if `sql` begins with a CREATE INDEX in libSQL's syntax.
pub fn stored(sql: &str) -> Result<Option<EditedText>> {
    let tokens = Scanner::new(sql).take_while(|token| !token.is(";"));
    if !tokens.clone().take(3).any(|token| token.is("index"))
        || !tokens
            .clone()
            .any(|token| token.inner().eq_ignore_ascii_case(MARKER))
    {
        return Ok(None);
    }
    let Some(Stmt::CreateIndex { columns, .. }) = parser::definition(sql) else {
        return Ok(None);
    };
    let Some(arguments) = columns.iter().find_map(|key| arguments(&key.expr)) else {
        return Ok(None);
    };
    let [key] = &*columns else {
        return Err(invalid(
            "must contain exactly one column wrapped into the libsql_vector_idx function",
        ));
    };
    if matches!(*key.expr, Expr::Collate(..)) {
        return Err(invalid("collation in expression is forbidden"));
    }
    let Some(column @ (Expr::Id(_) | Expr::Name(_))) = arguments.first().map(AsRef::as_ref) else {
        return Err(invalid(NOT_A_COLUMN));
    };
    let mut marker = MARKER.to_owned();
    for option in arguments.iter().skip(1) {
        let Expr::Literal(Literal::String(option)) = &**option else {
            return Err(invalid("all arguments after first must be strings"));
        };
        let option = option.trim_matches('\'');
        index_metric([option]).map_err(engine_error)?;
        marker.extend([" ", option]);
    }
    Ok(edit(
        sql,
        &Vec::from_iter(tokens),
        &format!("({column}) WHERE 0 AND '{marker}'"),
    ))
}

fn arguments(key: &Expr) -> Option<&[Box<Expr>]> {
    match key {
        Expr::FunctionCall { name, args, .. } if name.as_str().eq_ignore_ascii_case(MARKER) => {
            Some(args)
        }
        Expr::Collate(inner, _) => arguments(inner),
        Expr::Parenthesized(list) if list.len() == 1 => arguments(list.first()?),
        _ => None,
    }
}

/// Replaces everything from the list of keys on, and appends the original condition.
fn edit(sql: &str, tokens: &[Lexeme<'_>], replacement: &str) -> Option<EditedText> {
    let (open, end) = (
        tokens.iter().find(|it| it.is("("))?.start,
        tokens.last()?.end(),
    );
    let mut text = format!("{}{replacement}", sql.get(..open)?);
    let mut condition = tokens
        .iter()
        .skip_while(|it| !(it.kind == LexemeKind::Word && it.is("where")));
    if let Some(first) = condition.nth(1) {
        text += &format!(" AND ({})", sql.get(first.start..end)?);
    }
    let mut edited = EditedText::default();
    edited.push(&text, end);
    edited.push(sql.get(end..)?, sql.len());
    Some(edited)
}
