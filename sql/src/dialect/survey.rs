//! What there is in a statement at all. One look at it spares most statements the rewrites, which ask what names mean.

use turso_parser::ast::{Expr, Select, SelectTable, Stmt, Update};

use super::extremes;
use super::names::{self, Scope};
use super::walk::{self, Result, Rewrite, Way};
use super::{
    aliased, called, cases, guarded, having, joined_blobs, later_table, looked_up, refused,
    sorted_by, sought, unnamed, views,
};

/// What a statement has that may need a rewrite.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Survey {
    /// A word in double quotes where a column or a value stands.
    pub(super) quoted: bool,
    /// A view in a FROM.
    pub(super) views: bool,
    /// An ON that may name a table further to the right.
    pub(super) later: bool,
    /// A function that fails for some values.
    pub(super) fails: bool,
    /// Columns whose declared types the engine may not know: there is a query inside of another.
    pub(super) indirect: bool,
    /// A name of the rowid.
    pub(super) rowid: bool,
    /// A `max()` or `min()` that may have columns beside it.
    pub(super) extremes: bool,
    /// A subquery in a FROM or behind an IN, one that works out a value, or a WITH.
    pub(super) subqueries: bool,
    /// A `*` in a result.
    pub(super) starred: bool,
    /// An `||` of what may be blobs.
    pub(super) joins_blobs: bool,
    /// Rows that a condition chooses, and that are sorted or grouped.
    pub(super) sorted: bool,
    /// A column of a result that may need a name.
    pub(super) unnamed: bool,
    /// A table behind an IN.
    pub(super) in_table: bool,
    /// An ORDER BY with an expression where the result gives names.
    pub(super) sorted_by: bool,
    /// A query in an expression, or a `max()` or `min()`, and names that a result gives; or such a name in ON.
    pub(super) aliased: bool,
    /// Groups that a condition chooses, beside another query.
    pub(super) having: bool,
    /// A WITH, and a query in an expression.
    pub(super) carried: bool,
    /// A CASE that compares its value with columns.
    pub(super) cases: bool,
    queries: usize,
    /// A WITH.
    pub(super) has_with: bool,
    has_having: bool,
    has_aliases: bool,
    has_queries: bool,
}

impl Survey {
    pub(super) fn of(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<Self> {
        let mut found = Self {
            has_with: matches!(
                stmt,
                Stmt::Insert { with: Some(_), .. }
                    | Stmt::Delete { with: Some(_), .. }
                    | Stmt::Update(Update { with: Some(_), .. })
            ),
            ..Self::default()
        };
        if let Stmt::Update(Update {
            from: Some(from), ..
        }) = stmt
        {
            found.later = later_table::may_concern(from, scope)?;
            views::tables(from, &mut |table| {
                found.views |= views::is_view(table, scope.schema)
            });
        }
        walk::statement(stmt, scope, &mut found)?;
        Ok(found)
    }
}

impl Rewrite for Survey {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Way> {
        if let Expr::Id(name) | Expr::Name(name) = expr {
            self.quoted |= name.quoted_with('"');
        }
        if let Expr::Id(name) | Expr::Qualified(_, name) = expr {
            self.rowid |= names::is_rowid(name.as_str());
            self.indirect |= self.rowid;
        }
        self.fails |= guarded::can_fail(expr);
        self.joins_blobs |= joined_blobs::may_concern(expr);
        self.extremes |= extremes::extreme(expr).is_some();
        self.cases |= cases::may_concern(expr);
        self.unnamed |= unnamed::may_concern(expr);
        self.in_table |= matches!(expr, Expr::InTable { .. });
        self.subqueries |=
            self.in_table || matches!(expr, Expr::InSelect { .. }) || looked_up::may_concern(expr);
        self.sorted |= sought::has_part(expr);
        self.has_queries |= matches!(
            expr,
            Expr::Exists(_) | Expr::InSelect { .. } | Expr::Subquery(_)
        );
        self.carried = self.has_with && self.has_queries;
        self.having = self.has_having && self.has_queries;
        self.aliased |= self.has_aliases && (self.has_queries || self.extremes);
        Ok(Way::Into)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        self.indirect |= self.queries > 0;
        self.queries += 1;
        self.has_having |= having::may_concern(select);
        self.has_aliases |= names::has_aliases(&select.body.select);
        self.aliased |= aliased::may_be_in_on(select, outer)?;
        self.has_with |= select.with.is_some();
        self.starred |= called::may_concern(select);
        self.subqueries |= self.has_with;
        self.sorted_by |= sorted_by::may_concern(select);
        self.sorted |= sought::may_concern(select);
        refused::having(select, outer)?;
        for from in views::froms(select) {
            self.later |= later_table::may_concern(from, outer)?;
            views::tables(from, &mut |table| {
                self.views |= views::is_view(table, outer.schema);
                self.subqueries |= matches!(table, SelectTable::Select { .. });
            });
        }
        Ok(())
    }
}
