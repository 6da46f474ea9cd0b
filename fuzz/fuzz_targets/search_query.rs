//! See [`ferrolite_fuzz::search::search_query`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ferrolite_fuzz::search::search_query(data));
