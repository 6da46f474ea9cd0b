//! Statement atomicity: the effect of a failed statement on its transaction.

mod conflict_clauses;
mod random_statements;
mod savepoints;
mod statement_rollback;
