//! The effects of each instruction on registers, cursors and the flow of control.

use limbo_core::vdbe::BranchOffset;
use limbo_core::vdbe::insn::{Insn, RegisterOrLiteral};
use limbo_core::{Func, PreparedProgram};

use super::keys;
use crate::instructions::numbered;
use crate::operands::branches;
use crate::programs::{address, instructions};

/// What an instruction does with a register or a cursor.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Access {
    /// It needs a written register or an open cursor.
    Need,
    /// It reads a register whose initial NULL has a meaning, such as a flag. Some instruction must write it.
    Test,
    /// It accepts any state.
    Mention,
    /// It writes the register or opens the cursor.
    Provide,
    /// It closes the cursor.
    Withdraw,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Effect {
    /// An access to consecutive registers: the first, and their number.
    Registers(Access, usize, usize),
    Cursor(Access, usize),
    /// The instruction may continue at an address.
    Jump(usize),
    /// The instruction stores an address in a register.
    Link {
        register: usize,
        target: usize,
    },
    /// The instruction may continue at an address that is stored in this register.
    Indirect(usize),
    /// A jump whose target is not an address.
    Unresolved,
    /// The instruction does not continue with the next one.
    Stop,
}

/// A program, reduced to the effects of its instructions.
#[derive(PartialEq)]
pub(crate) struct Summary {
    pub(crate) registers: usize,
    pub(crate) cursors: usize,
    /// The addresses of the checks of foreign keys.
    pub(super) key_checks: Vec<usize>,
    pub(super) waived_checks: usize,
    /// The addresses that follow a failure with `SQLITE_ERROR`, by which an edit refuses what follows.
    pub(super) refused: Vec<usize>,
    effects: Vec<Effect>,
    /// For each instruction, the position of its first effect, and finally the number of effects.
    starts: Vec<usize>,
}

impl Summary {
    pub(crate) fn of(program: &PreparedProgram) -> Self {
        let mut summary = Self {
            registers: program.max_registers,
            cursors: program.cursor_ref.len(),
            key_checks: numbered(program)
                .filter(|(_, it)| keys::is_check(it))
                .map(|it| it.0)
                .collect(),
            waived_checks: instructions(program)
                .filter(|it| keys::is_waived(it))
                .count(),
            refused: numbered(program)
                .filter(|(_, it)| matches!(it, Insn::Halt { err_code: 1, .. }))
                .map(|it| it.0 + 1)
                .collect(),
            effects: Vec::with_capacity(3 * program.insns.len()),
            starts: Vec::with_capacity(program.insns.len() + 1),
        };
        summary.starts.push(0);
        for (address, instruction) in instructions(program).enumerate() {
            summary.add_operands(instruction);
            summary.add_flow(instruction, address + 1);
            summary.starts.push(summary.effects.len());
        }
        summary
    }

    /// Returns the number of instructions.
    pub(super) fn len(&self) -> usize {
        self.starts.len() - 1
    }

    /// Returns the effects of an instruction, in the order in which they occur.
    pub(super) fn at(&self, address: usize) -> &[Effect] {
        match self.starts.get(address..address + 2) {
            Some(&[start, end]) => self.effects.get(start..end).unwrap_or_default(),
            _ => &[],
        }
    }

    fn add(&mut self, effect: Effect) -> &mut Self {
        self.effects.push(effect);
        self
    }

    fn reads(&mut self, first: usize, count: usize) -> &mut Self {
        self.add(Effect::Registers(Access::Need, first, count))
    }

    fn read(&mut self, register: usize) -> &mut Self {
        self.reads(register, 1)
    }

    fn test(&mut self, register: usize) -> &mut Self {
        self.add(Effect::Registers(Access::Test, register, 1))
    }

    fn mentions(&mut self, first: usize, count: usize) -> &mut Self {
        self.add(Effect::Registers(Access::Mention, first, count))
    }

    fn writes(&mut self, first: usize, count: usize) -> &mut Self {
        self.add(Effect::Registers(Access::Provide, first, count))
    }

    fn write(&mut self, register: usize) -> &mut Self {
        self.writes(register, 1)
    }

