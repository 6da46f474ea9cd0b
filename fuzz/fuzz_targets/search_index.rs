//! See [`ferrolite_fuzz::search::search_index`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ferrolite_fuzz::search::search_index(data));
