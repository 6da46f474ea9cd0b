//! Describes statements without running them. The server checks them and names their columns, and
//! [`ferrolite_sql_describe`] infers the rest from the schema.

use std::sync::Arc;

use ferrolite_client::driver::run;
use ferrolite_sql_describe::{Catalog, Column, Inferred, Relation, RelationName, describe};
use ferrolite_sql_text::literal::identifier;
use sqlx_core::describe::Describe;
use sqlx_core::query_as::query_as;
use sqlx_core::query_scalar::query_scalar;
use sqlx_core::sql_str::{AssertSqlSafe, SqlStr};
use sqlx_core::{Either, Result};

use crate::error::convert;
use crate::row::Header;
use crate::script::{Script, Step};
use crate::{Ferrolite, FerroliteConnection, FerroliteStatement, FerroliteTypeInfo};

impl FerroliteConnection {
    pub(crate) async fn prepare_script(&mut self, sql: SqlStr) -> Result<FerroliteStatement> {
        let (script, mut columns) = (self.script(&sql, true), Vec::new());
        for step in &script.steps {
            let own = self.compile(step).await?;
            if columns.is_empty() {
                columns = own;
            }
        }
        Ok(FerroliteStatement {
            sql,
            parameters: script.arguments,
            header: Arc::new(Header::new(columns)),
        })
    }

    pub(crate) async fn describe_script(&mut self, sql: SqlStr) -> Result<Describe<Ferrolite>> {
        let (script, mut catalog) = (Script::new(sql.as_str()), Catalog::new());
        let mut described = Describe {
            columns: Vec::new(),
            parameters: Some(Either::Right(script.arguments)),
            nullable: Vec::new(),
        };
        for step in &script.steps {
            let columns = Header::new(self.compile(step).await?).columns;
            if columns.is_empty() {
                continue;
            }
            let mut inferred = self.infer(step, &mut catalog).await?;
            if inferred.len() != columns.len() {
                inferred = vec![Inferred::UNKNOWN; columns.len()];
            }
            for (mut column, inferred) in columns.into_iter().zip(inferred) {
                if let Some(name) = &inferred.type_name {
                    column.type_info = FerroliteTypeInfo::declared(name);
                }
                described.columns.push(column);
                described.nullable.push(Some(inferred.is_nullable));
            }
        }
        Ok(described)
    }

    async fn compile(&mut self, step: &Step) -> Result<Vec<run::Column>> {
        self.undo_savepoint().await.map_err(convert)?;
        let columns = self.driver.describe(step.sql.text()).await;
        columns.map_err(convert)
    }

    async fn infer(&mut self, step: &Step, catalog: &mut Catalog) -> Result<Vec<Inferred>> {
        loop {
            match describe(step.sql.text(), catalog) {
                Ok(columns) => return Ok(columns),
                Err(name) => {
                    let relation = self.relation(&name).await?;
                    catalog.insert(name, relation);
                }
            }
        }
    }

    async fn relation(&mut self, relation: &RelationName) -> Result<Relation> {
        let RelationName { schema, name } = relation;
        let searched = schema
            .as_deref()
            .map_or(vec!["temp", "main"], |it| vec![it]);
        for schema in searched {
            let definition = format!(
                "SELECT iif(type = 'view', sql, NULL) FROM {}.sqlite_master WHERE type IN ('table', 'view') AND lower(name) = ?",
                identifier(schema)
            );
            let definition = query_scalar(AssertSqlSafe(definition)).persistent(false);
            match definition.bind(name).fetch_optional(&mut *self).await? {
                Some(Some(view)) => return Ok(Relation::View(view)),
                Some(None) => break,
                None => {}
            }
        }
        let prefix = schema.as_deref().map(|it| identifier(it) + ".");
        let pragma = |kind| {
            let prefix = prefix.as_deref().unwrap_or_default();
            AssertSqlSafe(format!("PRAGMA {prefix}{kind}({})", identifier(name)))
        };
        // A primary key without an index is the rowid, which is never NULL.
        let indexes = query_as(pragma("index_list")).persistent(false);
        let indexes: Vec<(i64, String, bool, String)> = indexes.fetch_all(&mut *self).await?;
        let is_key_rowid = indexes.iter().all(|(.., origin)| origin != "pk");
        type Listed = (i64, String, String, bool, Option<String>, bool, i64);
        let column = |(_, name, declared, is_not_null, _, is_key, hidden): Listed| Column {
            name,
            values: Inferred {
                type_name: Some(declared).filter(|it| !it.is_empty()),
                is_nullable: !(is_not_null || is_key && is_key_rowid),
            },
            is_hidden: hidden == 1,
        };
        let listed = query_as(pragma("table_xinfo")).persistent(false);
        let listed = listed.fetch_all(&mut *self).await?;
        Ok(Relation::Table(listed.into_iter().map(column).collect()))
    }
}
