//! Fixtures that several test modules share.

pub mod books;
pub mod doctor;
pub mod encrypted;
pub mod mail;
pub mod offline;
pub mod outcome;
pub mod problems;
pub mod rebuilding;
pub mod webhook;
