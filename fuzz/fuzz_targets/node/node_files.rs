//! See [`ferrolite_fuzz::node::node_files`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ferrolite_fuzz::node::node_files(data));
