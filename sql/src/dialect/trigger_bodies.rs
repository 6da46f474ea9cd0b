//! What triggers say means what it means to SQLite, too.
//!
//! The engine compiles the commands of a trigger into the statements that set it off. Each command is a statement, and goes the way
//! of one; NEW and OLD are in sight around it. So does WHEN, as the condition that it is:
//!
//! ```sql
//! … WHEN NEW.a != "no" …
//! SELECT CASE WHEN NEW.a != "no" THEN 1 END
//! ```
//!
//! The text of a trigger stays as it is, and the trees are always made from it: what a view or a table is may have changed.

use std::sync::Arc;

use limbo_core::schema::{Schema, Trigger};
use limbo_core::{Dialect, NamespaceId, SqliteDialect};
use turso_parser::ast::{
    Cmd, Expr, InsertBody, Literal, OneSelect, QualifiedName, ResultColumn, Select, SelectBody,
    Stmt, TriggerCmd, TriggerEvent, Update,
};

use crate::ast::scope::Scope;
use crate::ast::visit::Result;

const MAIN: NamespaceId = NamespaceId::ROOT;

/// The trigger with the trees that its text has.
pub(crate) fn as_written(trigger: &Trigger) -> Option<Trigger> {
    let (cmd, _) = SqliteDialect.parse(&trigger.sql).ok()?;
    let Some(Cmd::Stmt(Stmt::CreateTrigger {
        when_clause,
        commands,
        ..
    })) = cmd
    else {
        return None;
    };
    Some(Trigger {
        // The engine finds it by this name, in small letters.
        name: trigger.name.to_lowercase(),
        when_clause: when_clause.map(|when| *when),
        commands,
        ..trigger.clone()
    })
}

/// The trigger with trees that mean to the engine what its text means to SQLite. One that makes no sense stays as it is written, and
/// fails when it is set off.
pub(crate) fn understood(trigger: &Trigger, schema: &Schema) -> Option<Trigger> {
    let written = as_written(trigger)?;
    let scope = scope(schema, &trigger.table_name, &trigger.event);
    let rewrite = |stmt: &mut Stmt| super::rewrite(stmt, &scope).map(drop);
    let commands = written.commands.iter().cloned();
    let commands: Option<Vec<_>> = commands.map(|one| as_statement(one, rewrite)).collect();
    let when_clause = written.when_clause.clone().map(|one| when(one, rewrite));
    Some(match (commands, when_clause) {
        (Some(commands), None) => Trigger {
            commands,
            ..written
        },
        (Some(commands), Some(Some(when))) => Trigger {
            commands,
            when_clause: Some(when),
            ..written
        },
        _ => written,
    })
}

/// What is in sight in a trigger of a table.
pub(crate) fn scope<'a>(schema: &'a Schema, table: &str, event: &TriggerEvent) -> Scope<'a> {
    let mut scope = Scope::of(schema);
    if let Some(table) = schema.get_table(MAIN, table) {
        if *event != TriggerEvent::Insert {
            scope.add_row("old", Arc::clone(&table));
        }
        if *event != TriggerEvent::Delete {
            scope.add_row("new", table);
        }
    }
    scope
}

/// Whether the engine would do the same for both.
pub(crate) fn is_same(one: &Trigger, other: &Trigger) -> bool {
    one.name == other.name && one.commands == other.commands && one.when_clause == other.when_clause
}

/// A command of a trigger after what is done to it as a statement; none if that fails.
pub(crate) fn as_statement(
    command: TriggerCmd,
    act: impl FnOnce(&mut Stmt) -> Result,
) -> Option<TriggerCmd> {
    let mut stmt = match command {
        TriggerCmd::Select(select) => Stmt::Select(select),
        TriggerCmd::Insert {
            or_conflict,
            tbl_name,
            col_names,
            select,
            upsert,
            returning,
        } => Stmt::Insert {
            with: None,
            or_conflict,
            tbl_name: QualifiedName::single(tbl_name),
            columns: col_names,
            body: InsertBody::Select(select, upsert),
            returning,
        },
        TriggerCmd::Update {
            or_conflict,
            tbl_name,
            sets,
            from,
            where_clause,
        } => Stmt::Update(Update {
            with: None,
            or_conflict,
            tbl_name: QualifiedName::single(tbl_name),
            indexed: None,
            sets,
            from,
            where_clause,
            returning: Vec::new(),
        }),
        TriggerCmd::Delete {
            tbl_name,
            where_clause,
        } => Stmt::Delete {
            with: None,
            tbl_name: QualifiedName::single(tbl_name),
            indexed: None,
            where_clause,
            returning: Vec::new(),
        },
    };
    act(&mut stmt).ok()?;
    match stmt {
        Stmt::Select(select) => Some(TriggerCmd::Select(select)),
        Stmt::Insert {
            with: None,
            or_conflict,
            tbl_name,
            columns: col_names,
            body: InsertBody::Select(select, upsert),
            returning,
        } => Some(TriggerCmd::Insert {
            or_conflict,
            tbl_name: tbl_name.name,
            col_names,
            select,
            upsert,
            returning,
        }),
        Stmt::Update(Update {
            with: None,
            or_conflict,
            tbl_name,
            sets,
            from,
            where_clause,
            ..
        }) => Some(TriggerCmd::Update {
            or_conflict,
            tbl_name: tbl_name.name,
            sets,
            from,
            where_clause,
        }),
        Stmt::Delete {
            with: None,
            tbl_name,
            where_clause,
            ..
        } => Some(TriggerCmd::Delete {
            tbl_name: tbl_name.name,
            where_clause,
        }),
        // Nothing else can stand in a trigger.
        _ => None,
    }
}

/// The condition of a trigger after what is done to it as a statement; none if that fails.
pub(crate) fn when(condition: Expr, act: impl FnOnce(&mut Stmt) -> Result) -> Option<Expr> {
    let one = Expr::Literal(Literal::Numeric("1".to_owned()));
    let case = Expr::Case {
        base: None,
        when_then_pairs: vec![(Box::new(condition), Box::new(one))],
        else_expr: None,
    };
    let mut stmt = Stmt::Select(Select {
        with: None,
        body: SelectBody {
            select: OneSelect::Select {
                distinctness: None,
                columns: vec![ResultColumn::Expr(Box::new(case), None)],
                from: None,
                where_clause: None,
                group_by: None,
                window_clause: Vec::new(),
            },
            compounds: Vec::new(),
        },
        order_by: Vec::new(),
        limit: None,
    });
    act(&mut stmt).ok()?;
    let Stmt::Select(Select { body, .. }) = stmt else {
        return None;
    };
    let OneSelect::Select { mut columns, .. } = body.select else {
        return None;
    };
    match columns.pop()? {
        ResultColumn::Expr(case, _) => match *case {
            Expr::Case {
                mut when_then_pairs,
                ..
            } => Some(*when_then_pairs.pop()?.0),
            _ => None,
        },
        _ => None,
    }
}
