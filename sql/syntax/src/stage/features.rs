//! Feature detection: one cheap traversal that determines which rules can apply. It spares most statements the rules,
//! which resolve names.
//!
//! [`Features`] has the constructs that matter to all rules. Each crate of rules adds its [own](OwnFeatures) to the traversal.

use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, FromClause, QualifiedName, Select, SelectTable, Stmt, Update};

use crate::ast::aggregates::contents;
use crate::ast::scope::Scope;
use crate::ast::tables::keys_of;
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::ast::{from_clause, patterns, properties, row_values};
use crate::stage::schema_features::SchemaFeatures;

pub use crate::ast::from_clause::update_from;

/// The constructs in a statement that may need a rewrite.
#[derive(Debug, Default, Clone, Copy)]
pub struct Features {
    /// A LEFT, RIGHT or FULL JOIN.
    pub outer_join: bool,
    /// A RIGHT or FULL JOIN.
    pub right_join: bool,
    /// A `max()` or `min()` that may be accompanied by bare columns.
    pub min_max: bool,
    /// A subquery in FROM or after IN, a WITH, or something that the optimizer turns into such a subquery.
    pub subqueries: bool,
    /// A table with an index on an expression.
    pub expression_index: bool,
    /// A subquery after IN.
    pub in_subquery: bool,
    /// A table name after IN.
    pub in_table: bool,
    /// Aggregates, window functions, and what they appear with.
    pub aggregates: contents::Usage,
    /// A row value, or a subquery that may have several columns.
    pub row_values: bool,
    /// A compound query.
    pub compound: bool,
    /// A WITH clause.
    pub has_with: bool,
    /// A subquery in an expression.
    pub has_queries: bool,
    queries: usize,
    is_select: bool,
    /// The schema is known to have no views, no virtual tables, no awkward columns, or no indexes on expressions.
    pub lacks_views: bool,
    pub lacks_virtual_tables: bool,
    pub lacks_awkward_columns: bool,
    lacks_expression_indexes: bool,
}

/// The constructs that only one crate's rules look for.
pub trait OwnFeatures: Copy + Default + 'static {
    /// Adds the parts of a statement that are neither a query nor an expression.
    fn add_statement(
        &mut self,
        stmt: &mut Stmt,
        scope: &Scope<'_>,
        common: &mut Features,
    ) -> Result;

    /// Adds an expression, without its operands.
    fn add_expr(&mut self, expr: &Expr, common: &mut Features);

    /// Adds a query, without its expressions and subqueries.
    fn add_select(
        &mut self,
        select: &mut Select,
        outer: &Scope<'_>,
        common: &mut Features,
    ) -> Result;
}

impl<A: OwnFeatures, B: OwnFeatures> OwnFeatures for (A, B) {
    fn add_statement(
        &mut self,
        stmt: &mut Stmt,
        scope: &Scope<'_>,
        common: &mut Features,
    ) -> Result {
        self.0.add_statement(stmt, scope, common)?;
        self.1.add_statement(stmt, scope, common)
    }

    fn add_expr(&mut self, expr: &Expr, common: &mut Features) {
        self.0.add_expr(expr, common);
        self.1.add_expr(expr, common);
    }

    fn add_select(
        &mut self,
        select: &mut Select,
        outer: &Scope<'_>,
        common: &mut Features,
    ) -> Result {
        self.0.add_select(select, outer, common)?;
        self.1.add_select(select, outer, common)
    }
}

/// Whether an expression is more than a column name, a literal or a parameter.
#[inline]
pub fn is_operation(expr: &Expr) -> bool {
    !matches!(
        expr,
        Expr::Id(_) | Expr::Name(_) | Expr::Qualified(..) | Expr::Variable(_) | Expr::Literal(_)
    )
}

impl Features {
    /// Returns empty features that do not look for what the schema lacks.
    pub fn given(schema_has: SchemaFeatures) -> Self {
        Self {
            lacks_views: !schema_has.views,
            lacks_virtual_tables: !schema_has.virtual_tables,
            lacks_awkward_columns: !schema_has.awkward_columns,
            lacks_expression_indexes: !schema_has.expression_indexes,
            ..Self::default()
        }
    }

    /// Adds the constructs of a statement, here and to `own`.
    pub fn add(
        &mut self,
        stmt: &mut Stmt,
        scope: &Scope<'_>,
        own: &mut impl OwnFeatures,
    ) -> Result {
        self.has_with |= matches!(properties::with_of(stmt), Some(Some(_)));
        self.is_select = matches!(stmt, Stmt::Select(_));
        self.queries = 0;
        if let Stmt::Update(Update { tbl_name, .. }) | Stmt::Delete { tbl_name, .. } = stmt {
            self.add_table(tbl_name, scope.schema);
        }
        if let Some(from) = update_from(stmt) {
            self.add_from(from, scope.schema);
        }
        own.add_statement(stmt, scope, self)?;
        visit::statement(stmt, scope, &mut Detection { common: self, own })
    }

    /// Whether the statement has a query. CREATE TABLE AS is the only valid definition that does.
    pub fn has_query(&self) -> bool {
        self.queries > 0
    }

    /// Whether the statement has a query other than itself. During the traversal, whether the current query is one.
    pub fn has_nested_query(&self) -> bool {
        self.queries > usize::from(self.is_select)
    }

    /// Whether the statement has a WITH together with a subquery in an expression.
    pub fn has_cte_and_subquery(&self) -> bool {
        self.has_with && self.has_queries
    }

    fn add_table(&mut self, table: &QualifiedName, schema: &Schema) {
        self.expression_index |=
            !self.lacks_expression_indexes && keys_of(table.name.as_str(), schema).next().is_some();
    }

    /// Returns whether the clause has a subquery.
    fn add_from(&mut self, from: &mut FromClause, schema: &Schema) -> bool {
        self.outer_join |= properties::has_outer(from);
        self.right_join |= properties::has_right(from);
        let mut has_subquery = false;
        from_clause::tables(from, &mut |table| match table {
            SelectTable::Table(name, ..) => self.add_table(name, schema),
            _ => has_subquery |= matches!(table, SelectTable::Select { .. }),
        });
        has_subquery
    }

    fn add_operation(&mut self, expr: &Expr) {
        self.min_max |= patterns::extreme(expr).is_some();
        self.row_values |= row_values::may_be_row(expr);
        self.in_table |= matches!(expr, Expr::InTable { .. });
        self.in_subquery |= matches!(expr, Expr::InSelect { .. });
        self.subqueries |= self.in_table || self.in_subquery;
        self.has_queries |= contents::is_subquery(expr);
        self.aggregates.add_expr(expr);
    }

    fn add_select(&mut self, select: &mut Select, schema: &Schema) {
        self.queries += 1;
        self.compound |= !select.body.compounds.is_empty();
        self.aggregates.add_select(select);
        self.has_with |= select.with.is_some();
        self.subqueries |= self.has_with;
        for from in from_clause::froms(select) {
            self.subqueries |= self.add_from(from, schema);
        }
    }
}

struct Detection<'a, F> {
    common: &'a mut Features,
    own: &'a mut F,
}

impl<F: OwnFeatures> Visitor for Detection<'_, F> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if is_operation(expr) {
            self.common.add_operation(expr);
        }
        self.own.add_expr(expr, self.common);
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        self.common.add_select(select, outer.schema);
        self.own.add_select(select, outer, self.common)
    }
}
