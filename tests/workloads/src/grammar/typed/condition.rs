//! Conditions, including those on row values and subqueries.

use super::Typed;
use super::model::{Role, Scope, Type};
use crate::grammar::production::Production;

impl Typed {
    pub(super) fn comparison_operator(&mut self) -> &'static str {
        self.one(&[
            "=", "<>", "<>", "<", "<=", "<=", ">", ">=", ">=", "IS", "IS NOT",
        ])
    }

    /// Returns a WHERE clause with a probability of `percent`.
    pub(super) fn where_clause(&mut self, scope: &Scope, percent: u32) -> String {
        match self.percent(percent) {
            true => format!(" WHERE {}", self.condition(scope, 1)),
            false => String::new(),
        }
    }

    /// Returns a condition, which can be an operand of AND without further parentheses.
    pub(super) fn condition(&mut self, scope: &Scope, depth: u8) -> String {
        if depth > 0 && self.percent(22) {
            let left = self.condition(scope, depth - 1);
            let right = self.condition(scope, depth - 1);
            return match self.weighted(&[3, 5, 1]) {
                0 => format!("{left} AND {right}"),
                1 => format!("({left} OR {right})"),
                _ => format!("NOT ({left} AND {right})"),
            };
        }
        if self.limits.sources > 0 && self.percent(35) {
            return self.subquery_condition(scope);
        }
        let of = self.any_type();
        match self.weighted(&[30, 16, 14, 6, 6, 14, 8]) {
            0 => {
                let left = self.operand(scope, of);
                let operator = self.comparison_operator();
                format!("{left} {operator} {}", self.expression(scope, of, depth))
            }
            1 => self.index_predicate(scope),
            2 => {
                let left = self.indexable(scope, of);
                let left = left.unwrap_or_else(|| self.operand(scope, of));
                let operator = self.comparison_operator();
                format!("{left} {operator} {}", self.constant(of))
            }
            3 => {
                let (left, not) = (self.operand(scope, of), self.maybe(25, "NOT "));
                let (low, high) = (self.constant(of), self.expression(scope, of, 0));
                format!("{left} {not}BETWEEN {low} AND {high}")
            }
            4 => {
                let (left, not) = (self.operand(scope, of), self.maybe(25, "NOT "));
                let (first, second) = (self.constant(of), self.expression(scope, of, 0));
                format!("{left} {not}IN ({first}, {second})")
            }
            5 => self.row_condition(scope),
            _ => {
                self.note(Production::Affinity);
                let left = self.with_affinity(scope);
                let operator = self.comparison_operator();
                let right = match self.percent(50) {
                    true => self.with_affinity(scope),
                    false => self.literal(Type::Mixed).to_owned(),
                };
                format!("{left} {operator} {right}")
            }
        }
    }

    /// Returns one of a few conditions on one column. Partial indexes and queries both use them, so they often match.
    pub(super) fn index_predicate(&mut self, scope: &Scope) -> String {
        let (of, test) = match self.percent(70) {
            true => (Type::Integer, self.one(&["IS NOT NULL", "IS NULL", "> 2"])),
            false => (Type::Text, self.one(&["IS NOT NULL", "= 'a'"])),
        };
        format!("{} {test}", self.operand(scope, of))
    }

    /// Returns a column that may be compared with a value of any type.
    pub(super) fn with_affinity(&mut self, scope: &Scope) -> String {
        let term = self.term(scope, |term| term.has_affinity && term.of != Type::Json);
        term.map_or_else(|| self.literal(Type::Mixed).to_owned(), |term| term.sql)
    }

    fn row_condition(&mut self, scope: &Scope) -> String {
        self.note(Production::RowValue);
        let mut types = self.types(2);
        types.insert(0, Type::Integer);
        let left = self.expressions(scope, &types);
        let first = self.expressions(scope, &types);
        if self.percent(50) {
            return format!("({left}) {} ({first})", self.comparison_operator());
        }
        let (second, not) = (self.expressions(scope, &types), self.maybe(25, "NOT "));
        // A list of rows is a subquery to SQLite, which allows no aggregate there.
        let lists = u32::from(scope.rows.is_none());
        match self.weighted(&[3, 2 * lists, lists]) {
            0 => format!("({left}) {not}BETWEEN ({first}) AND ({second})"),
            1 => format!("({left}) {not}IN (VALUES ({first}), ({second}))"),
            _ => format!("({left}) {not}IN (({first}), ({second}))"),
        }
    }

    fn subquery_condition(&mut self, scope: &Scope) -> String {
        let not = self.maybe(30, "NOT ");
        match self.weighted(&[10, 10, 4, 3, 3]) {
            0 => {
                self.note(Production::Exists);
                let types = self.types(2);
                format!("{not}EXISTS ({})", self.subquery(scope, &types))
            }
            1 => {
                self.note(Production::InQuery);
                let of = self.any_type();
                let left = self.operand(scope, of);
                format!("{left} {not}IN ({})", self.subquery(scope, &[of]))
            }
            2 => {
                self.note(Production::RowValue);
                self.note(Production::InQuery);
                let types = [Type::Integer, self.any_type()];
                let query = self.subquery(scope, &types);
                format!("({}) {not}IN ({query})", self.expressions(scope, &types))
            }
            3 => {
                self.note(Production::RowValue);
                let types = [Type::Integer, self.any_type()];
                let (query, operator) =
                    (self.single_row(scope, &types), self.comparison_operator());
                format!("({}) {operator} {query}", self.expressions(scope, &types))
            }
            _ => self.converting_subquery(scope, not),
        }
    }

    /// Compares columns with those of a subquery, whatever their types.
    fn converting_subquery(&mut self, scope: &Scope, not: &str) -> String {
        self.note(Production::Affinity);
        let relation = self.relation();
        let (from, inner) = self.aliased(&relation, &Scope::default());
        let (mut left, mut right) = (self.with_affinity(scope), self.with_affinity(&inner));
        if self.percent(60) {
            self.note(Production::RowValue);
            left = format!("({left}, {})", self.with_affinity(scope));
            right = format!("{right}, {}", self.with_affinity(&inner));
        }
        match relation.column(Role::Key) {
            Some(key) if self.percent(50) => {
                let (operator, id) = (self.comparison_operator(), self.number(1..=5));
                format!(
                    "{left} {operator} (SELECT {right} FROM {from} WHERE {} = {id})",
                    key.name
                )
            }
            _ => format!("{left} {not}IN (SELECT {right} FROM {from})"),
        }
    }
}
