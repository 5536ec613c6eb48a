//! Streaming readers of text and XML, which payment files and bank statements share. Their errors name the line.
//!
//! It must not know any particular message, or open a file.

pub mod text;
pub mod xml;