    fn cursor(&mut self, cursor: usize) -> &mut Self {
        self.add(Effect::Cursor(Access::Need, cursor))
    }

    fn open(&mut self, cursor: usize) -> &mut Self {
        self.add(Effect::Cursor(Access::Provide, cursor))
    }

    fn branch(&mut self, target: BranchOffset, effect: impl Fn(usize) -> Effect) -> &mut Self {
        self.add(address(target).map_or(Effect::Unresolved, effect))
    }

    #[rustfmt::skip]
    fn add_flow(&mut self, instruction: &Insn, next: usize) {
        use Effect::{Indirect, Jump, Link, Stop};
        match *instruction {
            Insn::Gosub { target_pc, return_reg: register } => {
                self.branch(target_pc, Jump).add(Link { register, target: next }).add(Stop)
            }
            Insn::Return { return_reg, can_fallthrough: true } => self.add(Indirect(return_reg)),
            Insn::Return { return_reg: register, .. } | Insn::EndCoroutine { yield_reg: register } => {
                self.add(Indirect(register)).add(Stop)
            }
            Insn::InitCoroutine { yield_reg: register, jump_on_definition, start_offset } => {
                self.branch(start_offset, |target| Link { register, target });
                self.branch(jump_on_definition, |target| Jump(if target == 0 { next } else { target })).add(Stop)
            }
            Insn::Yield { yield_reg: register, end_offset, .. } => {
                // A coroutine's own Yield has no end.
                if let Some(target @ 1..) = address(end_offset) {
                    self.add(Link { register, target });
                }
                self.add(Link { register, target: next }).add(Indirect(register)).add(Stop)
            }
            Insn::Goto { .. } | Insn::Init { .. } | Insn::Jump { .. } | Insn::Halt { .. } => {
                branches(instruction).fold(self, |it, target| it.branch(target, Jump)).add(Stop)
            }
            _ => branches(instruction).fold(self, |it, target| it.branch(target, Jump)),
        };
    }

