//! Flat names: replaces the names of tables in other databases, and restores them.
//!
//! The rules ignore the database in `aux.t.a`. Where a statement uses one name for tables of several databases, each
//! one outside the home therefore gets a distinct alias:
//!
//! ```sql
//! SELECT aux.t.a FROM main.t JOIN aux.t USING (id)
//! SELECT "aux.t".a FROM main.t JOIN aux.t AS "aux.t" USING (id)
//! ```

use std::collections::{BTreeMap, BTreeSet};

use ferrolite_sql_corrections::compat::expand_in_table::ExpandInTable;
use ferrolite_sql_functions as functions;
use ferrolite_sql_functions::refuse;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::attached::{Ids, SEPARATOR, has_relation};
use ferrolite_sql_runtime::context::temporary::{self};
use ferrolite_sql_runtime::engine::packed;
use ferrolite_sql_runtime::virtual_tables::{self, request};
use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::scope::{EMPTY_SCHEMA, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use ferrolite_sql_text::literal;
use limbo_core::schema::{Schema, Table};
use turso_parser::ast::{
    As, Expr, FromClause, Literal, Name, QualifiedName, ResultColumn, Select, SelectTable, Stmt,
    Update,
};

use super::{Catalog, target};

/// This function would search an index of the main database, whichever database names it.
const TOP_K: &str = "vector_top_k";

/// For each name under which a statement knows a table, the databases of such tables. `None` is the home.
type Exposed = BTreeMap<String, BTreeSet<Option<String>>>;

pub(super) fn flat(database: &str, name: &str) -> String {
    format!("{database}{SEPARATOR}{name}")
}

fn lowercase(name: &Name) -> String {
    name.as_str().to_ascii_lowercase()
}

fn distinct_alias(database: &str, table: &Name) -> Name {
    Name::exact(format!("{database}.{}", table.as_str()))
}

impl Catalog<'_> {
    pub(super) fn is_home(&self, database: &str) -> bool {
        match &self.home {
            Some(home) => home.is(database),
            None => matches!(database, "main" | "temp"),
        }
    }

    fn is_known(&self, database: &str) -> bool {
        matches!(database, "main" | "temp") || self.attachment(database).is_some()
    }

    /// Returns the database of a table, in lower case. The names in a permanent view are all `within` its database.
    fn database_of(&self, name: &QualifiedName, within: Option<&str>) -> Option<String> {
        let table = name.name.as_str();
        let own = self.own.visible();
        let written = name.namespace.as_ref().map(Name::as_str);
        let database = within.or(written).or_else(|| {
            if temporary::is_temporary(own, table)
                || lowercase(&name.name).starts_with("sqlite_temp_")
            {
                return Some("temp");
            }
            let attached = self.attached.iter().map(|it| (&*it.alias, &*it.schema));
            let mut all = [("main", own)].into_iter().chain(attached);
            all.find_map(|(alias, schema)| has_relation(schema, table).then_some(alias))
        });
        Some(database?.to_ascii_lowercase()).filter(|it| self.is_known(it))
    }

    /// Whether a name refers to a table-valued function, which is the same in every database.
    fn is_function(&self, database: &str, name: &str) -> bool {
        let is_function = |schema: &Schema| {
            let table = schema.get_table(MAIN, name);
            table.is_some_and(|table| is_function(&table))
        };
        let attached = self.attachment(database);
        let schema = attached.map_or(self.own.visible(), |it| &it.schema);
        is_function(self.own.main()) && (is_function(schema) || !has_relation(schema, name))
    }

    /// Like [`database_of`](Self::database_of), for a table that needs a flat name.
    fn foreign(&self, name: &QualifiedName, within: Option<&str>) -> Option<String> {
        let database = self.database_of(name, within);
        let is_common = |database: &str| {
            self.is_function(database, name.name.as_str())
                && (lowercase(&name.name) != TOP_K || self.attachment(database).is_none())
        };
        database.filter(|it| !self.is_home(it) && !is_common(it))
    }
}

pub(super) fn is_function(table: &Table) -> bool {
    matches!(table, Table::Virtual(_)) && virtual_tables::of(table).is_none()
}

/// Calls a function for each term of each FROM clause, and for whether it names a common table expression.
struct Terms<F>(F);

/// A term of a FROM clause.
struct Term<'t> {
    /// `None` for a subquery or a common table expression.
    name: Option<&'t mut QualifiedName>,
    alias: &'t mut Option<As>,
    /// The name under which the statement knows the table.
    exposed: Option<Name>,
}

impl<'t> Term<'t> {
    fn of(table: &'t mut SelectTable) -> Self {
        let (name, alias) = match table {
            SelectTable::Table(name, alias, _) | SelectTable::TableCall(name, _, alias) => {
                (Some(name), alias)
            }
            SelectTable::Select { alias, .. } | SelectTable::Sub(_, alias) => (None, alias),
        };
        let exposed = alias.as_ref().map(As::name);
        let exposed = exposed.or(name.as_ref().map(|it| &it.name)).cloned();
        Self {
            name,
            alias,
            exposed,
        }
    }
}

