//! See [`ferrolite_fuzz::node::node_settings`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ferrolite_fuzz::node::node_settings(data));
