//! Pointers that come from C, and calls into C: all that Rust cannot check.
//!
//! Values of these types are made by C alone, which hands them to the [exported functions](crate). `include/dqlite.h` asks callers for
//! what is relied on here: what is not NULL leads to what the types say, for as long as the call lasts. Each value lives no longer than
//! that.

use std::ffi::{CStr, OsStr, c_char, c_int, c_ulonglong, c_void};
use std::fmt;
use std::mem::MaybeUninit;
use std::os::fd::{FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::error::Error;

/// What C takes for a node. It is never followed: see [`handles`](crate::handles).
#[derive(Debug)]
#[repr(C)]
pub(crate) struct Opaque {
    _private: [u8; 0],
}

/// Where a result is to go, if anywhere.
pub(crate) type OutPtr<'call, T> = Option<&'call mut MaybeUninit<T>>;

/// C's `bool`. Of a value that is neither 0 nor 1 Rust's own could not even be looked at.
pub(crate) type Flag = u8;

/// A text of the caller's, or NULL.
#[derive(Debug, Clone, Copy)]
#[repr(transparent)]
pub(crate) struct CStrPtr(*const c_char);

impl CStrPtr {
    fn bytes(&self) -> Option<&[u8]> {
        if self.0.is_null() {
            return None;
        }
        // SAFETY: callers hand over NULL or a text that ends with a NUL and lasts as long as the call, as this value does.
        let text = unsafe { CStr::from_ptr(self.0) };
        Some(text.to_bytes())
    }

    /// The text, which is called `name` where it is missing or none.
    pub(crate) fn read(&self, name: &str) -> Result<String, Error> {
        let bytes = self
            .bytes()
            .ok_or_else(|| Error::misuse(format!("the {name} is NULL")))?;
        let text = std::str::from_utf8(bytes);
        Ok(text
            .map_err(|_| Error::misuse(format!("the {name} is not UTF-8")))?
            .to_owned())
    }

    /// The same for a path, which may be any bytes.
    pub(crate) fn read_path(&self, name: &str) -> Result<&Path, Error> {
        let bytes = self
            .bytes()
            .ok_or_else(|| Error::misuse(format!("the {name} is NULL")))?;
        Ok(Path::new(OsStr::from_bytes(bytes)))
    }
}

/// A member, as `dqlite_node_info` has it.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct NodeInfo {
    pub(crate) id: c_ulonglong,
    pub(crate) address: CStrPtr,
}

/// A member, as `dqlite_node_info_ext` has it.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct NodeInfoExt {
    pub(crate) size: u64,
    pub(crate) id: u64,
    address: u64,
    pub(crate) role: u64,
}

impl NodeInfoExt {
    pub(crate) fn address(&self) -> CStrPtr {
        // What does not fit can be no pointer, and so leads nowhere.
        let address = usize::try_from(self.address).unwrap_or(0);
        CStrPtr(std::ptr::with_exposed_provenance(address))
    }
}

/// The first item of an array of the caller's, or NULL.
#[derive(Debug, Clone, Copy)]
#[repr(transparent)]
pub(crate) struct Array<T>(*const T);

impl<T> Array<T> {
    /// The items, which are `count` as the caller says. There are none if that is negative.
    pub(crate) fn items(&self, count: impl TryInto<usize>) -> &[T] {
        match count.try_into() {
            Ok(count) if !self.0.is_null() => {
                // SAFETY: callers hand over NULL or an array of this length, which lasts as long as the call, as this value does.
                unsafe { std::slice::from_raw_parts(self.0, count) }
            }
            _ => &[],
        }
    }
}

/// How a program connects to other nodes; NULL for none of its own.
pub(crate) type ConnectFunction = Option<
    unsafe extern "C" fn(argument: *mut c_void, address: *const c_char, fd: *mut c_int) -> c_int,
>;

/// A connect function and what it wants to be called with.
#[derive(Clone, Copy)]
pub(crate) struct Connector {
    function: unsafe extern "C" fn(*mut c_void, *const c_char, *mut c_int) -> c_int,
    argument: *mut c_void,
}

// SAFETY: the header says that the function is called from several threads of the node's, with this argument. Nothing here follows it.
unsafe impl Send for Connector {}
// SAFETY: as above.
unsafe impl Sync for Connector {}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Connector")
    }
}

impl Connector {
    pub(crate) fn new(function: ConnectFunction, argument: *mut c_void) -> Option<Self> {
        function.map(|function| Self { function, argument })
    }

    /// Has the program connect to the node at `address`. `None` if it cannot.
    pub(crate) fn connect(&self, address: &CStr) -> Option<OwnedFd> {
        let mut fd = -1;
        // SAFETY: the program has given the function for being called so, until `dqlite_node_stop` has returned, which waits for it.
        let status = unsafe { (self.function)(self.argument, address.as_ptr(), &raw mut fd) };
        if status != 0 || fd < 0 {
            return None;
        }
        // SAFETY: the function has opened it, and leaves it to the library.
        Some(unsafe { OwnedFd::from_raw_fd(fd) })
    }
}
