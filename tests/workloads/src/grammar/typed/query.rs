//! Queries and their FROM clauses.

use super::Typed;
use super::model::{Column, Relation, Role, Scope, Term, Type};
use crate::grammar::production::Production;
use crate::grammar::statement::Kind;

pub(super) struct Query {
    pub(super) sql: String,
    pub(super) columns: Vec<Column>,
    /// Whether it ends with an ORDER BY on all columns.
    pub(super) is_ordered: bool,
}

/// Where a query is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Statement,
    /// In a FROM clause, a view or a common table expression. The query may have more columns than were asked for.
    Table,
    /// In EXISTS or IN.
    Set,
    /// As a value. The query returns at most one row.
    Value,
}

/// The column at `position` of a result that is computed.
pub(super) fn computed(position: usize, of: Type) -> Column {
    Column {
        name: format!("{}{}", of.prefix(), position + 1),
        of,
        role: Role::Plain,
        has_affinity: false,
    }
}

pub(super) fn select_list(results: &[(String, Column)]) -> String {
    let each = results
        .iter()
        .map(|(sql, column)| format!("{sql} AS {}", column.name));
    each.collect::<Vec<_>>().join(", ")
}

impl Typed {
    pub(super) fn query_statement(&mut self) {
        self.begin(4, 0);
        let types = self.types(3);
        let query = self.query(&Scope::default(), &types, Place::Statement);
        self.finish(Production::Select, Kind::Read, &query.sql);
        if let Some(statement) = self.statements.last_mut() {
            statement.ordered = query.is_ordered;
        }
    }

    /// Returns a query for EXISTS or IN, without parentheses.
    pub(super) fn subquery(&mut self, scope: &Scope, types: &[Type]) -> String {
        self.query(&scope.nested(), types, Place::Set).sql
    }

    /// Returns a parenthesized query with at most one row.
    pub(super) fn single_row(&mut self, scope: &Scope, types: &[Type]) -> String {
        self.note(Production::Subquery);
        format!("({})", self.query(&scope.nested(), types, Place::Value).sql)
    }

    /// Returns a complete query. `outer` has the terms of the enclosing queries.
    pub(super) fn query(&mut self, outer: &Scope, types: &[Type], place: Place) -> Query {
        let defined = self.common_tables.len();
        let with = match self.limits.sources > 1 && self.percent(self.rate(12, 30)) {
            true => self.with_clause(),
            false => String::new(),
        };
        let is_compound = self.percent(if self.limits.sources > 1 { 22 } else { 8 });
        let is_ordered = self.percent(if place == Place::Statement { 50 } else { 12 });
        let mut query = if is_compound {
            self.compound(outer, types, place)
        } else if place == Place::Value && self.percent(50) {
            self.aggregate_select(outer, types, false)
        } else {
            self.select(outer, types, place == Place::Table && !is_ordered)
        };
        self.common_tables.truncate(defined);
        query.sql.insert_str(0, &with);
        // SQLite 3.40 ignores the DISTINCT of a subquery that it reads one row from, even with an OFFSET.
        let may_skip = matches!(place, Place::Statement | Place::Table)
            || !query.sql.contains("SELECT DISTINCT");
        let offset = self.maybe(if may_skip { 25 } else { 0 }, " OFFSET 1");
        if place == Place::Value && !query.is_ordered {
            query.sql += &self.order_by(&query.columns);
            if self.percent(75) {
                query.sql = format!("{} LIMIT 1{offset}", query.sql);
            }
        } else if is_ordered {
            query.sql += &self.order_by(&query.columns);
            query.sql += &self.limit(if place == Place::Statement { 40 } else { 80 }, offset);
            query.is_ordered = true;
        }
        query
    }

