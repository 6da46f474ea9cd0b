//! Mutants of the comparison and the rowids of concurrent transactions.

use super::{Mutant, expression, text};

const REPLAY: &str = "sql/src/session/replay.rs";

macro_rules! uncompared {
    ($name:literal, $what:literal, $from:literal, $to:literal) => {
        Mutant {
            name: concat!("replay-ignores-", $name),
            defect: concat!("a replay does not compare ", $what),
            edits: &[expression(REPLAY, $from, $to)],
        }
    };
}

#[rustfmt::skip]
pub(super) const MUTANTS: &[Mutant] = &[
    uncompared!("results", "anything", "result(&it) == result(recorded)", "true"),
    uncompared!("nulls", "the places of NULLs", "digest.add(0_u8)", "()"),
    uncompared!("integers", "integers", "digest.add((1_u8, integer))", "digest.add(1_u8)"),
    uncompared!("reals", "reals", "digest.add((2_u8, real.to_bits()))", "digest.add(2_u8)"),
    uncompared!("texts", "texts", "digest.add((3_u8, text))", "digest.add(3_u8)"),
    uncompared!("blobs", "blobs", "digest.add((4_u8, blob))", "digest.add(4_u8)"),
    uncompared!("counts", "row counts", "digest.add((5_u8, session.changes()))", "digest.add(5_u8)"),
    uncompared!("rowids", "the last rowid", "digest.add(session.last_insert_rowid())", "()"),
    uncompared!("errors", "errors", "digest.add((6_u8, error.code(), error.to_string()))", "digest.add(6_u8)"),
    Mutant {
        name: "replay-ignores-schema",
        defect: "a replay accepts a changed schema",
        edits: &[expression("node/src/sessions/concurrent/transcript.rs", "schema_version != self.schema_version", "false")],
    },
    Mutant {
        name: "replay-reuses-rowids",
        defect: "a replay uses a rowid that another row has had",
        edits: &[text("sql/runtime/src/engine/rowids.rs", "if reserved >= natural {", "if ON || reserved >= natural {")],
    },
    Mutant {
        name: "replay-ignores-order",
        defect: "a transaction that depends on the order of rowids fills a gap",
        edits: &[expression("sql/runtime/src/engine/rowids.rs", "self.has_carrier(&self.ordered)", "false")],
    },
    Mutant {
        name: "replay-ignores-order-reads",
        defect: "a replay fills a gap after a writer has read the order of the rowids",
        edits: &[expression("sql/runtime/src/engine/rowids.rs", "order_read < *commit", "true")],
    },
];
