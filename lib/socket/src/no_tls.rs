//! The TLS state of a build without TLS. It has no values, so every socket is plaintext.

use std::io::{self, IoSlice};

use bytes::BufMut;

use crate::raw::RawSocket;

#[derive(Debug)]
pub(crate) enum TlsState {}

impl TlsState {
    pub(crate) fn receive(&mut self, _: &mut impl BufMut, _: &mut RawSocket) -> io::Result<usize> {
        match *self {}
    }

    pub(crate) fn read_records(&mut self, _: &mut RawSocket) -> io::Result<bool> {
        match *self {}
    }

    pub(crate) fn write(&mut self, _: &[IoSlice], _: &mut RawSocket) -> io::Result<usize> {
        match *self {}
    }

    pub(crate) fn flush(&mut self, _: &mut RawSocket) -> io::Result<()> {
        match *self {}
    }

    pub(crate) fn is_handshaking(&self) -> bool {
        match *self {}
    }

    pub(crate) fn release_buffer(&mut self) {
        match *self {}
    }

    pub(crate) fn close(&mut self, _: &mut RawSocket) -> io::Result<()> {
        match *self {}
    }
}
