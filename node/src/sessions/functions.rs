//! The SQL functions of one embedded client.

use std::sync::Arc;

use ferrolite_sql::{Error, Function, Functions};
use parking_lot::Mutex;

/// The functions that a client has defined, which its sessions read before each statement. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct SessionFunctions(Arc<Mutex<Defined>>);

#[derive(Debug, Default)]
struct Defined {
    own: Vec<Function>,
    /// These together with the node's, once there has been one.
    all: Option<Arc<Functions>>,
}

impl SessionFunctions {
    /// Defines, replaces or removes the function `name`.
    pub(crate) fn set(
        &self,
        of_node: &Functions,
        name: &str,
        function: Option<Function>,
    ) -> Result<(), Error> {
        let mut defined = self.0.lock();
        let mut own = defined.own.clone();
        own.retain(|it| !it.0.name.eq_ignore_ascii_case(name));
        own.extend(function.map(Function::of_session));
        let all = Some(Arc::new(of_node.with(own.clone())?));
        let replaced = std::mem::replace(&mut *defined, Defined { own, all });
        // Dropping a function runs the application's code.
        drop(defined);
        drop(replaced);
        Ok(())
    }

    pub(crate) fn current(&self) -> Option<Arc<Functions>> {
        self.0.lock().all.clone()
    }
}