    /// The match is exhaustive, so that a new instruction of the engine cannot be overlooked.
    #[rustfmt::skip]
    #[allow(clippy::enum_glob_use, clippy::too_many_lines, reason = "a table of all instructions")]
    fn add_operands(&mut self, instruction: &Insn) {
        use Insn::*;
        let wide = |number: u32| number as usize;
        match *instruction {
            Integer { dest, .. } | Real { dest, .. } | String8 { dest, .. } | Blob { dest, .. } | Variable { dest, .. }
            | Int64 { out_reg: dest, .. } | SoftNull { reg: dest } | ChangeCount { dest } | PageCount { dest, .. }
            | ReadCookie { dest, .. } | MaxPgcnt { dest, .. } | JournalMode { dest, .. } | CreateBtree { root: dest, .. }
            | Destroy { former_root_reg: dest, .. } | Gosub { return_reg: dest, .. } | AggFinal { register: dest, .. }
            | InitCoroutine { yield_reg: dest, .. } => self.write(dest),
            Null { dest, dest_end } | BeginSubrtn { dest, dest_end } => {
                self.writes(dest, dest_end.map_or(1, |last| (last + 1).saturating_sub(dest)))
            }
            Checkpoint { dest, .. } => self.writes(dest, 3),
            IntegrityCk { ref data } => self.write(data.message_register),

            If { reg, .. } | IfNot { reg, .. } | IsNull { reg, .. } | NotNull { reg, .. }
            | Return { return_reg: reg, can_fallthrough: true } => self.test(reg),
            IfPos { reg, .. } | IfNeg { reg, .. } | DecrJumpZero { reg, .. } | IsType { reg, .. } | Cast { reg, .. }
            | MustBeInt { reg, .. } | RealAffinity { register: reg } | AddImm { register: reg, .. }
            | HaltIfNull { target_reg: reg, .. } | Halt { description_reg: Some(reg), .. } | ArrayDecode { reg }
            | Return { return_reg: reg, .. } | Yield { yield_reg: reg, .. } | EndCoroutine { yield_reg: reg }
            | VacuumInto { dest_reg: reg, .. } => self.read(reg),
            Eq { lhs, rhs, .. } | Ne { lhs, rhs, .. } | Lt { lhs, rhs, .. } | Le { lhs, rhs, .. } | Gt { lhs, rhs, .. }
            | Ge { lhs, rhs, .. } | SetSubtype { subtype_reg: lhs, dest_reg: rhs }
            | VCreate { module_name: lhs, table_name: rhs, .. } => self.read(lhs).read(rhs),
            Add { lhs, rhs, dest } | Subtract { lhs, rhs, dest } | Multiply { lhs, rhs, dest } | Divide { lhs, rhs, dest }
            | Remainder { lhs, rhs, dest } | BitAnd { lhs, rhs, dest } | BitOr { lhs, rhs, dest } | And { lhs, rhs, dest }
            | Or { lhs, rhs, dest } | ShiftLeft { lhs, rhs, dest } | ShiftRight { lhs, rhs, dest }
            | Concat { lhs, rhs, dest } | ArrayConcat { lhs, rhs, dest } | ZeroOrNull { rg1: lhs, rg2: rhs, dest }
            | ArrayElement { array_reg: lhs, index_reg: rhs, dest }
            | MakeArrayDynamic { start_reg: lhs, count_reg: rhs, dest }
            | OffsetLimit { limit_reg: lhs, offset_reg: rhs, combined_reg: dest } => self.read(lhs).read(rhs).write(dest),
            BitNot { reg, dest } | Not { reg, dest } | IsTrue { reg, dest, .. } | ArrayLength { reg, dest }
            | MemMax { src_reg: reg, dest_reg: dest } | GetSubtype { src_reg: reg, dest_reg: dest }
            | StructField { src_reg: reg, dest, .. } | UnionPack { value_reg: reg, dest, .. }
            | UnionTag { src_reg: reg, dest, .. } | UnionExtract { src_reg: reg, dest, .. }
            | AggInverse { col: reg, acc_reg: dest, .. } | RowSetAdd { value_reg: reg, rowset_reg: dest }
            | RowSetTest { value_reg: reg, rowset_reg: dest, .. } => self.read(reg).write(dest),
            ArraySetElement { array_reg, index_reg: first, value_reg: second, dest }
            | ArraySlice { array_reg, start_reg: first, end_reg: second, dest } => {
                self.read(array_reg).read(first).read(second).write(dest)
            }
            AggStep { ref data } => {
                // An added aggregate has its arguments in consecutive registers.
                let is_added = data.func.as_str() == "extension function";
                let more = if is_added { data.func.expect_agg().num_args().saturating_sub(1) } else { 0 };
                let has_delimiter = usize::from(data.delimiter != 0);
                self.read(data.col).mentions(data.col + 1, more).mentions(data.delimiter, has_delimiter).write(data.acc_reg)
            }
            // An accumulator or a set is empty at the start.
            AggValue { acc_reg: state, dest_reg, .. } | RowSetRead { rowset_reg: state, dest_reg, .. } => {
                self.mentions(state, 1).write(dest_reg)
            }

            Copy { src_reg, dst_reg, extra_amount } => self.reads(src_reg, extra_amount + 1).writes(dst_reg, extra_amount + 1),
            Move { source_reg, dest_reg, count } => self.reads(source_reg, count).writes(dest_reg, count),
            // The second operand is often the previous row.
            Compare { start_reg_a, start_reg_b, count, .. } => {
                self.reads(start_reg_a, count).add(Effect::Registers(Access::Test, start_reg_b, count))
            }
            ResultRow { start_reg, count } | TypeCheck { start_reg, count, .. } => self.reads(start_reg, count),
            Affinity { start_reg, count, .. } => self.reads(start_reg, count.get()),
            MakeArray { start_reg, count, dest } => self.reads(start_reg, count).write(dest),
            MakeRecord { start_reg, count, dest_reg, .. } => self.reads(wide(start_reg), wide(count)).write(wide(dest_reg)),
            // A function of this crate may receive a span of which it reads only a part.
            Function { start_reg, dest, ref func, .. } if matches!(func.func, Func::External(_)) => {
                self.mentions(start_reg, func.arg_count).write(dest)
            }
            Function { start_reg, dest, ref func, .. } => self.reads(start_reg, func.arg_count).write(dest),
            Program { ref param_registers, .. } => param_registers.iter().fold(self, |it, register| it.read(*register)),

            OpenWrite { cursor_id, root_page: RegisterOrLiteral::Register(root), .. } => self.read(root).open(cursor_id),
            // NullRow creates its cursor if necessary.
            OpenRead { cursor_id, .. } | OpenWrite { cursor_id, .. } | OpenEphemeral { cursor_id, .. } | VOpen { cursor_id }
            | OpenAutoindex { cursor_id } | NullRow { cursor_id } | IndexMethodCreate { cursor_id, .. }
            | IndexMethodDestroy { cursor_id, .. } | IndexMethodOptimize { cursor_id, .. } => self.open(cursor_id),
            OpenPseudo { cursor_id, content_reg, .. } => self.mentions(content_reg, 1).open(cursor_id),
            OpenDup { new_cursor_id, original_cursor_id } => self.cursor(original_cursor_id).open(new_cursor_id),
            SorterOpen { ref data } => self.open(data.cursor_id),
            Close { cursor_id } => self.add(Effect::Cursor(Access::Withdraw, cursor_id)),
            Rewind { cursor_id, .. } | Last { cursor_id, .. } | Next { cursor_id, .. } | Prev { cursor_id, .. }
            | SeekEnd { cursor_id } | FinishSeek { cursor_id } | Delete { cursor_id, .. } | ColumnHasField { cursor_id, .. }
            | SorterSort { cursor_id, .. } | SorterNext { cursor_id, .. } | ResetSorter { cursor_id }
            | VNext { cursor_id, .. } | IndexMethodQuery { cursor_id, .. } => self.cursor(cursor_id),
            DeferredSeek { index_cursor_id, table_cursor_id } => self.cursor(index_cursor_id).cursor(table_cursor_id),
            Column { cursor_id, dest, .. } | RowId { cursor_id, dest } | IdxRowId { cursor_id, dest }
            | RowData { cursor_id, dest } | VColumn { cursor_id, dest, .. } | Count { cursor_id, target_reg: dest, .. }
            | NewRowid { cursor: cursor_id, rowid_reg: dest, .. } | BlobRead { cursor: cursor_id, dest, .. }
            | BlobWrite { cursor: cursor_id, dest, .. } | BlobLen { cursor: cursor_id, dest, .. } => {
                self.cursor(cursor_id).write(dest)
            }
            ColumnRange { cursor_id, dest, ref defaults, .. } => self.cursor(cursor_id).writes(dest, defaults.len()),
            SorterData { cursor_id, dest_reg, pseudo_cursor } => self.cursor(cursor_id).cursor(pseudo_cursor).write(dest_reg),
            SeekRowid { cursor_id, src_reg: reg, .. } | NotExists { cursor: cursor_id, rowid_reg: reg, .. }
            | IdxInsert { cursor_id, record_reg: reg, .. } | SorterInsert { cursor_id, record_reg: reg }
            | SorterCompare { cursor_id, sorted_record_reg: reg, .. } => self.cursor(cursor_id).read(reg),
            Insert { cursor, key_reg, record_reg, .. } => self.cursor(cursor).read(key_reg).read(record_reg),
            SeekGE { cursor_id, start_reg, num_regs, .. } | SeekGT { cursor_id, start_reg, num_regs, .. }
            | SeekLE { cursor_id, start_reg, num_regs, .. } | SeekLT { cursor_id, start_reg, num_regs, .. }
            | IdxGE { cursor_id, start_reg, num_regs, .. } | IdxGT { cursor_id, start_reg, num_regs, .. }
            | IdxLE { cursor_id, start_reg, num_regs, .. } | IdxLT { cursor_id, start_reg, num_regs, .. }
            | IdxDelete { cursor_id, start_reg, num_regs, .. }
            | VFilter { cursor_id, args_reg: start_reg, arg_count: num_regs, .. } => {
                self.cursor(cursor_id).reads(start_reg, num_regs)
            }
            // A count of zero stands for one register with a record.
            Found { cursor_id, record_reg, num_regs, .. } | NotFound { cursor_id, record_reg, num_regs, .. }
            | NoConflict { cursor_id, record_reg, num_regs, .. } => self.cursor(cursor_id).reads(record_reg, num_regs.max(1)),
            // These keep their state beside the cursor.
            Filter { cursor_id, key_reg, num_keys, .. } | FilterAdd { cursor_id, key_reg, num_keys } => {
                self.add(Effect::Cursor(Access::Mention, cursor_id)).reads(key_reg, num_keys)
            }
            VUpdate { cursor_id, start_reg, arg_count, .. } => {
                self.add(Effect::Cursor(Access::Mention, cursor_id)).mentions(start_reg, arg_count)
            }
            Sequence { cursor_id, target_reg: dest } | IfNullRow { cursor_id, dest, .. } => {
                self.add(Effect::Cursor(Access::Mention, cursor_id)).write(dest)
            }
            SequenceTest { cursor_id, .. } | VBegin { cursor_id } | VRename { cursor_id, .. } => {
                self.add(Effect::Cursor(Access::Mention, cursor_id))
            }

            HashBuild { ref data } => {
                let payload = data.payload_start_reg.map_or((0, 0), |first| (first, data.num_payload));
                self.cursor(data.cursor_id).reads(data.key_start_reg, data.num_keys).reads(payload.0, payload.1)
            }
            HashDistinct { ref data } => self.reads(data.key_start_reg, data.num_keys),
            HashProbe { key_start_reg, num_keys, dest_reg, payload_dest_reg, num_payload, .. } => {
                let payload = payload_dest_reg.map_or((0, 0), |first| (wide(first), wide(num_payload)));
                self.reads(wide(key_start_reg), wide(num_keys)).write(wide(dest_reg)).writes(payload.0, payload.1)
            }
            HashNext { dest_reg, payload_dest_reg, num_payload, .. }
            | HashScanUnmatched { dest_reg, payload_dest_reg, num_payload, .. }
            | HashNextUnmatched { dest_reg, payload_dest_reg, num_payload, .. } => {
                let payload = payload_dest_reg.map_or((0, 0), |first| (first, num_payload));
                self.write(dest_reg).writes(payload.0, payload.1)
            }
            HashGraceNextProbe { key_start_reg, num_keys, probe_rowid_dest, .. } => {
                self.writes(wide(key_start_reg), wide(num_keys)).write(wide(probe_rowid_dest))
            }

            SequenceBeginInnerTx { path_kind_reg, saved_outer_reg, .. } => self.write(path_kind_reg).write(saved_outer_reg),
            SequenceCommitInnerTx { status_reg: dest, .. } | SequenceComputeNext { out_value_reg: dest, .. } => self.write(dest),
            SetSequenceCurrval { value_reg, .. } | SequenceTrackAllocation { value_reg, .. }
            | SequenceRegisterAllocation { value_reg, .. } => self.read(value_reg),

            // No operands, or those of features that are not enabled: custom types and materialized views.
            Init { .. } | Goto { .. } | Jump { .. } | Once { .. } | ResetOnce { .. } | Halt { .. } | Noop | Explain { .. }
            | Transaction { .. } | AutoCommit { .. } | Savepoint { .. } | ResetCount | SetCookie { .. } | ParseSchema { .. }
            | FkCounter { .. } | FkIfZero { .. } | FkCheck { .. } | ClearBtree { .. } | Vacuum { .. } | VDestroy { .. }
            | HashBuildFinalize { .. } | HashClose { .. } | HashClear { .. } | HashMarkMatched { .. } | HashProbeInit { .. }
            | HashGraceInit { .. } | HashGraceLoadPartition { .. } | HashGraceAdvancePartition { .. }
            | DropTable { .. } | DropView { .. } | DropIndex { .. } | DropTrigger { .. } | DropType { .. } | AddType { .. }
            | AddSequence { .. } | DropSequence { .. } | AddNamespace { .. } | DropNamespace { .. } | RenameTable { .. }
            | DropColumn { .. } | AddColumn { .. } | AlterColumn { .. } | InitCdcVersion { .. } | ArrayEncode { .. }
            | RegCopyOffset { .. } | PopulateMaterializedViews { .. } | AggContextLoad { .. } | AggContextStore { .. }
            | IvmSumStep { .. } | IvmSumFinalize { .. } => self,
        };
    }
}
