//! Trigger semantics: rules for triggers, most of which edit the compiled program.
//!
//! The engine compiles each trigger and foreign key action into a subprogram of the statement that fires it. How it
//! calls them cannot be changed through the AST. Most rules of this family therefore only record in [`Edits`] what a
//! statement needs, and [`apply`] edits its programs after the compilation.

pub mod carriers;
pub(crate) mod conflict_clause;
mod editor;
pub mod hidden_table_triggers;
mod in_actions;
pub(crate) mod interrupted_actions;
mod new_row;
pub(crate) mod recursion;
mod replace;
pub mod returning_order;
pub(crate) mod row_affinity;
pub(crate) mod table_names;
mod view_returning;
pub(crate) mod when_names;
pub mod when_tables;

use std::cell::OnceCell;
use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock, Weak};

use ferrolite_sql_bytecode::programs::Handle;
use ferrolite_sql_bytecode::verifier::Baseline;
use ferrolite_sql_bytecode::verifier::stages::Stage;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, Subprogram};
use ferrolite_sql_functions::last_edits::{self, Columns};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::context::temporary::Schemas;
use ferrolite_sql_syntax::ast::patterns;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::{Schema, Trigger};
use limbo_core::{Connection, PrepareContext, QueryMode, Statement};
use turso_parser::ast::{ResolveType, Stmt};

use super::conflicts::do_update_aborts;
use carriers::Carriers;
use editor::{Editor, calls};
use recursion::Recursion;
use replace::Part;

/// The edits that a statement's programs may need.
#[derive(Debug, Default)]
pub struct Edits {
    /// See [`new_row`].
    pub converts_new_row: bool,
    /// The tables to which a deletion for REPLACE may write back, in lowercase; see [`replace`].
    pub written_back: Vec<String>,
    /// See [`in_actions`].
    pub aborts_in_actions: bool,
    /// See [`view_returning`].
    pub(crate) returns_view_rows: bool,
    /// See [`returning_order`].
    pub returns_before_triggers: bool,
    /// Set if triggers are recursive.
    pub recursion: Option<Recursion>,
}

/// Whether a statement changes rows while the session has any trigger.
pub fn may_fire(stmt: &Stmt, schemas: &Schemas) -> bool {
    let has_triggers = |schema: &Schema| schema.triggers(MAIN).next().is_some();
    changes_rows(stmt)
        && (has_triggers(schemas.main()) || schemas.temporary().is_some_and(has_triggers))
}

/// Returns the program that an instruction calls, unless the call is recursive.
pub(crate) fn called(instruction: &Insn) -> Option<&PreparedProgram> {
    match instruction {
        Insn::Program {
            program: Subprogram::PreparedProgram(called),
            ..
        } => Some(called),
        _ => None,
    }
}

/// Returns the trigger that an instruction [calls](called).
pub(crate) fn called_trigger(instruction: &Insn) -> Option<&Trigger> {
    called(instruction)?.trigger.as_deref()
}

/// DROP TABLE runs the foreign key actions of its rows.
fn changes_rows(stmt: &Stmt) -> bool {
    patterns::target(stmt).is_some() || matches!(stmt, Stmt::DropTable { .. })
}

impl Edits {
    /// Whether a program, or one that it calls, needs an edit.
    fn concern(&self, program: &PreparedProgram) -> bool {
        // DROP TABLE fires triggers only through foreign key actions.
        if self.recursion.is_some() && (program.change_cnt_on || calls(program).next().is_some()) {
            return true;
        }
        let mut called = calls(program).peekable();
        called.peek().is_some()
            && (!self.written_back.is_empty()
                || self.returns_view_rows
                || self.returns_before_triggers
                || self.aborts_in_actions && in_actions::is_needed(program)
                || self.converts_new_row && new_row::is_needed(program)
                || called.any(
                    |(_, it)| matches!(it, Subprogram::PreparedProgram(it) if self.concern(it)),
                ))
    }
}

/// Edits a client's statement that has just been compiled. `adjust` is applied to each further statement that has to be
/// compiled for it.
///
/// Afterwards a subprogram may have several callers, most of which refer to it weakly, so it must not be replaced. The
/// [last edits](last_edits), which must follow these edits, are therefore added here too.
pub fn apply<S: Handle>(
    client: &SessionContext,
    statement: S,
    edits: &Edits,
    adjust: &dyn Fn(Statement) -> Result<Statement>,
) -> Result<S> {
    let root = statement.get().get_program().prepared();
    if statement.get().get_query_mode() != QueryMode::Normal || !edits.concern(root) {
        return last_edits::apply(statement);
    }
    let mut linker = Linker {
        connection: &client.connection,
        edits,
        names_abort: do_update_aborts::may_apply(root),
        carriers: Carriers::new(client, adjust),
        links: HashMap::new(),
        updating: Vec::new(),
        written_back: edits.written_back.clone(),
    };
    let call = Call {
        program: Arc::clone(root),
        on_conflict: edits.recursion.as_ref().and_then(|it| it.on_conflict),
        parameters: 0,
        part: None,
        stages: OnceCell::new(),
    };
    let mut editor = match linker.edit_statement(&call) {
        Ok(editor) => editor,
        // Another session has changed the schema, so the statement is compiled again before it runs.
        Err(_) if root.prepare_context != PrepareContext::from_connection(&client.connection) => {
            return Ok(statement);
        }
        Err(error) => return Err(error),
    };
    let baseline = Baseline::of(&editor.program);
    linker.carriers.add_transactions(&mut editor)?;
    if edits.returns_view_rows {
        view_returning::edit(&mut editor)?;
    }
    if edits.returns_before_triggers {
        returning_order::edit(&mut editor).require(&"the rule for RETURNING before triggers")?;
    }
    baseline.verify(&editor.program, &"a rule for triggers")?;
    let program = linker.finish(editor)?;
    if calls(&program).next().is_some() {
        let journal = &program.needs_stmt_subtransactions;
        journal.store(true, Ordering::Relaxed);
    }
    Ok(Statement::new(
        Arc::new(program).bind(Arc::clone(&client.connection)),
        Arc::clone(statement.get().get_pager()),
        QueryMode::Normal,
        statement.get().tail_offset(),
    )
    .into())
}

