//! The implementations of the exported functions, which `include/dqlite.h` documents.

pub(crate) mod recovery;
pub(crate) mod servers;

use std::ffi::{c_char, c_int, c_uint, c_ulonglong, c_void};
use std::time::Duration;

use crate::VERSION;
use crate::connect::Connect;
use crate::error::{self, Error};
use crate::ffi::{CStrPtr, ConnectFunction, Connector, Flag, Opaque, OutPtr};
use crate::handles::Handles;
use crate::logging;
use crate::node::Embedded;
use crate::settings::{Identity, Settings, random_id};

static NODES: Handles<Embedded> = Handles::new();

const MS_PER_HOUR: u64 = 3_600_000;
const NS_PER_MS: u64 = 1_000_000;
/// dqlite's minimum number of trailing log entries.
const MIN_TRAILING: c_uint = 4;

/// Runs `work` on a node, and stores the error message if it fails.
fn with(node: *mut Opaque, work: impl FnOnce(&Embedded) -> Result<(), Error>) -> c_int {
    match NODES.get(node) {
        Some(node) => node.return_code(work(&node)),
        None => error::MISUSE,
    }
}

fn set(node: *mut Opaque, change: impl FnOnce(&mut Settings) -> Result<(), Error>) -> c_int {
    with(node, |node| node.set(change))
}

/// Accepts a setting that has no effect here, if dqlite would accept it in the current state.
fn ignore(node: *mut Opaque) -> c_int {
    set(node, |_| Ok(()))
}

pub(crate) fn version_number() -> c_int {
    VERSION
}

/// dqlite derives the id from the address and the time, but callers may not rely on that.
pub(crate) fn generate_node_id(_address: CStrPtr) -> c_ulonglong {
    random_id()
}

pub(crate) fn node_create(
    id: c_ulonglong,
    address: CStrPtr,
    data_dir: CStrPtr,
    node: OutPtr<*mut Opaque>,
) -> c_int {
    let Some(node) = node else {
        return error::MISUSE;
    };
    logging::prepare();
    let identity = address
        .read("address")
        .and_then(|address| Identity::new(id, address, data_dir.read_path("data directory")?));
    let code = identity.as_ref().map_or_else(Error::code, |_| error::OK);
    node.write(NODES.insert(Embedded::new(identity)));
    code
}

pub(crate) fn node_destroy(node: *mut Opaque) {
    if let Some(node) = NODES.remove(node) {
        node.end();
    }
}

pub(crate) fn node_set_bind_address(node: *mut Opaque, address: CStrPtr) -> c_int {
    with(node, |node| node.bind(&address.read("bind address")?))
}

pub(crate) fn node_get_bind_address(node: *mut Opaque) -> *const c_char {
    NODES
        .get(node)
        .map_or(std::ptr::null(), |node| node.bind_address())
}

pub(crate) fn node_set_connect_func(
    node: *mut Opaque,
    function: ConnectFunction,
    argument: *mut c_void,
) -> c_int {
    set(node, |settings| {
        settings.connect = Connector::new(function, argument).map(Connect::new);
        Ok(())
    })
}

pub(crate) fn node_set_network_latency_ms(node: *mut Opaque, milliseconds: c_uint) -> c_int {
    node_set_network_latency(node, u64::from(milliseconds) * NS_PER_MS)
}

/// dqlite starts an election after 15 to 30 latencies without a leader, and Ferrolite after 40 to 80, so the value is
/// scaled by 3/8.
pub(crate) fn node_set_network_latency(node: *mut Opaque, nanoseconds: c_ulonglong) -> c_int {
    set(node, |settings| {
        if !(NS_PER_MS..=MS_PER_HOUR * NS_PER_MS).contains(&nanoseconds) {
            return Err(Error::misuse("the latency must be from 1 ms to one hour"));
        }
        settings.options.latency = Duration::from_millis(nanoseconds / NS_PER_MS) * 3 / 8;
        Ok(())
    })
}

