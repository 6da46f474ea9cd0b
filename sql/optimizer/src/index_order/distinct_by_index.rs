//! DISTINCT by an index: a scan seeks past a long run of duplicates.
//!
//! ```sql
//! SELECT DISTINCT shelf FROM book    -- an index that begins with shelf
//! ```
//!
//! The engine looks up every row in a hash table. If the result columns are the leading columns of the index that is
//! scanned, all rows up to the next value are duplicates too. A seek costs as much as several steps, so it follows only
//! a number of duplicates in a row. Those are recognized by a comparison with the previous row, which is cheaper than the
//! lookup.

use ferrolite_sql_bytecode::instructions::{copy, if_positive, integer, read_column, set_null};
use ferrolite_sql_bytecode::programs::{self, address, at, goto, instructions, target};
use ferrolite_sql_bytecode::seeks::Bound;
use ferrolite_sql_bytecode::{Affinity, CmpInsFlags, HashDistinctData, Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

use super::scan::{self, Scan};

/// The number of consecutive duplicates after which the scan seeks.
const MAX_DUPLICATES: i64 = 4;

/// A duplicate test whose keys are leading columns of an index.
struct Distinct {
    test: usize,
    data: Box<HashDistinctData>,
    scan: Scan,
    /// The number of leading index columns whose values determine the keys.
    columns: usize,
}

fn find(program: &PreparedProgram) -> impl Iterator<Item = Distinct> {
    let all = instructions(program).enumerate();
    all.filter_map(|(test, instruction)| match instruction {
        Insn::HashDistinct { data } => distinct(program, test, data),
        _ => None,
    })
}

fn distinct(program: &PreparedProgram, test: usize, data: &HashDistinctData) -> Option<Distinct> {
    let registers = data.key_start_reg..data.key_start_reg + data.num_keys;
    let (loads, first) = scan::loads(program, test, registers)?;
    let scan = Scan::around(program, loads.first()?.cursor, test)?;
    let index = scan.index.as_ref()?;
    let mut columns = scan.fixed_columns();
    let mut positions = Vec::new();
    for (load, collation) in loads.iter().zip(&data.collations) {
        let position = load.column.filter(|_| load.cursor == scan.cursor)?;
        (index.columns.get(position)?.collation == *collation).then_some(())?;
        positions.push(position);
    }
    while positions.contains(&columns) {
        columns += 1;
    }
    let is_prefix = positions.len() == loads.len() && positions.iter().all(|it| *it < columns);
    let is_filter = |address| at(program, address).is_some_and(|it| only_filters(it, scan.step));
    let applies = is_prefix
        && address(data.target_pc) == Some(scan.step)
        && (scan.body..first).all(is_filter);
    applies.then(|| Distinct {
        test,
        data: Box::new(data.clone()),
        scan,
        columns,
    })
}

/// Whether an instruction has no side effect, and jumps nowhere but to the step of the loop.
fn only_filters(instruction: &Insn, step: usize) -> bool {
    match instruction {
        Insn::Eq { target_pc, .. }
        | Insn::Ne { target_pc, .. }
        | Insn::Lt { target_pc, .. }
        | Insn::Le { target_pc, .. }
        | Insn::Gt { target_pc, .. }
        | Insn::Ge { target_pc, .. }
        | Insn::If { target_pc, .. }
        | Insn::IfNot { target_pc, .. }
        | Insn::IsNull { target_pc, .. }
        | Insn::NotNull { target_pc, .. } => address(*target_pc) == Some(step),
        Insn::Column { .. }
        | Insn::ColumnRange { .. }
        | Insn::DeferredSeek { .. }
        | Insn::IdxRowId { .. }
        | Insn::RealAffinity { .. } => true,
        _ => false,
    }
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    find(program).next().is_some()
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    for found in find(program).collect::<Vec<_>>() {
        let Distinct {
            test,
            mut data,
            scan,
            columns,
        } = found;
        let (keys, key_count) = (data.key_start_reg, data.num_keys);
        let [left, key, previous] =
            [1, columns, key_count].map(|count| programs::allocate(program, count));
        let restart = integer(MAX_DUPLICATES, left);
        programs::insert_before(program, scan.open, [restart.clone(), set_null(previous)])?;
        let start = programs::len(program);
        let lookup = start + key_count + 1;
        let duplicate = lookup + 4;
        programs::replace(program, test, goto(start))?;
        let comparisons = data.collations.iter().take(key_count).enumerate();
        let comparisons = comparisons.map(|(offset, collation)| Insn::Ne {
            lhs: keys + offset,
            rhs: previous + offset,
            target_pc: target(lookup),
            flags: CmpInsFlags::default()
                .with_affinity(Affinity::Blob)
                .jump_if_null(),
            collation: *collation,
        });
        programs::append(program, comparisons);
        data.target_pc = target(duplicate);
        let block = [
            goto(duplicate),
            copy(keys, previous, key_count),
            Insn::HashDistinct { data },
            restart.clone(),
            goto(test + 1),
            if_positive(left, target(scan.step)),
        ];
        let prefix = (0..columns).map(|column| read_column(scan.cursor, column, key + column));
        programs::append(program, block.into_iter().chain(prefix));
        let past = Bound {
            register: key,
            count: columns,
            is_inclusive: false,
        };
        let seek = scan.seek(scan.is_forward, Some(past), scan.exit);
        programs::append(program, [restart, seek, goto(scan.top)]);
    }
    Ok(())
}
