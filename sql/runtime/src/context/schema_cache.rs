//! Caches that are keyed by the identity of a schema version.

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use limbo_core::PrepareContext;
use limbo_core::schema::Schema;
use parking_lot::Mutex;

/// The last schema version for which some work was done.
#[derive(Default)]
pub struct LastSchema(Mutex<Weak<Schema>>);

impl LastSchema {
    /// Whether `schema` differs from the one of the last call.
    pub fn is_replaced_by(&self, schema: &Arc<Schema>) -> bool {
        let mut seen = self.0.lock();
        let is_new = Weak::as_ptr(&seen) != Arc::as_ptr(schema);
        if is_new {
            // The weak reference keeps the address from being reused by another schema.
            *seen = Arc::downgrade(schema);
        }
        is_new
    }

    /// Makes the next schema count as different.
    pub fn forget(&self) {
        *self.0.lock() = Weak::new();
    }
}

/// The tables and views in which a session's schema differs from one whose stored ASTs are rewritten.
///
/// The schema is identified by its version and the engine's context, which changes with each rollback. A weak reference
/// would make the next change copy the schema.
pub struct ChangedObjects {
    pub version: u32,
    pub context: PrepareContext,
    pub names: BTreeSet<String>,
}

/// Schema state that all sessions of one database share.
#[derive(Debug, Default)]
pub struct RewrittenSchemas {
    /// The schemas whose stored ASTs are rewritten.
    schemas: Mutex<Vec<Weak<Schema>>>,
}

impl RewrittenSchemas {
    pub(crate) fn has(&self, schema: &Arc<Schema>) -> bool {
        let known = self.schemas.lock();
        known
            .iter()
            .any(|known| Weak::as_ptr(known) == Arc::as_ptr(schema))
    }

    pub fn add(&self, schema: &Arc<Schema>) {
        let mut known = self.schemas.lock();
        // A weak reference keeps the address from being reused by another schema.
        known.retain(|known| known.strong_count() > 0);
        known.push(Arc::downgrade(schema));
    }

    pub(crate) fn remove(&self, schema: &Arc<Schema>) {
        let mut known = self.schemas.lock();
        known.retain(|known| Weak::as_ptr(known) != Arc::as_ptr(schema));
    }
}

/// A value that is computed once for each version of the schema. Its type is private to the rule that owns the cache.
#[derive(Default)]
pub struct SchemaCache(Mutex<(Weak<Schema>, Option<Cached>)>);

type Cached = Arc<dyn Any + Send + Sync>;

impl SchemaCache {
    /// Returns the value for this schema, if it has been computed.
    pub fn known<T: Any + Send + Sync>(&self, schema: &Arc<Schema>) -> Option<Arc<T>> {
        let cached = self.0.lock();
        let value = (cached.1.clone()).filter(|_| Weak::as_ptr(&cached.0) == Arc::as_ptr(schema));
        value?.downcast().ok()
    }

    pub fn get<T: Any + Send + Sync>(
        &self,
        schema: &Arc<Schema>,
        compute: impl FnOnce(&Schema) -> T,
    ) -> Arc<T> {
        let mut cached = self.0.lock();
        if Weak::as_ptr(&cached.0) == Arc::as_ptr(schema)
            && let Some(Ok(value)) = cached.1.clone().map(Arc::downcast)
        {
            return value;
        }
        let value = Arc::new(compute(schema));
        *cached = (Arc::downgrade(schema), Some(value.clone()));
        value
    }

    pub(crate) fn forget(&self) {
        *self.0.lock() = Default::default();
    }
}
