//! A streaming reader of XML, which payment files and bank statements share. Its errors name the line.
//!
//! It must not know any particular message, or open a file.

pub mod xml;
