//! The unsafe FFI boundary: pointers from C and calls into C.
//!
//! Only C creates values of these types, as arguments of the [exported functions](crate). `include/dqlite.h` states the
//! contract that this module relies on: a non-NULL pointer is valid for its type for the duration of the call. No such
//! value outlives the call.

use std::ffi::{CStr, OsStr, c_char, c_int, c_ulonglong, c_void};
use std::mem::MaybeUninit;
use std::os::fd::{FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::error::Error;

/// The pointee type of a handle. It is never dereferenced; see [`handles`](crate::handles).
#[derive(Debug)]
#[repr(C)]
pub(crate) struct Opaque {
    _private: [u8; 0],
}

/// An output parameter, which may be NULL.
pub(crate) type OutPtr<'call, T> = Option<&'call mut MaybeUninit<T>>;

/// C's `bool`. Rust's `bool` would be undefined behaviour for values other than 0 and 1.
pub(crate) type Flag = u8;

/// A string borrowed from the caller, or NULL.
#[derive(Debug, Clone, Copy)]
#[repr(transparent)]
pub(crate) struct CStrPtr(*const c_char);

impl CStrPtr {
    fn bytes(&self, name: &str) -> Result<&[u8], Error> {
        if self.0.is_null() {
            return Err(Error::misuse(format!("the {name} is NULL")));
        }
        // SAFETY: callers pass a NUL-terminated string that is valid for the whole call, and this value does not
        // outlive the call.
        let text = unsafe { CStr::from_ptr(self.0) };
        Ok(text.to_bytes())
    }

    /// Copies the string. `name` describes it in the error if it is NULL or not UTF-8.
    pub(crate) fn read(&self, name: &str) -> Result<String, Error> {
        String::from_utf8(self.bytes(name)?.to_vec())
            .map_err(|_| Error::misuse(format!("the {name} is not UTF-8")))
    }

    /// Borrows the string as a path, which need not be UTF-8.
    pub(crate) fn read_path(&self, name: &str) -> Result<&Path, Error> {
        Ok(Path::new(OsStr::from_bytes(self.bytes(name)?)))
    }
}

/// A member, with the layout of `dqlite_node_info`.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct NodeInfo {
    pub(crate) id: c_ulonglong,
    pub(crate) address: CStrPtr,
}

/// A member, with the layout of `dqlite_node_info_ext`.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct NodeInfoExt {
    size: u64,
    pub(crate) id: u64,
    address: u64,
    pub(crate) role: u64,
}

impl NodeInfoExt {
    /// A larger `size` is taken to be uninitialized, and the memory that it covers is not read.
    const MAX_BYTES: usize = 4096;

    pub(crate) fn address(&self) -> CStrPtr {
        // A value that does not fit into a pointer is treated as NULL.
        let address = usize::try_from(self.address).unwrap_or(0);
        CStrPtr(std::ptr::with_exposed_provenance(address))
    }
}

/// A pointer to the first element of the caller's array, or NULL.
#[derive(Debug, Clone, Copy)]
#[repr(transparent)]
pub(crate) struct Array<T>(*const T);

impl<T> Array<T> {
    /// Returns the `count` elements that the caller declared, or none if `count` is negative.
    pub(crate) fn items(&self, count: impl TryInto<usize>) -> &[T] {
        match count.try_into() {
            Ok(count) if !self.0.is_null() => {
                // SAFETY: callers pass an array of this length that is valid for the whole call, and this value does
                // not outlive the call.
                unsafe { std::slice::from_raw_parts(self.0, count) }
            }
            _ => &[],
        }
    }
}

impl Array<NodeInfoExt> {
    /// Returns the `count` elements of an array whose caller may have been compiled with a longer structure. Each
    /// element begins with its size, and its unknown fields must be zero.
    pub(crate) fn extensible_items(&self, count: c_int) -> Result<Vec<&NodeInfoExt>, Error> {
        const KNOWN: usize = size_of::<NodeInfoExt>();
        let mut items = Vec::new();
        let mut next = self.0;
        let count = if next.is_null() { 0 } else { count };
        for _ in 0..count {
            // SAFETY: callers pass `count` consecutive elements, each of which begins with its size.
            let declared = unsafe { next.cast::<u64>().read() };
            let size = usize::try_from(declared).unwrap_or(usize::MAX);
            if !(KNOWN..=NodeInfoExt::MAX_BYTES).contains(&size) || !size.is_multiple_of(8) {
                return Err(Error::misuse(format!(
                    "a member's `size` is {declared}; it must be sizeof(dqlite_node_info_ext), which is {KNOWN} or a \
                     larger multiple of 8"
                )));
            }
            let unknown = next.wrapping_add(1).cast::<u8>();
            // SAFETY: the element has `size` bytes, and is valid for the whole call.
            let unknown = unsafe { std::slice::from_raw_parts(unknown, size - KNOWN) };
            if unknown.iter().any(|byte| *byte != 0) {
                return Err(Error::misuse(format!(
                    "a member sets fields that this library does not support; all bytes after the first {KNOWN} must \
                     be zero"
                )));
            }
            // SAFETY: the element begins with the known fields, and this value does not outlive the call.
            items.push(unsafe { &*next });
            next = next.wrapping_byte_add(size);
        }
        Ok(items)
    }
}

/// The host program's callback for connecting to other nodes, or NULL for the default.
pub(crate) type ConnectFunction = Option<
    unsafe extern "C" fn(argument: *mut c_void, address: *const c_char, fd: *mut c_int) -> c_int,
>;

/// A connect callback and its user argument.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Connector {
    function: unsafe extern "C" fn(*mut c_void, *const c_char, *mut c_int) -> c_int,
    argument: *mut c_void,
}

// SAFETY: the header documents that several of the node's threads call the function with this argument. Rust never
// dereferences the argument.
unsafe impl Send for Connector {}
// SAFETY: as above.
unsafe impl Sync for Connector {}

impl Connector {
    pub(crate) fn new(function: ConnectFunction, argument: *mut c_void) -> Option<Self> {
        function.map(|function| Self { function, argument })
    }

    /// Calls the callback to connect to the node at `address`. Returns `None` if it fails.
    pub(crate) fn connect(&self, address: &CStr) -> Option<OwnedFd> {
        let mut fd = -1;
        // SAFETY: the program registered the function for such calls until `dqlite_node_stop` returns, and that waits
        // for this call.
        let status = unsafe { (self.function)(self.argument, address.as_ptr(), &raw mut fd) };
        if status != 0 || fd < 0 {
            return None;
        }
        // SAFETY: the callback opened the descriptor and transfers its ownership to the library.
        Some(unsafe { OwnedFd::from_raw_fd(fd) })
    }
}
