//! A foreign key action changes exactly the children that match their parent by the parent's affinity.
//!
//! ```sql
//! CREATE TABLE child(code INT REFERENCES parent(text_code) ON DELETE CASCADE);
//! DELETE FROM parent WHERE text_code = '007';         -- the child 7 belongs to '7', and remains
//! ```
//!
//! The engine's action looks for one *spelling* of the key: the parent's value with the affinity of the child's column.
//! The edited action skips that spelling if it belongs to another parent. It then searches for children with other
//! spellings, and runs again for each.

use std::num::NonZero;
use std::sync::Arc;

use ferrolite_sql_bytecode::assembler::{Assembler, assemble};
use ferrolite_sql_bytecode::instructions::{
    add_cursor, copy, if_null, index_of, is_action, numbered, read_column, set_null, table_of,
};
use ferrolite_sql_bytecode::programs::{self, allocate, at};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::seeks::{self, Bound};
use ferrolite_sql_bytecode::{
    Affinity, BranchOffset, CmpInsFlags, CollationSeq, CursorType, Insn, PreparedProgram,
    Subprogram,
};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::Value;
use limbo_core::schema::{BTreeTable, Column, ForeignKey, Index};
use turso_parser::ast::SortOrder;

use super::Comparison;
use crate::foreign_keys::action_order;
use crate::foreign_keys::mismatch;

/// The key of an action that needs the edit.
pub struct Key {
    child: Arc<BTreeTable>,
    parts: Vec<Part>,
}

/// A column of the child key, and how its parent column compares.
struct Part {
    position: usize,
    own: Affinity,
    parent: Affinity,
    collation: CollationSeq,
}

/// What a program needs.
pub enum Need {
    Nothing,
    Edit(Key),
    /// It is an action whose key was not found.
    Unknown,
}

/// Whether a program calls an action that may need the edit.
pub fn applies(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(is_action)
        && called(program)
            .iter()
            .any(|(_, need)| !matches!(need, Need::Nothing))
}

/// Returns the needs of a statement's programs, in the order in which they are edited: each follows those that it calls.
pub fn needs(statement: &PreparedProgram) -> Vec<Need> {
    fn add(program: &PreparedProgram, own: Need, all: &mut Vec<Need>) {
        let mut actions = called(program).into_iter().peekable();
        for (address, instruction) in numbered(program) {
            if let Some(callee) = callee(instruction) {
                let need = actions.next_if(|(call, _)| *call == address);
                add(callee, need.map_or(Need::Nothing, |it| it.1), all);
            }
        }
        all.push(own);
    }
    let mut all = Vec::new();
    add(statement, Need::Nothing, &mut all);
    all
}

fn callee(instruction: &Insn) -> Option<&PreparedProgram> {
    match instruction {
        Insn::Program {
            program: Subprogram::PreparedProgram(callee),
            ..
        } => Some(callee),
        _ => None,
    }
}

/// Returns the address and the need of each action that a program calls, except for recursive calls.
fn called(program: &PreparedProgram) -> Vec<(usize, Need)> {
    let mut all = Vec::new();
    for row in action_order::actions(program) {
        for call in &row.calls {
            let address = call.addresses.end - 1;
            let need = match &call.key {
                Some((child, key)) => {
                    Key::of(&row.parent, child, key).map_or(Need::Nothing, Need::Edit)
                }
                None => Need::Unknown,
            };
            all.extend(
                at(program, address)
                    .and_then(callee)
                    .map(|_| (address, need)),
            );
        }
    }
    all
}

#[derive(PartialEq, Eq, Hash)]
enum Label {
    Search,
    Row,
    OtherSpelling,
    Next,
    Done,
}

/// The first registers of the values that an edited action keeps, one for each column of the key.
struct Registers {
    /// The parent's key.
    parent: usize,
    /// The key that the engine's instructions look for.
    spelling: usize,
    /// One register for a converted value.
    converted: usize,
    /// One register for the rowid or the index key after which the search continues. A scan begins with NULL.
    after: usize,
}

/// Edits one of the programs.
pub fn edit(action: &mut PreparedProgram, need: Option<Need>) -> Result<Recognition> {
    match need {
        Some(Need::Nothing) => Ok(Recognition::Complete),
        Some(Need::Edit(key)) => key.edit(action),
        Some(Need::Unknown) | None => Ok(Recognition::Failed),
    }
}