impl<F: FnMut(&mut SelectTable, bool) -> Result> Terms<F> {
    fn each(&mut self, from: &mut FromClause, scope: &Scope<'_>) -> Result {
        let mut done = Ok(());
        from_clause::tables(from, &mut |table| {
            let is_cte = Term::of(table)
                .name
                .is_some_and(|name| scope.cte(name).is_some());
            if done.is_ok() {
                done = self.0(table, is_cte);
            }
        });
        done
    }
}

impl<F: FnMut(&mut SelectTable, bool) -> Result> Visitor for Terms<F> {
    const NEEDS_NAMES: bool = false;
    const NEEDS_CTE_NAMES: bool = true;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        ExpandInTable.expr(expr, scope)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let scope = Scope::for_cte_names(select, outer);
        from_clause::froms(select).try_for_each(|from| self.each(from, &scope))
    }
}

fn for_terms(stmt: &mut Stmt, act: &mut dyn FnMut(Term<'_>) -> Result) -> Result {
    for_tables(stmt, &mut |table, is_cte| {
        let mut term = Term::of(table);
        term.name.take_if(|_| is_cte);
        act(term)
    })
}

fn for_tables(stmt: &mut Stmt, act: &mut dyn FnMut(&mut SelectTable, bool) -> Result) -> Result {
    let (mut terms, mut scope) = (Terms(act), Scope::of(&EMPTY_SCHEMA));
    visit::statement(stmt, &scope, &mut terms)?;
    if let Stmt::Update(Update {
        with,
        from: Some(from),
        ..
    }) = stmt
    {
        if let Some(with) = with {
            scope.declare(with);
        }
        terms.each(from, &scope)?;
    }
    Ok(())
}

/// Returns the databases outside the home in which a statement names a table.
pub(super) fn databases(stmt: &mut Stmt, catalog: &Catalog<'_>) -> Result<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    for_terms(stmt, &mut |term| {
        let database = term.name.and_then(|name| catalog.database_of(name, None));
        found.extend(database.filter(|it| !catalog.is_home(it)));
        Ok(())
    })?;
    Ok(found)
}

/// Replaces the names in a statement, or in the query of a permanent view `within` a database.
pub(super) fn flatten(
    stmt: &mut Stmt,
    catalog: &Catalog<'_>,
    within: Option<&str>,
    overlay: &Schema,
) -> Result {
    let mut exposed = Exposed::new();
    if let Some(target) = target::name(stmt) {
        let name = target.alias.as_ref().unwrap_or(&target.name);
        exposed.entry(lowercase(name)).or_default().insert(None);
    }
    for_terms(stmt, &mut |term| {
        if let Some(name) = term.exposed.filter(|_| within.is_none()) {
            let database = term.name.and_then(|it| catalog.foreign(it, None));
            let databases = exposed.entry(lowercase(&name)).or_default();
            databases.insert(database);
        }
        Ok(())
    })?;
    for_terms(stmt, &mut |term| {
        let (Some(name), Some(known)) = (term.name, term.exposed) else {
            return Ok(());
        };
        if let Some(database) = catalog.foreign(name, within) {
            let is_shared = shared(&exposed, &known).is_some();
            let alias = is_shared.then(|| distinct_alias(&database, &known));
            *term.alias = Some(As::As(alias.unwrap_or(known)));
            *name = QualifiedName::single(Name::exact(flat(&database, name.name.as_str())));
        } else if let Some(qualifier) = &mut name.namespace
            && catalog.attachment(qualifier.as_str()).is_some()
        {
            // For the rules, the home is the main database.
            *qualifier = Name::exact("main".to_owned());
        }
        Ok(())
    })?;
    let scope = Scope::of(overlay);
    if exposed.values().any(|databases| databases.len() > 1) {
        visit::selects(stmt, &scope, Mode::SYNTAX, |select, _| {
            expand_stars(select, &exposed);
            Ok(())
        })?;
        visit::exprs(stmt, &scope, Mode::NAMES, |expr, scope| {
            resolve_shared(expr, scope, &exposed)
        })?;
    }
    visit::exprs(stmt, &scope, Mode::SYNTAX, |expr, _| {
        remove_database(expr, catalog, &exposed, within.is_some())
    })
}

/// If several databases share a name in the statement, returns the aliases that their tables have now.
fn shared(exposed: &Exposed, name: &Name) -> Option<Vec<Name>> {
    let databases = exposed.get(&lowercase(name)).filter(|it| it.len() > 1)?;
    let aliases = databases.iter().map(|database| match database {
        Some(database) => distinct_alias(database, name),
        None => name.clone(),
    });
    Some(aliases.collect())
}

/// Expands `t.*` to each table of its query that was named `t`.
fn expand_stars(select: &mut Select, exposed: &Exposed) {
    for (columns, from, _) in from_clause::arms(select) {
        for column in std::mem::take(columns) {
            let count = columns.len();
            if let ResultColumn::TableStar(name) = &column
                && let Some(aliases) = shared(exposed, name)
            {
                let mut aliases: BTreeSet<_> = aliases.iter().map(lowercase).collect();
                from_clause::tables(from, &mut |table| {
                    let name = Term::of(table).exposed;
                    let name = name.filter(|it| aliases.remove(&lowercase(it)));
                    columns.extend(name.map(ResultColumn::TableStar));
                });
            }
            if columns.len() == count {
                columns.push(column);
            }
        }
    }
}

