//! dqlite's C interface for Ferrolite: a drop-in replacement for `libdqlite.so.0` and `libcowsql.so.0`.
//!
//! `include/dqlite.h` documents the functions, and `docs/c-library.md` covers installation and use. This crate is a
//! thin wrapper around [`ferrolite_node`].
//!
//! # Guarantees
//!
//! - **The host is not affected.** No panic crosses the interface, no signal is delivered to a library thread, and
//!   nothing is written to standard error unless logging is enabled. Long operations run on a
//!   [separate thread](threads).
//! - **Calls are safe in any order.** A node is referenced by a [handle](handles), which is looked up, so a call that
//!   is too early, too late or repeated is rejected.
//! - **Loading the library has no side effects.** Creating the first node initializes the shared state.
//!
//! # `unsafe`
//!
//! This is the only crate that allows `unsafe`. It is used only in [`ffi`], to dereference pointers from C and to call
//! C. The exported symbol names below are also unchecked: no other function in the process may have them.
#![allow(rustdoc::private_intra_doc_links)]

mod bind_address;
mod client;
mod connect;
mod directory_lock;
mod error;
mod ffi;
mod handles;
mod interface;
mod logging;
mod node;
mod proxied_socket;
mod server;
mod settings;
mod threads;

use std::ffi::{c_char, c_int, c_uint, c_ulonglong, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};

use ffi::{Array, CStrPtr, ConnectFunction, Flag, NodeInfo, NodeInfoExt, Opaque, OutPtr};
use interface::{recovery, servers};

/// The value that a function returns after a panic, which indicates a bug in the library.
trait AfterPanic {
    const VALUE: Self;
}

impl AfterPanic for () {
    const VALUE: Self = ();
}

impl AfterPanic for c_int {
    const VALUE: Self = error::ERROR;
}

impl AfterPanic for c_ulonglong {
    const VALUE: Self = 0;
}

impl AfterPanic for *const c_char {
    const VALUE: Self = std::ptr::null();
}

fn catch_panic<T: AfterPanic>(work: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or(T::VALUE)
}

/// Exports functions of a module to C, each as `dqlite_NAME` and as `cowsql_NAME`.
macro_rules! export {
    ($module:ident: $($functions:tt)*) => {
        export!("dqlite_" $module: $($functions)*);
        export!("cowsql_" $module: $($functions)*);
    };
    ($prefix:literal $module:ident: $(fn $name:ident($($argument:ident: $kind:ty),*) -> $result:ty;)*) => {
        const _: () = {
            $(
                #[unsafe(export_name = concat!($prefix, stringify!($name)))]
                extern "C" fn $name($($argument: $kind),*) -> $result {
                    catch_panic(|| $module::$name($($argument),*))
                }
            )*
        };
    };
}

export! {
    interface:
    fn version_number() -> c_int;
    fn generate_node_id(address: CStrPtr) -> c_ulonglong;

    fn node_create(id: c_ulonglong, address: CStrPtr, data_dir: CStrPtr, node: OutPtr<*mut Opaque>) -> c_int;
    fn node_destroy(node: *mut Opaque) -> ();
    fn node_set_bind_address(node: *mut Opaque, address: CStrPtr) -> c_int;
    fn node_get_bind_address(node: *mut Opaque) -> *const c_char;
    fn node_set_connect_func(node: *mut Opaque, function: ConnectFunction, argument: *mut c_void) -> c_int;
    fn node_set_network_latency(node: *mut Opaque, nanoseconds: c_ulonglong) -> c_int;
    fn node_set_network_latency_ms(node: *mut Opaque, milliseconds: c_uint) -> c_int;
    fn node_set_failure_domain(node: *mut Opaque, code: c_ulonglong) -> c_int;
    fn node_set_busy_timeout(node: *mut Opaque, milliseconds: c_uint) -> c_int;
    fn node_set_snapshot_params(node: *mut Opaque, threshold: c_uint, trailing: c_uint) -> c_int;
    fn node_set_snapshot_params_v2(node: *mut Opaque, threshold: c_uint, trailing: c_uint, strategy: c_int) -> c_int;
    fn node_set_snapshot_compression(node: *mut Opaque, enabled: Flag) -> c_int;
    fn node_set_block_size(node: *mut Opaque, size: usize) -> c_int;
    fn node_set_pool_thread_count(node: *mut Opaque, count: c_uint) -> c_int;
    fn node_set_auto_recovery(node: *mut Opaque, enabled: Flag) -> c_int;
    fn node_enable_disk_mode(node: *mut Opaque) -> c_int;
    fn node_enable_role_management(node: *mut Opaque) -> c_int;
    fn node_set_target_voters(node: *mut Opaque, voters: c_int) -> c_int;
    fn node_set_target_standbys(node: *mut Opaque, standbys: c_int) -> c_int;
    fn node_start(node: *mut Opaque) -> c_int;
    fn node_handover(node: *mut Opaque) -> c_int;
    fn node_stop(node: *mut Opaque) -> c_int;
    fn node_errmsg(node: *mut Opaque) -> *const c_char;
}

export! {
    recovery:
    fn node_recover(node: *mut Opaque, infos: Array<NodeInfo>, count: c_int) -> c_int;
    fn node_recover_ext(node: *mut Opaque, infos: Array<NodeInfoExt>, count: c_int) -> c_int;
    fn node_describe_last_entry(node: *mut Opaque, index: OutPtr<u64>, term: OutPtr<u64>) -> c_int;
}

export! {
    servers:
    fn server_create(path: CStrPtr, server: OutPtr<*mut Opaque>) -> c_int;
    fn server_set_address(server: *mut Opaque, address: CStrPtr) -> c_int;
    fn server_set_auto_bootstrap(server: *mut Opaque, on: Flag) -> c_int;
    fn server_set_auto_join(server: *mut Opaque, addresses: Array<CStrPtr>, count: c_uint) -> c_int;
    fn server_set_bind_address(server: *mut Opaque, address: CStrPtr) -> c_int;
    fn server_set_connect_func(server: *mut Opaque, function: ConnectFunction, argument: *mut c_void) -> c_int;
    fn server_start(server: *mut Opaque) -> c_int;
    fn server_get_id(server: *mut Opaque) -> c_ulonglong;
    fn server_handover(server: *mut Opaque) -> c_int;
    fn server_stop(server: *mut Opaque) -> c_int;
    fn server_destroy(server: *mut Opaque) -> ();
}

/// The version of dqlite whose interface this library implements. go-dqlite rejects a library that is older than the
/// one it was built for.
const VERSION: c_int = 11_806;

/// The version as a C string pointer.
#[unsafe(export_name = "dqlite_version_string")]
static DQLITE_VERSION: &[u8; 17] = b"1.18.6-ferrolite\0";
#[unsafe(export_name = "cowsql_version_string")]
static COWSQL_VERSION: &[u8; 17] = DQLITE_VERSION;