impl Key {
    /// Returns the key if the affinities of its two sides may disagree about a child.
    fn of(parent: &BTreeTable, child: &Arc<BTreeTable>, key: &ForeignKey) -> Option<Self> {
        let parents = mismatch::columns(parent, key);
        let parts = key.child_columns.iter().zip(&parents).map(|(own, name)| {
            let (position, own) = child.get_column(own).filter(|(_, it)| !it.is_generated())?;
            // A name that matches no column refers to the rowid.
            let column = parent.get_column(name).map(|it| it.1);
            Some(Part {
                position,
                own: own.affinity(),
                parent: column.map_or(Affinity::Integer, Column::affinity),
                collation: column.map_or(CollationSeq::Binary, Column::collation),
            })
        });
        let parts: Vec<Part> = parts.collect::<Option<_>>()?;
        let differs =
            |it: &Part| it.own != it.parent && !(it.own.is_numeric() && it.parent.is_numeric());
        parts.iter().any(differs).then(|| Self {
            child: Arc::clone(child),
            parts,
        })
    }

    fn edit(&self, action: &mut PreparedProgram) -> Result<Recognition> {
        let end = numbered(action).find(|(_, it)| matches!(it, Insn::Halt { err_code: 0, .. }));
        let database = programs::instructions(action).find_map(|it| match *it {
            Insn::OpenWrite { db, .. } => Some(db),
            _ => None,
        });
        let (Some(&Insn::Init { target_pc: start }), Some((end, halt)), Some(db)) =
            (at(action, 0), end, database)
        else {
            return Ok(Recognition::Failed);
        };
        let halt = halt.clone();
        let count = self.parts.len();
        let registers = Registers {
            parent: allocate(action, count),
            spelling: allocate(action, count),
            converted: allocate(action, 1),
            after: allocate(action, 1),
        };
        for instruction in programs::instructions_mut(action) {
            if let Insn::Variable { index, dest } = *instruction
                && index.get() <= count
            {
                *instruction = copy(registers.spelling + index.get() - 1, dest, 1);
            }
        }
        let may_miss = self
            .parts
            .iter()
            .any(|it| it.comparison() != Comparison::Same);
        let search = may_miss.then(|| {
            let index = self.index(action);
            let kind = index.clone().map_or_else(
                || CursorType::BTreeTable(Arc::clone(&self.child)),
                CursorType::BTreeIndex,
            );
            Search {
                cursor: add_cursor(action, kind),
                db,
                index,
                // The engine's own reads have the defaults of columns that were added to the table.
                defaults: self
                    .parts
                    .iter()
                    .map(|it| self.default_of(action, it))
                    .collect(),
            }
        });
        assemble(action, |code| {
            let target_pc = programs::target(code.next_address());
            code.replace(0, Insn::Init { target_pc });
            self.begin(code, &registers, search.as_ref(), start);
            code.divert(end);
            code.label(Label::Search);
            if let Some(search) = &search {
                self.search(code, &registers, search, start);
            }
            code.label(Label::Done);
            code.push(halt.clone());
        })?;
        Ok(Recognition::Complete)
    }

    /// Loads the parent's key, and runs the engine's instructions unless its spelling belongs to another parent.
    fn begin(
        &self,
        code: &mut Assembler<Label>,
        registers: &Registers,
        search: Option<&Search>,
        start: BranchOffset,
    ) {
        let count = self.parts.len();
        let loads = (1..=count).filter_map(NonZero::new).zip(registers.parent..);
        code.extend(loads.map(|(index, dest)| Insn::Variable { index, dest }));
        code.push(copy(registers.parent, registers.spelling, count));
        code.push(match search.is_some_and(|it| it.index.is_some()) {
            true => Insn::String8 {
                value: String::new(),
                dest: registers.after,
            },
            false => set_null(registers.after),
        });
        for parent in registers.parent..registers.parent + count {
            code.push(if_null(parent, code.to(Label::Done)));
        }
        for (part, parent) in self.parts.iter().zip(registers.parent..) {
            code.extend([
                copy(parent, registers.converted, 1),
                convert(registers.converted, part.own),
                convert(registers.converted, part.parent),
            ]);
            code.push(part.unless_equal(registers.converted, parent, code.to(Label::Search)));
        }
        code.goto(start);
    }

