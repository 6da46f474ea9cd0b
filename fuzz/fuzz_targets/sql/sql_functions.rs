//! See [`ferrolite_fuzz::functions::sql_functions`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ferrolite_fuzz::functions::sql_functions(data));