    pub(super) fn direction(&mut self) -> &'static str {
        self.one(&[
            "",
            "",
            "",
            " DESC",
            " DESC",
            " NULLS LAST",
            " DESC NULLS FIRST",
        ])
    }

    /// Returns an ORDER BY clause on all columns.
    pub(super) fn order_by(&mut self, columns: &[Column]) -> String {
        let by_name = self.percent(40);
        let mut terms = Vec::new();
        for (position, column) in columns.iter().enumerate() {
            terms.push(match by_name {
                true => format!("{}{}", column.name, self.direction()),
                false => format!("{}{}", position + 1, self.direction()),
            });
        }
        self.builder.rng.shuffle(&mut terms);
        format!(" ORDER BY {}", terms.join(", "))
    }

    fn limit(&mut self, percent: u32, offset: &str) -> String {
        if !self.percent(percent) {
            return String::new();
        }
        self.note(Production::Limit);
        let count = self.one(&["1", "2", "2", "3", "3", "5", "5", "-1", "(SELECT 2)"]);
        format!(" LIMIT {count}{offset}")
    }

    /// Defines a common table expression, and brings it into scope.
    pub(super) fn with_clause(&mut self) -> String {
        self.note(Production::CommonTable);
        let name = self.new_name("w");
        let (sql, columns) = if self.is_rich && self.percent(55) {
            self.recursive_table(&name)
        } else if self.percent(15) {
            self.note(Production::Recursive);
            let last = self.number(1..=5);
            let step = format!("SELECT i1 + 1 FROM {name} WHERE i1 < {last}");
            let sql = format!("WITH RECURSIVE {name}(i1) AS (SELECT 1 UNION ALL {step}) ");
            (sql, vec![computed(0, Type::Integer)])
        } else {
            let query = self.table_query(&Scope::default());
            let hint = self.one(&["", "", "", "MATERIALIZED ", "NOT MATERIALIZED "]);
            (
                format!("WITH {name} AS {hint}({}) ", query.sql),
                query.columns,
            )
        };
        self.common_tables.push(Relation {
            name,
            columns,
            sources: 1,
            ..Relation::default()
        });
        self.unused_common_tables
            .extend(self.common_tables.last().cloned());
        sql
    }

    /// Returns a query that serves as a table. Its first column is an integer, on which it can be joined.
    pub(super) fn table_query(&mut self, outer: &Scope) -> Query {
        let mut types = self.types(2);
        types.insert(0, Type::Integer);
        self.query(outer, &types, Place::Table)
    }

    fn compound(&mut self, outer: &Scope, types: &[Type], place: Place) -> Query {
        self.note(match place {
            Place::Statement => Production::Compound,
            Place::Table => Production::CompoundTable,
            Place::Set | Place::Value => Production::CompoundSubquery,
        });
        let mut query = self.select(outer, types, false);
        for _ in 0..if self.percent(15) { 2 } else { 1 } {
            let operator = self.one(&["UNION ALL", "UNION ALL", "UNION", "EXCEPT", "INTERSECT"]);
            let part = match self.percent(12) {
                true => format!("SELECT {}", self.expressions(outer, types)),
                false => self.select(outer, types, false).sql,
            };
            query.sql = format!("{} {operator} {part}", query.sql);
        }
        for column in &mut query.columns {
            (column.role, column.has_affinity) = (Role::Plain, false);
        }
        query.is_ordered = false;
        query
    }

    /// Returns a single SELECT. If it `may_widen`, it may pass on a further column of any type.
    fn select(&mut self, outer: &Scope, types: &[Type], may_widen: bool) -> Query {
        if self.is_rich
            && types.len() > 1
            && types.first() == Some(&Type::Integer)
            && self.percent(8)
        {
            return self.bare_columns(outer, types);
        }
        if self.percent(25) {
            let is_grouped = self.percent(70);
            return self.aggregate_select(outer, types, is_grouped);
        }
        let (from, mut scope) = self.sources(outer);
        scope.has_windows = self.percent(self.rate(16, 35));
        let condition = self.correlated_where(&scope);
        let mut results = self.results(&scope, types);
        if let (Some([key]), Some((sql, column))) = (scope.keys.as_deref(), results.first_mut())
            && may_widen
            && self.percent(60)
        {
            (*sql, column.role, column.has_affinity) = (key.clone(), Role::Key, false);
        }
        let distinct = self.maybe(10, "DISTINCT ");
        if !distinct.is_empty() {
            self.note(Production::Distinct);
        } else if may_widen && let Some(term) = self.term(&scope, |_| true) {
            let column = Column {
                has_affinity: term.has_affinity,
                ..computed(results.len(), term.of)
            };
            results.push((term.sql, column));
        }
        Query {
            sql: format!(
                "SELECT {distinct}{} FROM {from}{condition}",
                select_list(&results)
            ),
            columns: results.into_iter().map(|(_, column)| column).collect(),
            is_ordered: false,
        }
    }

    pub(super) fn results(&mut self, scope: &Scope, types: &[Type]) -> Vec<(String, Column)> {
        let mut results = Vec::new();
        for (position, of) in types.iter().copied().enumerate() {
            let sql = match scope.has_windows && self.percent(60) {
                true => self.window_call(scope, of),
                false => self.expression(scope, of, 1),
            };
            results.push((sql, computed(position, of)));
        }
        results
    }

    /// Usually returns a WHERE clause. In a subquery it often relates the rows to those of an enclosing query.
    fn correlated_where(&mut self, scope: &Scope) -> String {
        let outer = self.choose(&scope.outer, |term| term.of == Type::Integer);
        let Some(outer) = outer.filter(|_| self.percent(55)) else {
            return self.where_clause(scope, 45);
        };
        let inner = self.operand(&scope.uncorrelated(), Type::Integer);
        let operator = self.one(&["=", "=", "=", "<", ">="]);
        let rest = self.where_clause(scope, 25).replacen(" WHERE", " AND", 1);
        format!(" WHERE {inner} {operator} {}{rest}", outer.sql)
    }

    fn aggregate_select(&mut self, outer: &Scope, types: &[Type], is_grouped: bool) -> Query {
        let (from, rows) = self.sources(outer);
        let mut clauses = self.correlated_where(&rows);
        let local = match is_grouped {
            true => self.grouping_terms(&rows),
            false => Vec::new(),
        };
        let keys: Vec<String> = local.iter().map(|term| term.sql.clone()).collect();
        let is_grouped = !keys.is_empty();
        if is_grouped {
            self.note(Production::GroupBy);
            clauses = format!("{clauses} GROUP BY {}", keys.join(", "));
        }
        let groups = Scope {
            local,
            outer: rows.outer.clone(),
            keys: Some(keys),
            rows: Some(Box::new(rows.clone())),
            has_windows: self.percent(self.rate(16, 30)),
        };
        let mut results = Vec::new();
        if let (false, Some(of)) = (is_grouped, types.first()) {
            // Without GROUP BY, an aggregate in the result is what makes this an aggregate query.
            results.push((self.aggregate(&rows, *of), computed(0, *of)));
        }
        let rest = types.get(results.len()..).unwrap_or_default();
        for (sql, column) in self.results(&groups, rest) {
            results.push((sql, computed(results.len(), column.of)));
        }
        if self.percent(if is_grouped { 35 } else { 8 }) {
            self.note(Production::Having);
            clauses = format!("{clauses} HAVING {}", self.condition(&groups, 1));
        }
        Query {
            sql: format!("SELECT {} FROM {from}{clauses}", select_list(&results)),
            columns: results.into_iter().map(|(_, column)| column).collect(),
            is_ordered: !is_grouped,
        }
    }

    pub(super) fn grouping_terms(&mut self, rows: &Scope) -> Vec<Term> {
        // A subquery may use these terms, so their columns are qualified.
        let qualified = Scope {
            local: rows.uncorrelated().nested().outer,
            ..Scope::default()
        };
        let mut terms = Vec::new();
        for of in self.types(2) {
            terms.extend(match self.percent(25) {
                true => self.indexable(&qualified, of).map(|sql| Term {
                    sql,
                    bare: None,
                    of,
                    has_affinity: false,
                }),
                false => self.choose(&rows.local, |term| term.of == of),
            });
        }
        terms
    }

    /// Returns the contents of a FROM clause, and the scope that it opens.
    fn sources(&mut self, outer: &Scope) -> (String, Scope) {
        // In an outer join, SQLite 3.40 does not replace a subquery's column by NULL if it comes from an enclosing query.
        let is_join =
            self.limits.sources > u8::from(!self.is_rich) && self.percent(self.rate(40, 50));
        let uncorrelated = Scope::default();
        let (mut sql, mut scope) = self.source(if is_join { &uncorrelated } else { outer });
        scope.outer.clone_from(&outer.outer);
        for _ in 0..u8::from(is_join) + u8::from(is_join && self.percent(20)) {
            let (right_sql, right) = self.source(&uncorrelated);
            for term in &mut scope.local {
                term.bare = None;
            }
            let left_term = self.operand(&scope.uncorrelated(), Type::Integer);
            let right = Scope {
                local: right.uncorrelated().nested().outer,
                keys: right.keys,
                ..Scope::default()
            };
            let right_term = self.operand(&right, Type::Integer);
            let using = self.using_clause(&scope, &right);
            scope.local.extend(right.local);
            scope.keys = scope
                .keys
                .zip(right.keys)
                .map(|(left, right)| [left, right].concat());
            let outer_joins = self.rate(1, 12);
            let (join, production) = match self.weighted(&[9, 9, 1, outer_joins, outer_joins]) {
                0 => ("JOIN", Production::Join),
                1 => ("LEFT JOIN", Production::LeftJoin),
                2 => ("CROSS JOIN", Production::Join),
                3 => ("RIGHT JOIN", Production::RightJoin),
                _ => ("FULL JOIN", Production::FullJoin),
            };
            self.note(production);
            if let Some(using) = using {
                sql = format!("{sql} {join} {right_sql} {using}");
                continue;
            }
            let operator = self.one(&["=", "=", "=", "=", "=", "<", "IS"]);
            let connective = match self.is_rich && self.percent(30) {
                true => " OR",
                false => " AND",
            };
            let rest = self.where_clause(&scope, self.rate(25, 35));
            let rest = rest.replacen(" WHERE", connective, 1);
            sql = format!("{sql} {join} {right_sql} ON {right_term} {operator} {left_term}{rest}");
        }
        (sql, scope)
    }

    fn source(&mut self, outer: &Scope) -> (String, Scope) {
        if self.limits.sources == 0 || !self.percent(20) {
            return self.named_source(outer);
        }
        self.note(Production::Derived);
        let query = self.table_query(outer);
        let alias = self.new_name("a");
        let scope = self.scope_of(&alias, &query.columns, outer);
        (format!("({}) AS {alias}", query.sql), scope)
    }

    /// Returns a reference to a table, a view or a common table expression.
    pub(super) fn named_source(&mut self, outer: &Scope) -> (String, Scope) {
        let relation = self.relation();
        self.aliased(&relation, outer)
    }

    /// Chooses a relation that the statement may read, and counts it against the limits.
    pub(super) fn relation(&mut self) -> Relation {
        let limits = self.limits;
        let common = self
            .common_tables
            .last()
            .cloned()
            .filter(|_| self.percent(60));
        let relation = self.unused_common_tables.pop().or(common).or_else(|| {
            let eligible = self.schema.relations.iter().filter(|it| {
                it.tables & limits.excluded == 0
                    && it.sources <= limits.sources + 1
                    && !(it.temporary && limits.permanent)
            });
            self.builder
                .rng
                .choice(eligible.collect::<Vec<_>>())
                .cloned()
        });
        let relation = relation.unwrap_or_else(super::tables::constants);
        self.limits.sources = limits.sources.saturating_sub(relation.sources);
        self.limits.read |= relation.tables;
        relation
    }

    pub(super) fn aliased(&mut self, relation: &Relation, outer: &Scope) -> (String, Scope) {
        let (name, alias) = (self.reference(relation), self.new_name("a"));
        let scope = self.scope_of(&alias, &relation.columns, outer);
        (format!("{name} AS {alias}"), scope)
    }

    /// Returns a name for reading a relation, or the temporary object that hides it.
    fn reference(&mut self, relation: &Relation) -> String {
        self.note_use(relation);
        let is_hidden = relation.hidden_by.is_some() && !self.limits.permanent;
        let schema = self.maybe(if is_hidden { 30 } else { 0 }, "main.");
        format!("{schema}{}", self.quoted(&relation.name))
    }

    /// Returns the scope of a query whose only source has these columns.
    pub(super) fn scope_of(&mut self, qualifier: &str, columns: &[Column], outer: &Scope) -> Scope {
        let is_bare = self.percent(50);
        let qualified = |column: &Column| format!("{qualifier}.{}", self.quoted(&column.name));
        let terms = columns.iter().map(|column| Term {
            sql: qualified(column),
            bare: is_bare.then(|| self.quoted(&column.name)),
            of: column.of,
            has_affinity: column.has_affinity,
        });
        let key = columns.iter().find(|column| column.role == Role::Key);
        Scope {
            local: terms.collect(),
            outer: outer.outer.clone(),
            keys: key.map(|key| vec![qualified(key)]),
            ..Scope::default()
        }
    }
}
