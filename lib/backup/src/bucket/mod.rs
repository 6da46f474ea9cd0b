//! Where objects are put away: a place with names and bytes, and no more than that.
//!
//! An object is written once, as a whole, and never changed. Whoever puts one twice puts the same bytes, because a failure does not
//! say whether the first attempt has worked. Object stores retry brief faults; an [`Error`] says whether a later attempt may succeed.

mod folder;
mod memory;
mod store;
#[cfg(test)]
mod tests;

use std::fmt::Debug;
use std::pin::Pin;

use bytes::Bytes;

pub use folder::Folder;
pub use memory::{Faults, Memory};
pub use store::S3;

use crate::Error;

/// More bytes than any object has. A bucket that offers more is not believed.
pub const MAX_OBJECT_BYTES: usize = 80 << 20;

/// What comes of a request to a bucket.
pub type BucketFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// An object, as it is listed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Object {
    /// Its name.
    pub name: String,
    /// Its length.
    pub bytes: u64,
}

/// Some of the objects in a bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Page {
    /// In the order of their names' bytes. Only the last page may be empty.
    pub objects: Vec<Object>,
    /// Whether there are no more after these.
    pub is_last: bool,
}

/// Where the objects of a backup lie. Dropping an answer gives the request up; whether it took effect is unknown then.
pub trait Bucket: Debug + Send + Sync {
    /// Puts an object away, in the place of one with this name. When it is done, the object is there to stay.
    fn put<'a>(&'a self, name: &'a str, bytes: Bytes) -> BucketFuture<'a, ()>;

    /// Brings a whole object.
    fn get<'a>(&'a self, name: &'a str) -> BucketFuture<'a, Bytes>;

    /// Lists objects whose names begin with `prefix`, from the first after the name `after` on. What is put or deleted meanwhile
    /// may be there or not.
    fn list<'a>(&'a self, prefix: &'a str, after: &'a str) -> BucketFuture<'a, Page>;

    /// Deletes an object. That it is not there is no error.
    fn delete<'a>(&'a self, name: &'a str) -> BucketFuture<'a, ()>;
}

/// All objects whose names begin with `prefix`.
///
/// # Errors
/// As the bucket's.
pub async fn list_all(bucket: &dyn Bucket, prefix: &str) -> Result<Vec<Object>, Error> {
    let mut objects = Vec::new();
    each_after(bucket, prefix, "", |object| objects.push(object)).await?;
    Ok(objects)
}

/// Gives those of them to `take` that come after a name.
pub(crate) async fn each_after(
    bucket: &dyn Bucket,
    prefix: &str,
    after: &str,
    mut take: impl FnMut(Object),
) -> Result<(), Error> {
    let mut after = after.to_owned();
    loop {
        let mut page = bucket.list(prefix, &after).await?;
        // A bucket that begins again would never end.
        page.objects.retain(|object| object.name > after);
        let Some(last) = page.objects.last() else {
            return Ok(());
        };
        after.clone_from(&last.name);
        page.objects.into_iter().for_each(&mut take);
        if page.is_last {
            return Ok(());
        }
    }
}