    /// Finds the next child with another spelling, and runs the engine's instructions for that.
    fn search(
        &self,
        code: &mut Assembler<Label>,
        registers: &Registers,
        search: &Search,
        start: BranchOffset,
    ) {
        let &Search {
            cursor: cursor_id,
            db,
            ref index,
            ..
        } = search;
        let root_page = index
            .as_ref()
            .map_or(self.child.root_page, |it| it.root_page);
        code.push(Insn::OpenRead {
            cursor_id,
            root_page,
            db,
        });
        let after = Bound {
            register: registers.after,
            count: 1,
            is_inclusive: false,
        };
        if index.is_none() {
            let pc_if_empty = code.to(Label::Done);
            code.extend([
                Insn::Rewind {
                    cursor_id,
                    pc_if_empty,
                },
                if_null(registers.after, code.to(Label::Row)),
            ]);
        }
        code.push(after.seek(cursor_id, index.is_some(), true, code.address(Label::Done)));
        code.label(Label::Row);
        for (nth, (part, default)) in self.parts.iter().zip(&search.defaults).enumerate() {
            let dest = registers.spelling + nth;
            code.push(match index {
                Some(_) => read_column(cursor_id, 0, dest),
                None if self
                    .child
                    .get_rowid_alias_column()
                    .is_some_and(|it| it.0 == part.position) =>
                {
                    Insn::RowId { cursor_id, dest }
                }
                None => Insn::Column {
                    cursor_id,
                    column: self.child.logical_to_physical_column(part.position),
                    dest,
                    default: default.clone(),
                },
            });
            code.extend([
                convert(dest, part.own),
                copy(dest, registers.converted, 1),
                convert(registers.converted, part.parent),
            ]);
            code.push(part.unless_equal(
                registers.converted,
                registers.parent + nth,
                code.to(Label::Next),
            ));
        }
        for (nth, part) in self.parts.iter().enumerate() {
            code.extend([
                copy(registers.parent + nth, registers.converted, 1),
                convert(registers.converted, part.own),
            ]);
            code.push(part.unless_equal(
                registers.converted,
                registers.spelling + nth,
                code.to(Label::OtherSpelling),
            ));
        }
        code.label(Label::Next);
        code.push(seeks::advance(
            cursor_id,
            index.is_some(),
            true,
            false,
            code.address(Label::Row),
        ));
        code.goto(code.to(Label::Done));
        code.label(Label::OtherSpelling);
        code.push(match index {
            Some(_) => copy(registers.spelling, registers.after, 1),
            None => Insn::RowId {
                cursor_id,
                dest: registers.after,
            },
        });
        code.goto(start);
    }

    /// Returns the index that the action uses, if the other spellings are the strings at its end.
    fn index(&self, action: &PreparedProgram) -> Option<Arc<Index>> {
        let [part] = &self.parts[..] else {
            return None;
        };
        let mut indexes =
            (0..programs::cursors(action).len()).filter_map(|it| index_of(action, it));
        let index = indexes.find(|index| {
            let first = index.columns.first();
            !index.ephemeral
                && index.where_clause.is_none()
                && index.table_name.eq_ignore_ascii_case(&self.child.name)
                && first.is_some_and(|it| {
                    it.pos_in_table == part.position
                        && it.order == SortOrder::Asc
                        && it.collation == part.collation
                })
        });
        index
            .filter(|_| part.comparison() == Comparison::AsNumbers { untyped: true })
            .cloned()
    }

    fn default_of(&self, action: &PreparedProgram, part: &Part) -> Option<Value> {
        let stored = self.child.logical_to_physical_column(part.position);
        let is_child = |cursor| {
            table_of(action, cursor).is_some_and(|it| it.root_page == self.child.root_page)
        };
        programs::instructions(action).find_map(|instruction| match instruction {
            Insn::Column {
                cursor_id,
                column,
                default,
                ..
            } if *column == stored && is_child(*cursor_id) => default.clone(),
            _ => None,
        })
    }
}

/// Where the other spellings are looked for.
struct Search {
    cursor: usize,
    db: usize,
    index: Option<Arc<Index>>,
    defaults: Vec<Option<Value>>,
}

impl Part {
    fn comparison(&self) -> Comparison {
        Comparison::of(self.own.aff_mask(), self.parent.aff_mask())
    }

    /// Builds a jump that is taken if two registers differ, or one is NULL.
    fn unless_equal(&self, lhs: usize, rhs: usize, target_pc: BranchOffset) -> Insn {
        Insn::Ne {
            lhs,
            rhs,
            target_pc,
            flags: CmpInsFlags::default().jump_if_null(),
            collation: self.collation,
        }
    }
}

fn convert(start_reg: usize, affinity: Affinity) -> Insn {
    Insn::Affinity {
        start_reg,
        count: NonZero::<usize>::MIN,
        affinities: affinity.aff_mask().to_string(),
    }
}