/// Resolves `t.a` to the nearest table that was named `t` and has such a column.
fn resolve_shared(expr: &mut Expr, scope: &Scope<'_>, exposed: &Exposed) -> Result<Descend> {
    let Expr::Qualified(table, column) = expr else {
        return Ok(Descend::Yes);
    };
    let column = column.as_str();
    let aliases = shared(exposed, table).unwrap_or_default().into_iter();
    let matches = aliases.filter_map(|alias| {
        let found = scope.find(Some(alias.as_str()), column)?;
        let mut merged = found.source.merged.iter();
        let is_merged = merged.any(|it| it.eq_ignore_ascii_case(column));
        Some(((found.depth, is_merged), alias))
    });
    let mut matches: Vec<_> = matches.collect();
    matches.sort_by_key(|(distance, _)| *distance);
    match matches.as_slice() {
        [(first, _), (second, _), ..] if first == second => {
            let table = table.as_str();
            return refuse(format!("ambiguous column name: {table}.{column}"));
        }
        [(_, alias), ..] => table.clone_from(alias),
        [] => {}
    }
    Ok(Descend::No)
}

/// Removes the database from `aux.t.a`.
fn remove_database(
    expr: &mut Expr,
    catalog: &Catalog<'_>,
    exposed: &Exposed,
    is_view: bool,
) -> Result<Descend> {
    let Expr::DoublyQualified(written, table, column) = expr else {
        return Ok(Descend::Yes);
    };
    let database = Some(lowercase(written)).filter(|it| !catalog.is_home(it));
    let databases = exposed.get(&lowercase(table));
    let table = match (databases.filter(|it| it.contains(&database)), &database) {
        _ if is_view => table.clone(),
        (None, _) => {
            let name = [written, table, column].map(|it| it.as_str().to_owned());
            return refuse(format!("no such column: {}", name.join(".")));
        }
        // The engine distinguishes `main` from `temp`.
        (_, None) if catalog.home.is_none() => return Ok(Descend::No),
        (Some(all), Some(database)) if all.len() > 1 => distinct_alias(database, table),
        _ => table.clone(),
    };
    *expr = Expr::Qualified(table, column.clone());
    Ok(Descend::No)
}

/// Qualifies each table with its database, and adds the attached ones to `used`.
pub(super) fn restore(stmt: &mut Stmt, catalog: &Catalog<'_>, used: &mut Ids) -> Result {
    for_tables(stmt, &mut |table, _| name_database(table, catalog))?;
    for_terms(stmt, &mut |term| {
        let Some(name) = term.name else {
            return Ok(());
        };
        let exact = |name: &str| Name::exact(name.to_owned());
        let parts = name.name.as_str().split_once(SEPARATOR);
        if let Some((database, table)) = parts.filter(|(it, _)| catalog.is_known(it)) {
            if let Some(attachment) = catalog.attachment(database) {
                used.insert(catalog.session.attached.link(attachment)?.id);
                if table.eq_ignore_ascii_case(TOP_K) {
                    return super::unsupported(TOP_K);
                }
            }
            *term.alias = term.exposed.map(As::As);
            *name = QualifiedName::fullname(exact(database), exact(table));
        } else if let Some(home) = &catalog.home
            && !catalog.is_function(&home.alias, name.name.as_str())
            && (name.namespace.as_ref()).is_none_or(|it| lowercase(it) == "main")
        {
            name.namespace = Some(exact(&home.alias));
        }
        Ok(())
    })
}

/// Adds the database to the [request] of an attached virtual table. The engine does not tell its cursor.
fn name_database(table: &mut SelectTable, catalog: &Catalog<'_>) -> Result {
    let Term {
        name: Some(name),
        alias,
        ..
    } = Term::of(table)
    else {
        return Ok(());
    };
    let parts = name.name.as_str().split_once(SEPARATOR);
    let Some((database, _)) = parts.filter(|(database, table)| {
        let attachment = catalog.attachment(database);
        attachment.is_some_and(|it| virtual_tables::named(&it.schema, table).is_some())
    }) else {
        return Ok(());
    };
    let string = |text| Expr::Literal(Literal::String(literal::text(text)));
    let mut items = vec![string(request::DATABASE), string(database)];
    let (name, alias) = (name.clone(), alias.take());
    if let SelectTable::TableCall(_, arguments, _) = table {
        for argument in arguments.drain(..) {
            match *argument {
                Expr::FunctionCall { name, args, .. } if name.as_str() == packed::FUNCTION => {
                    items.extend(args.into_iter().map(|it| *it));
                }
                _ => return super::unsupported("this use of a virtual table"),
            }
        }
    }
    let request = Box::new(functions::expr(packed::FUNCTION, items));
    *table = SelectTable::TableCall(name, vec![request], alias);
    Ok(())
}
