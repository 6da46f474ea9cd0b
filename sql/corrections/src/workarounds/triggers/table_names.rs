//! Tables named `old` or `new` in a trigger: they hide the trigger's own rows.
//!
//! ```sql
//! SELECT old.price FROM history AS old
//! SELECT "old table".price FROM history AS "old table"
//! ```
//!
//! The engine replaces every `old.x` and `new.x` with a column of the trigger's row before it resolves any name. Such a
//! table therefore gets another alias. The target of an UPDATE or DELETE cannot have one, so its columns lose their
//! qualifier where that keeps their meaning.

use ferrolite_sql_syntax::ast::from_clause::{self, update_from};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::ast::{clauses, patterns, properties};
use turso_parser::ast::{As, Expr, FromClause, Name, ResultColumn, Select, SelectTable, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, rows: &Scope<'_>) -> Result {
    let target = patterns::target(stmt).and_then(|it| alias(&it.name));
    let mut names = TableNames {
        rows,
        target,
        renamed: Vec::new(),
    };
    visit::statement(stmt, rows, &mut names)?;
    if let Some(from) = update_from(stmt) {
        rename_tables(from);
    }
    Ok(())
}

struct TableNames<'a> {
    /// The scope of the trigger's own rows.
    rows: &'a Scope<'a>,
    /// The alias that the statement's target would need.
    target: Option<Name>,
    /// For each enclosing query, the aliases that its tables get.
    renamed: Vec<Vec<Name>>,
}

impl Visitor for TableNames<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let (Expr::Qualified(table, column) | Expr::DoublyQualified(_, table, column)) = expr
        else {
            return Ok(Descend::Yes);
        };
        if let Some(alias) = alias(table)
            && let Some(found) = scope.find(Some(table.as_str()), column.as_str())
            && !self.rows.has(found.source)
        {
            let is_target = self.target.as_ref() == Some(&alias)
                && !self.renamed.iter().flatten().any(|it| *it == alias);
            let unqualified = scope.find(None, column.as_str());
            if !is_target {
                *expr = Expr::Qualified(alias, column.clone());
            } else if unqualified.is_some_and(|it| std::ptr::eq(it.source, found.source)) {
                *expr = Expr::Id(column.clone());
            }
        }
        Ok(Descend::No)
    }

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        let mut renamed = Vec::new();
        from_clause::each_table(select, |table| {
            renamed.extend(properties::called(table).and_then(alias))
        });
        self.renamed.push(renamed);
        Ok(())
    }

    fn select_done(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        self.renamed.pop();
        from_clause::froms(select).for_each(rename_tables);
        for member in properties::members(select) {
            for column in clauses::columns_mut(member) {
                if let ResultColumn::TableStar(table) = column
                    && let Some(alias) = alias(table)
                {
                    *table = alias;
                }
            }
        }
        Ok(())
    }
}

fn rename_tables(from: &mut FromClause) {
    from_clause::tables(from, &mut |table| {
        if let Some(renamed) = properties::called(table).and_then(alias)
            && let SelectTable::Table(_, alias, _)
            | SelectTable::TableCall(_, _, alias)
            | SelectTable::Select { alias, .. } = table
        {
            *alias = Some(As::As(renamed));
        }
    });
}

/// Returns the replacement for a name, if the engine would take it for the trigger's row.
fn alias(name: &Name) -> Option<Name> {
    let mut rows = ["old", "new"].into_iter();
    let row = rows.find(|row| row.eq_ignore_ascii_case(name.as_str()))?;
    Some(Name::exact(format!("{row} table")))
}
