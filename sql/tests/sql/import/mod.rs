//! Checking and converting database files written by other programs.

mod check;
mod convert;
mod virtual_tables;
