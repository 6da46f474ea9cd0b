//! See [`ferrolite_fuzz::encryption::encrypted_file`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ferrolite_fuzz::encryption::encrypted_file(data));
