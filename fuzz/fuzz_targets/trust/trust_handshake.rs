//! See [`ferrolite_fuzz::trust::trust_handshake`].

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ferrolite_fuzz::trust::trust_handshake(data));