/// As in dqlite, a running node accepts the call and ignores the new value.
pub(crate) fn node_set_failure_domain(node: *mut Opaque, code: c_ulonglong) -> c_int {
    with(node, |node| {
        if node.is_running() {
            return Ok(());
        }
        node.set(|settings| {
            settings.options.failure_domain = code;
            Ok(())
        })
    })
}

pub(crate) fn node_set_busy_timeout(node: *mut Opaque, milliseconds: c_uint) -> c_int {
    set(node, |settings| {
        settings.options.busy_timeout = Duration::from_millis(milliseconds.into());
        Ok(())
    })
}

pub(crate) fn node_set_snapshot_params(
    node: *mut Opaque,
    threshold: c_uint,
    trailing: c_uint,
) -> c_int {
    node_set_snapshot_params_v2(node, threshold, trailing, 0)
}

pub(crate) fn node_set_snapshot_params_v2(
    node: *mut Opaque,
    threshold: c_uint,
    trailing: c_uint,
    strategy: c_int,
) -> c_int {
    set(node, |_| {
        if trailing >= MIN_TRAILING.max(threshold) && (0..=1).contains(&strategy) {
            return Ok(());
        }
        Err(Error::misuse(
            "snapshot_trailing must be at least 4 and at least snapshot_threshold, and trailing_strategy must be 0 or 1",
        ))
    })
}

pub(crate) fn node_set_snapshot_compression(node: *mut Opaque, _enabled: Flag) -> c_int {
    ignore(node)
}

pub(crate) fn node_set_block_size(node: *mut Opaque, size: usize) -> c_int {
    set(node, |_| {
        if size.is_power_of_two() && (512..=256 << 10).contains(&size) {
            return Ok(());
        }
        // Unlike for other settings, dqlite returns DQLITE_ERROR.
        Err(Error::failed(
            "the block size must be a power of two from 512 to 262144",
        ))
    })
}

pub(crate) fn node_set_pool_thread_count(node: *mut Opaque, _count: c_uint) -> c_int {
    ignore(node)
}

pub(crate) fn node_set_auto_recovery(node: *mut Opaque, _enabled: Flag) -> c_int {
    ignore(node)
}

pub(crate) fn node_enable_disk_mode(node: *mut Opaque) -> c_int {
    ignore(node)
}

pub(crate) fn node_enable_role_management(node: *mut Opaque) -> c_int {
    set(node, |settings| {
        settings.options.manage_roles = true;
        Ok(())
    })
}

pub(crate) fn node_set_target_voters(node: *mut Opaque, voters: c_int) -> c_int {
    set(node, |settings| {
        settings.options.voters = count(voters, 1, "voters")?;
        Ok(())
    })
}

pub(crate) fn node_set_target_standbys(node: *mut Opaque, standbys: c_int) -> c_int {
    set(node, |settings| {
        settings.options.standbys = count(standbys, 0, "standbys")?;
        Ok(())
    })
}

fn count(given: c_int, least: usize, of: &str) -> Result<usize, Error> {
    match usize::try_from(given) {
        Ok(count) if count >= least => Ok(count),
        _ => Err(Error::misuse(format!("invalid number of {of}: {given}"))),
    }
}

pub(crate) fn node_start(node: *mut Opaque) -> c_int {
    with(node, Embedded::start)
}

pub(crate) fn node_handover(node: *mut Opaque) -> c_int {
    with(node, Embedded::hand_over)
}

pub(crate) fn node_stop(node: *mut Opaque) -> c_int {
    with(node, |node| node.stop(true))
}

pub(crate) fn node_errmsg(node: *mut Opaque) -> *const c_char {
    match NODES.get(node) {
        Some(node) => node.failure(),
        None if node.is_null() => c"node is NULL".as_ptr(),
        None => c"invalid node handle: the node was destroyed or never created".as_ptr(),
    }
}
