//! Who works when statements take long: only a few at once ([`permits`]), and never so that peers are not heard ([`io_watchdog`]).

pub(crate) mod io_watchdog;
pub(crate) mod permits;
