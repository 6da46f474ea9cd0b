//! The productions that only a [rich](Typed::rich) generator uses.

use super::Typed;
use super::model::{Column, Scope, Term, Type};
use super::objects::names;
use super::query::{Query, computed, select_list};
use crate::grammar::production::Production;

impl Typed {
    /// Returns a WITH clause that follows a relation for a few levels, and its columns. The first column is the level.
    pub(super) fn recursive_table(&mut self, name: &str) -> (String, Vec<Column>) {
        self.note(Production::Recursive);
        let (first_from, first) = self.named_source(&Scope::default());
        let mut columns = vec![computed(0, Type::Integer)];
        let mut initial = vec![self.one(&["1", "1", "CAST(1 AS INT)"]).to_owned()];
        for of in self.types(2) {
            let term = self.term(&first, |term| term.of == of);
            columns.push(Column {
                // Within the recursion, a column has the affinity of the first SELECT.
                has_affinity: term.as_ref().is_some_and(|term| term.has_affinity),
                ..computed(columns.len(), of)
            });
            initial.push(term.map_or_else(|| self.constant(of), |term| term.sql));
        }
        let start = self.where_clause(&first, 60);

        let own = self.scope_of(name, &columns, &Scope::default()).nested();
        let own = Scope {
            local: own.outer,
            ..Scope::default()
        };
        let (mut from, mut scope) = (name.to_owned(), own.clone());
        if self.percent(75) {
            let (other_from, other) = self.named_source(&Scope::default());
            let other = Scope {
                local: other.nested().outer,
                ..Scope::default()
            };
            let (left, right) = match self.percent(50) {
                true => (self.with_affinity(&own), self.with_affinity(&other)),
                false => (
                    self.operand(&own, Type::Integer),
                    self.operand(&other, Type::Integer),
                ),
            };
            from = match self.weighted(&[2, 2, 1]) {
                0 => format!("{other_from} JOIN {name} ON {right} = {left}"),
                1 => format!("{name} JOIN {other_from} ON {left} = {right}"),
                _ => format!("{name} LEFT JOIN {other_from} ON {left} = {right}"),
            };
            scope.local.extend(other.local);
        }
        let types: Vec<Type> = columns.iter().skip(1).map(|column| column.of).collect();
        let next = self.expressions(&scope, &types);
        let rest = self.where_clause(&scope, 30).replacen(" WHERE", " AND", 1);
        let (last, union) = (self.number(2..=3), self.one(&["UNION", "UNION ALL"]));
        // The queue's order is total, so the same rows are within the limit.
        let order = self.order_by(&columns.iter().map(by_position).collect::<Vec<_>>());
        let limit = self.number(3..=12);
        let end = match self.percent(25) {
            true => format!("{order} LIMIT {limit}"),
            false => String::new(),
        };
        let sql = format!(
            "WITH RECURSIVE {name}({}) AS (SELECT {} FROM {first_from}{start} {union} \
             SELECT {name}.i1 + 1, {next} FROM {from} WHERE {name}.i1 < {last}{rest}{end}) ",
            names(&columns),
            initial.join(", ")
        );
        for column in &mut columns {
            column.has_affinity = false;
        }
        (sql, columns)
    }

    /// Returns a query whose first column is the least or greatest key of a group. The others come from that key's row.
    pub(super) fn bare_columns(&mut self, outer: &Scope, types: &[Type]) -> Query {
        let (from, rows) = self.named_source(outer);
        let mut results = self.results(&rows, types);
        let mut clauses = self.where_clause(&rows, 30);
        if let (Some([key]), Some((first, _))) = (rows.keys.as_deref(), results.first_mut()) {
            self.note(Production::Aggregate);
            *first = format!("{}({key})", self.one(&["min", "max"]));
            let terms = self.grouping_terms(&rows);
            if let Some(term) = terms.first() {
                self.note(Production::GroupBy);
                let having = self.where_clause(&rows, 40).replacen("WHERE", "HAVING", 1);
                clauses = format!("{clauses} GROUP BY {}{having}", term.sql);
            }
        }
        Query {
            sql: format!("SELECT {} FROM {from}{clauses}", select_list(&results)),
            columns: results.into_iter().map(|(_, column)| column).collect(),
            is_ordered: false,
        }
    }

    /// Sometimes returns a USING clause with a column that each side has once.
    pub(super) fn using_clause(&mut self, left: &Scope, right: &Scope) -> Option<String> {
        if !self.is_rich || !self.percent(15) {
            return None;
        }
        let name = |term: &Term| term.sql.rsplit('.').next().map(str::to_owned);
        let term = self.choose(&right.local, |term| {
            let same = left.local.iter().filter(|it| name(it) == name(term));
            matches!(term.of, Type::Integer | Type::Text) && same.count() == 1
        })?;
        Some(format!("USING ({})", name(&term)?))
    }
}

/// A computed column under its position, which follows the prefix in its name.
fn by_position(column: &Column) -> Column {
    Column {
        name: column.name.chars().skip(1).collect(),
        ..column.clone()
    }
}
