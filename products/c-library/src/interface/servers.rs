//! The exported functions whose names begin with `server_`.

use std::ffi::{c_int, c_uint, c_ulonglong, c_void};

use crate::error::{self, Error};
use crate::ffi::{Array, CStrPtr, ConnectFunction, Connector, Flag, Opaque, OutPtr};
use crate::handles::Handles;
use crate::logging;
use crate::server::{Server, ServerConfig};

static SERVERS: Handles<Server> = Handles::new();

/// Runs `work` on a server. Errors are logged, because the C interface cannot return a server's error message.
fn with(server: *mut Opaque, work: impl FnOnce(&Server) -> Result<(), Error>) -> c_int {
    let Some(server) = SERVERS.get(server) else {
        return error::MISUSE;
    };
    match work(&server) {
        Ok(()) => error::OK,
        Err(error) => {
            log::error!("{error}");
            ferrolite_node::LogQueue::drain();
            error.code()
        }
    }
}

fn plan(server: *mut Opaque, change: impl FnOnce(&mut ServerConfig)) -> c_int {
    with(server, |server| server.plan(change))
}

pub(crate) fn server_create(path: CStrPtr, server: OutPtr<*mut Opaque>) -> c_int {
    let Some(server) = server else {
        return error::MISUSE;
    };
    logging::prepare();
    match path.read_path("path") {
        Ok(path) => {
            server.write(SERVERS.insert(Server::new(path.to_owned())));
            error::OK
        }
        Err(error) => {
            server.write(std::ptr::null_mut());
            error.code()
        }
    }
}

pub(crate) fn server_set_address(server: *mut Opaque, address: CStrPtr) -> c_int {
    with(server, |server| {
        let address = address.read("address")?;
        server.plan(|plan| plan.address = Some(address))
    })
}

pub(crate) fn server_set_auto_bootstrap(server: *mut Opaque, on: Flag) -> c_int {
    plan(server, |plan| plan.bootstrap = on != 0)
}

pub(crate) fn server_set_auto_join(
    server: *mut Opaque,
    addresses: Array<CStrPtr>,
    count: c_uint,
) -> c_int {
    with(server, |server| {
        let addresses = addresses.items(count).iter();
        let addresses: Result<_, _> = addresses.map(|text| text.read("address")).collect();
        let addresses = addresses?;
        server.plan(|plan| plan.join = addresses)
    })
}

pub(crate) fn server_set_bind_address(server: *mut Opaque, address: CStrPtr) -> c_int {
    with(server, |server| {
        let address = address.read("bind address")?;
        server.plan(|plan| plan.bind_address = Some(address))
    })
}

pub(crate) fn server_set_connect_func(
    server: *mut Opaque,
    function: ConnectFunction,
    argument: *mut c_void,
) -> c_int {
    plan(server, |plan| {
        plan.connector = Connector::new(function, argument);
    })
}

pub(crate) fn server_start(server: *mut Opaque) -> c_int {
    with(server, Server::start)
}

pub(crate) fn server_get_id(server: *mut Opaque) -> c_ulonglong {
    SERVERS.get(server).map_or(0, |server| server.id())
}

pub(crate) fn server_handover(server: *mut Opaque) -> c_int {
    with(server, |server| server.node()?.hand_over())
}

pub(crate) fn server_stop(server: *mut Opaque) -> c_int {
    with(server, |server| server.node()?.stop(true))
}

pub(crate) fn server_destroy(server: *mut Opaque) {
    if let Some(server) = SERVERS.remove(server)
        && let Ok(node) = server.node()
    {
        node.end();
    }
}