/// A program, and how it is called.
struct Call {
    program: Arc<PreparedProgram>,
    /// The conflict clause that overrides those of its commands. Known only if triggers are recursive.
    on_conflict: Option<ResolveType>,
    /// The number of parameters that the engine passes to it.
    parameters: usize,
    /// The part to run, if it deletes a row for REPLACE.
    part: Option<Part>,
    /// The trigger command of each instruction, once it is needed.
    stages: OnceCell<Vec<Stage>>,
}

type Link = Arc<OnceLock<Weak<PreparedProgram>>>;

/// Builds an edited copy of each program that a statement can reach.
struct Linker<'a> {
    connection: &'a Arc<Connection>,
    edits: &'a Edits,
    /// Whether the statement needs [`do_update_aborts`].
    names_abort: bool,
    carriers: Carriers<'a>,
    /// The copies, by the address of their original. The statement and `carriers` keep the originals alive.
    links: HashMap<(*const PreparedProgram, Option<Part>), Link>,
    /// The deletions for an UPDATE that fire triggers.
    updating: Vec<replace::Updating>,
    /// Extends [`Edits::written_back`] by the tables that those triggers write to.
    written_back: Vec<String>,
}

impl Linker<'_> {
    fn edit_statement<'c>(&mut self, call: &'c Call) -> Result<Editor<'c>> {
        let editor = self.edit(call)?;
        let known = self.written_back.len();
        for updating in std::mem::take(&mut self.updating) {
            self.written_back.extend(updating.written_table()?);
        }
        if self.written_back.len() == known {
            return Ok(editor);
        }
        // What a deletion writes is known only once all programs are linked.
        self.links.clear();
        self.edit(call)
    }

    /// Returns the copy of a subprogram. Its first caller owns it.
    fn link(&mut self, call: &Call) -> Result<Subprogram> {
        let key = (Arc::as_ptr(&call.program), call.part);
        if let Some(link) = self.links.get(&key) {
            return Ok(Subprogram::Pending(Arc::clone(link)));
        }
        let link = Link::default();
        self.links.insert(key, Arc::clone(&link));
        let editor = self.edit(call)?;
        let program = Arc::new(self.finish(editor)?);
        link.get_or_init(|| Arc::downgrade(&program));
        Ok(Subprogram::PreparedProgram(program))
    }

    fn finish(&self, editor: Editor<'_>) -> Result<PreparedProgram> {
        let mut program = editor.finish();
        let baseline = Baseline::of(&program);
        last_edits::edit(&mut program, self.connection, Columns::Converted)?;
        baseline.verify(&program, &"the last edits")?;
        Ok(program)
    }

    fn edit<'c>(&mut self, call: &'c Call) -> Result<Editor<'c>> {
        let baseline = Baseline::of(&call.program);
        let mut editor = Editor::new(&call.program);
        if let Some(part) = call.part {
            part.extract(&mut editor)?;
        }
        let recursion = self.edits.recursion.as_ref();
        if recursion.is_some() {
            recursion::recognize(&call.program)?;
        }
        let levels = recursion.map(|_| recursion::limit_depth(&mut editor, call));
        for (address, _) in calls(&call.program) {
            self.link_call(&mut editor, call, address, levels)?;
        }
        if levels.is_some() || !self.written_back.is_empty() {
            replace::edit(self, &mut editor, call, levels)?;
        }
        if self.edits.converts_new_row {
            new_row::edit(&mut editor).require(&"the rule trigger_new_row")?;
        }
        // The statement that compiled a carrier may have had another conflict clause.
        if self.names_abort && call.program.is_subprogram {
            do_update_aborts::edit(&mut editor.program)?.require(&"the rule do_update_aborts")?;
        }
        baseline.verify(&editor.program, &"a rule for triggers")?;
        Ok(editor)
    }

    /// Redirects the call at `address` to a copy. `levels` is the register of the remaining recursion depth.
    fn link_call(
        &mut self,
        editor: &mut Editor<'_>,
        caller: &Call,
        address: usize,
        levels: Option<usize>,
    ) -> Result {
        let Some(Insn::Program {
            program,
            param_registers,
            ..
        }) = editor.get_mut(address)
        else {
            return Ok(());
        };
        let mut call = Call {
            program: editor::callee(program)?,
            on_conflict: None,
            parameters: param_registers.len(),
            part: None,
            stages: OnceCell::new(),
        };
        if self.edits.aborts_in_actions {
            let is_recursive = self.edits.recursion.is_some();
            in_actions::replace(&mut call, caller, &mut self.carriers, is_recursive)?;
        }
        if let Some(recursion) = &self.edits.recursion {
            recursion.complete(&mut call, caller, address, &mut self.carriers)?;
        }
        *program = self.link(&call)?;
        param_registers.extend(levels);
        Ok(())
    }
}
