//! Scalar expressions and aggregates. Each can be used as an operand without further parentheses.

use super::Typed;
use super::model::{Scope, Term, Type};
use crate::grammar::production::Production;

impl Typed {
    /// Chooses a type that expressions can have.
    pub(super) fn any_type(&mut self) -> Type {
        match self.weighted(&[13, 5, 2]) {
            0 => Type::Integer,
            1 => Type::Text,
            _ => Type::Real,
        }
    }

    /// Chooses between one and `most` types.
    pub(super) fn types(&mut self, most: u8) -> Vec<Type> {
        let count = self.number(1..=most);
        (0..count).map(|_| self.any_type()).collect()
    }

    /// Returns a literal other than NULL. There are few, so that comparisons often hold.
    pub(super) fn literal(&mut self, of: Type) -> &'static str {
        self.one(match of {
            Type::Integer => &["-2", "0", "1", "1", "2", "2", "3", "3", "4", "5", "7"],
            Type::Text => &["''", "'a'", "'a'", "'A'", "'b'", "'ab'", "'1'", "'2'"],
            Type::Real => &["-1.5", "0.25", "1.0", "2.0", "2.5"],
            Type::Mixed => &["1", "2", "3", "'1'", "'2'", "'a'", "2.5"],
            Type::Caseless => &["'a'", "'A'", "'b'", "'B'", "'Ab'", "'1'"],
            Type::Json => &[
                r#"'{"a":[1],"b":2}'"#,
                r#"'{"a":{"c":3},"b":1}'"#,
                r#"'{"a":[]}'"#,
                r#"'{"a":"x","b":3}'"#,
            ],
        })
    }

    /// Returns a literal, a parameter or NULL.
    pub(super) fn constant(&mut self, of: Type) -> String {
        let literal = self.literal(of);
        let may_bind = !self.builder.in_schema && matches!(of, Type::Integer | Type::Text);
        match self.weighted(&[70, 8, 20, 3]) {
            1 => "NULL".to_owned(),
            2 if may_bind => format!("?{{{literal}}}"),
            3 if of == Type::Integer => self.one(&["TRUE", "FALSE"]).to_owned(),
            _ => literal.to_owned(),
        }
    }

    /// Chooses an eligible term, usually one of the innermost query.
    pub(super) fn term(&mut self, scope: &Scope, eligible: impl Fn(&Term) -> bool) -> Option<Term> {
        let (first, second) = match self.percent(75) {
            true => (&scope.local, &scope.outer),
            false => (&scope.outer, &scope.local),
        };
        let term = self.choose(first, &eligible);
        let mut term = term.or_else(|| self.choose(second, &eligible))?;
        if let Some(bare) = term.bare.take() {
            term.sql = bare;
        }
        Some(term)
    }

    /// Returns a term or an aggregate if there is one of this type, and otherwise a constant.
    pub(super) fn operand(&mut self, scope: &Scope, of: Type) -> String {
        let term = self.term(scope, |term| term.of == of);
        match (term, &scope.rows) {
            (Some(term), rows) if rows.is_none() || self.percent(40) => term.sql,
            (_, Some(rows)) => self.aggregate(rows, of),
            _ => self.constant(of),
        }
    }

    /// Returns one of a few expressions over one column. Indexes and queries both use them, so they often match.
    pub(super) fn indexable(&mut self, scope: &Scope, of: Type) -> Option<String> {
        let forms = |from: Type| -> &'static [&'static str] {
            match (of, from) {
                (Type::Integer, Type::Integer) => &["coalesce(@, 0)", "(@ + 1)", "(@ IS NULL)"],
                (Type::Integer, Type::Text) => &["length(@)"],
                (Type::Integer, Type::Json) => &["(@ ->> '$.b')"],
                (Type::Text, Type::Text) => &["lower(@)", "coalesce(@, 'a')"],
                (Type::Text, Type::Caseless) => &["lower(@)"],
                (Type::Text, Type::Mixed) => &["typeof(@)", "quote(@)"],
                (Type::Real, Type::Real) => &["coalesce(@, 0.25)"],
                _ => &[],
            }
        };
        let term = self.term(scope, |term| !forms(term.of).is_empty())?;
        Some(self.one(forms(term.of)).replace('@', &term.sql))
    }

    /// Returns an expression with operators nested up to `depth` levels.
    pub(super) fn expression(&mut self, scope: &Scope, of: Type, depth: u8) -> String {
        if self.limits.sources > 0 && self.percent(if scope.rows.is_some() { 20 } else { 9 }) {
            return match &scope.rows {
                // SQLite 3.40 rejects a correlated aggregate beside a window function.
                Some(rows) if of == Type::Integer && !scope.has_windows && self.percent(60) => {
                    self.correlated_aggregate(rows)
                }
                _ => self.single_row(scope, &[of]),
            };
        }
        match self.weighted(&[60, 6, 14, if depth > 0 { 20 } else { 0 }]) {
            0 => self.operand(scope, of),
            1 => self.constant(of),
            2 => self
                .indexable(scope, of)
                .unwrap_or_else(|| self.operand(scope, of)),
            _ => self.operation(scope, of, depth - 1),
        }
    }

    /// Returns one expression for each type, separated by commas.
    pub(super) fn expressions(&mut self, scope: &Scope, types: &[Type]) -> String {
        let each = types.iter().map(|of| self.expression(scope, *of, 0));
        each.collect::<Vec<_>>().join(", ")
    }

    fn operation(&mut self, scope: &Scope, of: Type, depth: u8) -> String {
        if of == Type::Integer && self.percent(30) {
            return format!("({})", self.condition(scope, depth));
        }
        if of == Type::Text && self.percent(30) {
            return self.json(scope);
        }
        let left = self.expression(scope, of, depth);
        let right = self.expression(scope, of, depth);
        match self.weighted(&[16, 10, 8, 2, 1]) {
            0 => {
                let operator = self.one(match of {
                    Type::Integer => &["+", "+", "-", "%", "/"],
                    Type::Real => &["+", "-"],
                    _ => &["||"],
                });
                format!("({left} {operator} {right})")
            }
            1 => {
                let function = self.one(&["coalesce", "ifnull", "nullif", "min", "max"]);
                format!("{function}({left}, {right})")
            }
            2 => {
                let condition = self.condition(scope, depth);
                format!("CASE WHEN {condition} THEN {left} ELSE {right} END")
            }
            3 => format!("iif({}, {left}, {right})", self.condition(scope, depth)),
            _ => {
                self.note(Production::RowValue);
                let types = [Type::Integer, self.any_type()];
                let base = self.expressions(scope, &types);
                let when = self.expressions(scope, &types);
                format!("CASE ({base}) WHEN ({when}) THEN {left} ELSE {right} END")
            }
        }
    }

    /// Returns JSON as plain text. Whether a value remains JSON outside its query depends on the query plan.
    fn json(&mut self, scope: &Scope) -> String {
        self.note(Production::Json);
        let document = self.term(scope, |term| term.of == Type::Json);
        let document = document.map_or_else(|| self.literal(Type::Json).to_owned(), |it| it.sql);
        let number = self.operand(scope, Type::Integer);
        if self.percent(60) {
            return format!("(json_object('k', {document} -> '$.a', 'n', {number}) || '')");
        }
        let function = self.one(&["json_set", "json_insert", "json_replace"]);
        let paths = [
            ("$.a[#]", "$.a[#]"),
            ("$.a[0]", "$.a[1]"),
            ("$.b", "$.c"),
            ("$.c", "$.a[#]"),
        ];
        let (first, second) = self.builder.one(&paths).unwrap_or_default();
        format!("({function}({document}, '{first}', {number}, '{second}', 9) || '')")
    }

    /// Returns an aggregate over `rows`. It would belong to an enclosing query if it used only that query's columns.
    pub(super) fn aggregate(&mut self, rows: &Scope, of: Type) -> String {
        self.note(Production::Aggregate);
        let call = self.aggregate_call(&rows.uncorrelated(), of, true);
        call + &self.filter(&rows.uncorrelated())
    }

    pub(super) fn aggregate_call(
        &mut self,
        rows: &Scope,
        of: Type,
        may_be_distinct: bool,
    ) -> String {
        let function = self.one(match of {
            Type::Integer => &["count(*)", "count", "sum", "sum", "min", "max"],
            Type::Real => &["total", "sum", "min", "max"],
            _ => &["min", "max"],
        });
        if function == "count(*)" {
            return function.to_owned();
        }
        let distinct = self.maybe(if may_be_distinct { 12 } else { 0 }, "DISTINCT ");
        format!("{function}({distinct}{})", self.expression(rows, of, 1))
    }

    /// Sometimes returns a FILTER clause.
    pub(super) fn filter(&mut self, rows: &Scope) -> String {
        if !self.percent(12) {
            return String::new();
        }
        self.note(Production::Filter);
        format!(" FILTER (WHERE {})", self.condition(rows, 0))
    }

    /// Returns a subquery that uses an aggregate over `rows`, which are those of the enclosing query.
    fn correlated_aggregate(&mut self, rows: &Scope) -> String {
        let column = self.choose(&rows.local, |term| term.of == Type::Integer);
        let Some(Term { sql: column, .. }) = column else {
            return self.aggregate(rows, Type::Integer);
        };
        self.note(Production::CorrelatedAggregate);
        let outer = format!("{}({column})", self.one(&["max", "min", "sum", "count"]));
        if self.percent(10) {
            return format!("(SELECT {outer})");
        }
        let (from, inner) = self.named_source(&Scope::default());
        let own = self.aggregate_call(&inner, Type::Integer, true);
        let term = self.choose(&inner.local, |term| term.of == Type::Integer);
        let term = term.map_or_else(|| "NULL".to_owned(), |term| term.sql);
        let operator = self.comparison_operator();
        // SQLite allows an aggregate in a WHERE clause only if that clause belongs to an aggregate query.
        match self.weighted(&[4, 2, 3, 1]) {
            0 => format!("(SELECT {own} FROM {from} WHERE {term} {operator} {outer})"),
            1 => format!("(SELECT {own} + {outer} FROM {from})"),
            2 => format!(
                "EXISTS (SELECT 1 FROM {from} GROUP BY {term} HAVING {own} {operator} {outer})"
            ),
            _ => format!("(SELECT {term} - {outer} FROM {from} ORDER BY 1 DESC LIMIT 1)"),
        }
    }
}
