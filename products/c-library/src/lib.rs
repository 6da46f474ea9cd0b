//! Ferrolite behind the C interface of dqlite: a library that takes the place of `libdqlite.so.0` or `libcowsql.so.0` under programs
//! that were built for them.
//!
//! `include/dqlite.h` says what each function does; `docs/c-library.md` how to install and use the library. This crate is thin: what
//! a node does is in [`ferrolite_node`].
//!
//! # What holds for every function
//!
//! - **Nothing of it is the host's trouble.** No panic leaves it, no signal is delivered to a thread of it, and it writes to standard
//!   error only if it is asked to. What takes long is done on a [thread of its own](apart).
//! - **Any order will do.** What C holds of a node is [a number](handles), which is looked up; so a call that comes too late, too
//!   early or twice is refused.
//! - **Nothing happens when the library is loaded.** The first node that is created sets up what all share.
//!
//! # `unsafe`
//!
//! is allowed in this crate alone, and used in [`foreign`] alone: to follow pointers that came from C, and to call C. The names of the
//! exported functions, below, are the other thing that Rust cannot check: no other function of the process may have them.
#![allow(rustdoc::private_intra_doc_links)]

mod bind_address;
mod client;
mod connect;
mod error;
mod ffi;
mod handles;
mod interface;
mod logging;
mod node;
mod server;
mod settings;
mod threads;

use std::ffi::{c_char, c_int, c_uint, c_ulonglong, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};

use ffi::{Array, CStrPtr, ConnectFunction, Flag, NodeInfo, NodeInfoExt, Opaque, OutPtr};
use interface::{recovery, servers};

/// What a function returns after a panic, which is a bug of ours.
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

/// The version of dqlite whose interface this is, as a number and as a text. go-dqlite refuses a library that is older than what it was
/// built for.
const VERSION: c_int = 11_806;

/// A pointer to the first character, as C has it.
#[unsafe(export_name = "dqlite_version_string")]
static DQLITE_VERSION: &[u8; 17] = b"1.18.6-ferrolite\0";
#[unsafe(export_name = "cowsql_version_string")]
static COWSQL_VERSION: &[u8; 17] = DQLITE_VERSION;
