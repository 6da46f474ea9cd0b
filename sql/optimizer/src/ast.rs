//! What the rules use to read, build and traverse ASTs, in addition to [`ferrolite_sql_syntax::ast`].

pub(crate) mod build;
pub(crate) mod clauses;
pub(crate) mod visitors;
