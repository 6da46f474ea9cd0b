//! See [`ferrolite_fuzz::sql::sql_rewriter`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ferrolite_fuzz::sql::sql_rewriter(data));
