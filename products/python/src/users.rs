//! User management.

use std::collections::BTreeMap;

use ferrolite_client::users::{self, Level, NewUser};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

use crate::client::seconds;
use crate::process::Local;
use crate::wait::wait;

/// The name, whether there is a password, the level of each database, and the labels of the tokens.
type User = (String, bool, BTreeMap<String, String>, Vec<String>);

fn level(name: &str) -> PyResult<Level> {
    let expected = || format!("a permission is 'none', 'read', 'write' or 'admin', not {name:?}");
    Level::of_name(name).ok_or_else(|| PyValueError::new_err(expected()))
}

/// The users of a cluster.
#[pyclass(frozen, module = "ferrolite._native")]
pub(crate) struct Users(Local<users::Users>);

impl Users {
    pub(crate) fn of(users: users::Users) -> Self {
        Self(Local::new(users))
    }
}

#[pymethods]
impl Users {
    fn add(
        &self,
        py: Python<'_>,
        name: &str,
        password: Option<&str>,
        permissions: BTreeMap<String, String>,
    ) -> PyResult<()> {
        let mut user = NewUser::new(name);
        if let Some(password) = password {
            user = user.password(password);
        }
        for (database, name) in permissions {
            user = user.grant(level(&name)?, database);
        }
        wait(py, self.0.get()?.add(user))
    }

    fn remove(&self, py: Python<'_>, name: &str) -> PyResult<()> {
        wait(py, self.0.get()?.remove(name))
    }

    fn set_password(&self, py: Python<'_>, name: &str, password: &str) -> PyResult<()> {
        wait(py, self.0.get()?.set_password(name, password))
    }

    fn grant(&self, py: Python<'_>, name: &str, permission: &str, database: &str) -> PyResult<()> {
        wait(py, self.0.get()?.grant(name, level(permission)?, database))
    }

    fn create_token(
        &self,
        py: Python<'_>,
        name: &str,
        label: &str,
        validity: Option<f64>,
    ) -> PyResult<String> {
        let validity = validity.map(seconds).transpose()?;
        let token = wait(py, self.0.get()?.create_token(name, label, validity))?;
        Ok(token.as_str().to_owned())
    }

    fn revoke_tokens(&self, py: Python<'_>, name: &str, label: &str) -> PyResult<u64> {
        wait(py, self.0.get()?.revoke_tokens(name, label))
    }

    fn list(&self, py: Python<'_>) -> PyResult<Vec<User>> {
        let describe = |user: users::User| {
            let permissions = user.permissions.into_iter();
            let permissions = permissions.map(|(database, level)| (database, level.to_string()));
            let labels = user.tokens.into_iter().map(|token| token.label);
            (
                user.name,
                user.has_password,
                permissions.collect(),
                labels.collect(),
            )
        };
        Ok(wait(py, self.0.get()?.list())?
            .into_iter()
            .map(describe)
            .collect())
    }
}
