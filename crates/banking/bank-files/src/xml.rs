//! A streaming cursor over XML elements. It checks well-formedness and size limits, and tracks lines and
//! paths for error messages.
//!
//! DTDs and custom entities are rejected, which rules out entity expansion. This module must not depend on
//! any particular message.

mod source;

use payment_model::{LocatedError, PaymentsError};
use quick_xml::events::{BytesStart, Event};
use quick_xml::name::ResolveResult;
use quick_xml::reader::NsReader;
use source::Source;
use text_input::{TextError, TextReader};

/// The maximum nesting depth.
const DEPTH_MAX: usize = 40;
/// The maximum size of one element's text.
const TEXT_BYTES_MAX: usize = 64 * 1024;
/// The maximum size of a tag, comment or skipped text.
const TOKEN_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The maximum length of an element's name.
const NAME_BYTES_MAX: usize = 256;
/// The maximum length of a path, which each issue repeats, and of a namespace, which is compared for each element.
const PATH_BYTES_MAX: usize = 1024;

/// Reads elements in order; every error names the line and the path.
pub struct Cursor<'a> {
    reader: NsReader<Source<'a>>,
    buffer: Vec<u8>,
    path: String,
    /// For each open element, the length of `path` before that element's name was appended.
    parent_path_lengths: Vec<usize>,
    /// Elements in other namespaces are skipped, because `SplmtryData` may contain anything.
    namespace: Option<String>,
    skips_stray_text: bool,
}

/// An element that was just opened.
pub struct Tag(BytesStart<'static>);

impl Tag {
    /// The element name without its prefix.
    pub fn name(&self) -> &str {
        self.0.local_name().into_inner()
    }

    /// Returns an attribute's value by its local name. All attributes were validated when the tag was opened.
    pub fn attribute(&self, name: &str) -> Option<String> {
        let found = self
            .0
            .attributes()
            .flatten()
            .find(|a| a.key.local_name().into_inner() == name)?;
        found
            .normalized_value(quick_xml::XmlVersion::Implicit1_0)
            .ok()
            .map(|value| value.trim().to_owned())
    }
}

enum Node {
    Open(Tag),
    Close,
    Text(String),
    End,
}

impl<'a> Cursor<'a> {
    /// Starts before the root element.
    pub fn new(text: TextReader<'a>) -> Self {
        let mut reader = NsReader::from_reader(Source {
            text,
            line: 1,
            bytes_left: TOKEN_BYTES_MAX,
        });
        reader.config_mut().expand_empty_elements = true;
        reader.config_mut().check_comments = true;
        Self {
            reader,
            buffer: Vec::new(),
            path: String::new(),
            parent_path_lengths: Vec::new(),
            namespace: None,
            skips_stray_text: false,
        }
    }

    /// From now on [`Cursor::visit_children`] skips text between elements instead of rejecting it, so that it
    /// can search elements whose structure is unknown.
    pub fn skip_stray_text(&mut self) {
        self.skips_stray_text = true;
    }

    /// The current line, from 1.
    pub fn line(&self) -> u64 {
        self.reader.get_ref().line
    }

    /// How many elements are open.
    pub fn depth(&self) -> usize {
        self.parent_path_lengths.len()
    }

    /// The current element path.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Appends a 1-based index to the open element in the path.
    pub fn append_index_to_path(&mut self, index: usize) {
        use std::fmt::Write;
        // Writing to a String cannot fail.
        let _ = write!(self.path, "[{index}]");
    }

    /// From now on only elements of this namespace are visited.
    pub fn restrict_to_namespace(&mut self, namespace: Option<String>) {
        self.namespace = namespace;
    }

    /// The namespace of an element that was just opened.
    pub fn namespace_of(&self, tag: &Tag) -> Option<String> {
        match self.reader.resolver().resolve_element(tag.0.name()).0 {
            ResolveResult::Bound(namespace) => Some(namespace.0.to_owned()),
            ResolveResult::Unbound | ResolveResult::Unknown(_) => None,
        }
    }

    fn is_in_namespace(&self, tag: &Tag) -> bool {
        let Some(required) = self.namespace.as_deref() else {
            return true;
        };
        let found = self.reader.resolver().resolve_element(tag.0.name()).0;
        matches!(found, ResolveResult::Bound(namespace) if namespace.0 == required)
    }

    pub fn malformed_error(&mut self, text: impl Into<String>) -> PaymentsError {
        let line = self.line();
        PaymentsError::Xml(LocatedError::new(line, self.path.as_str(), text))
    }

    /// An error about the content at the current line and path.
    pub fn content_error(&mut self, text: impl Into<String>) -> PaymentsError {
        let line = self.line();
        PaymentsError::Content(LocatedError::new(line, self.path.as_str(), text))
    }

    /// Like [`Cursor::content_error`], for a child element that has already been closed.
    pub fn content_error_in(&mut self, child: &str, text: &str) -> PaymentsError {
        let line = self.line();
        PaymentsError::Content(LocatedError::new(line, format!("{}/{child}", self.path), text))
    }

    /// Like [`Cursor::visit_children`], but rejects the file if a child listed in `unique_names` occurs twice,
    /// because the intended value is ambiguous.
    pub fn visit_unique_children(
        &mut self,
        unique_names: &[&str],
        mut visit: impl FnMut(&mut Self, &Tag) -> Result<(), PaymentsError>,
    ) -> Result<(), PaymentsError> {
        let mut seen_bits: u32 = 0;
        assert!(unique_names.len() <= 32, "`seen_bits` can track at most 32 names");
        self.visit_children(|cur, tag| {
            if let Some(index) = unique_names.iter().position(|name| *name == tag.name()) {
                if seen_bits & (1 << index) != 0 {
                    return Err(cur.content_error("occurs twice"));
                }
                seen_bits |= 1 << index;
            }
            visit(cur, tag)
        })
    }

    /// Visits every element in the file, at any depth, and skips text. The children of an element that
    /// `visit` has consumed are not visited.
    pub fn visit_descendants(
        &mut self,
        mut visit: impl FnMut(&mut Self, &Tag) -> Result<(), PaymentsError>,
    ) -> Result<(), PaymentsError> {
        let mut has_root = false;
        loop {
            match self.next_node()? {
                Node::Open(tag) => {
                    if self.parent_path_lengths.len() == 1 && std::mem::replace(&mut has_root, true) {
                        return Err(self.malformed_error("found a second root element"));
                    }
                    visit(self, &tag)?;
                }
                Node::Text(text) if self.parent_path_lengths.is_empty() && !text.trim().is_empty() => {
                    return Err(self.malformed_error("unexpected text between elements"));
                }
                Node::Text(_) | Node::Close => {}
                Node::End => return Ok(()),
            }
        }
    }

    /// Visits each child of the open element (or of the file, if none is open) and closes the element.
    /// Anything that `visit` leaves unread is skipped.
    pub fn visit_children(
        &mut self,
        mut visit: impl FnMut(&mut Self, &Tag) -> Result<(), PaymentsError>,
    ) -> Result<(), PaymentsError> {
        let depth = self.parent_path_lengths.len();
        loop {
            match self.next_node()? {
                Node::Open(tag) => {
                    let is_other_namespace = !self.is_in_namespace(&tag);
                    if !is_other_namespace {
                        visit(self, &tag)?;
                    }
                    while self.parent_path_lengths.len() > depth {
                        self.next_node()?;
                    }
                }
                Node::Close | Node::End => return Ok(()),
                Node::Text(text) if self.skips_stray_text || text.trim().is_empty() => {}
                Node::Text(_) => return Err(self.malformed_error("unexpected text between elements")),
            }
        }
    }

    /// Returns the trimmed text of the open element, and closes the element.
    pub fn read_text(&mut self) -> Result<String, PaymentsError> {
        let mut text = String::new();
        loop {
            match self.next_node()? {
                Node::Text(part) => {
                    if text.is_empty() {
                        text = part;
                    } else {
                        text.push_str(&part);
                    }
                    if text.len() > TEXT_BYTES_MAX {
                        return Err(self.malformed_error(format!("more than {TEXT_BYTES_MAX} bytes of text")));
                    }
                }
                Node::Close => break,
                Node::Open(_) => return Err(self.malformed_error("found an element where text is expected")),
                Node::End => return Err(self.malformed_error("unexpected end of file")),
            }
        }
        let trimmed = text.trim();
        if trimmed.len() == text.len() {
            Ok(text)
        } else {
            Ok(trimmed.to_owned())
        }
    }

    /// Adds the text of the open element and of those below it with one of these names. It accepts any structure.
    pub fn collect_texts(&mut self, names: &[&str], texts: &mut Vec<String>) -> Result<(), PaymentsError> {
        self.visit_texts(&mut |name, text| {
            texts.extend(name.is_none_or(|it| names.contains(&it)).then_some(text));
        })
    }

    /// Reads the open element to its end, and passes on each text with the name of the element that was last opened in it.
    pub fn visit_texts(&mut self, visit: &mut dyn FnMut(Option<&str>, String)) -> Result<(), PaymentsError> {
        let (depth, mut text) = (self.parent_path_lengths.len(), String::new());
        let mut name: Option<String> = None;
        while self.parent_path_lengths.len() >= depth {
            match self.next_node()? {
                Node::Text(part) => text.push_str(&part),
                Node::End => break,
                boundary => {
                    if !text.trim().is_empty() {
                        visit(name.as_deref(), text.trim().to_owned());
                    }
                    text.clear();
                    if let Node::Open(tag) = boundary {
                        tag.name().clone_into(name.get_or_insert_default());
                    }
                }
            }
        }
        Ok(())
    }

    /// Stores the text of the open element in `target`. Fails if that already has a value.
    pub fn read_text_into(&mut self, target: &mut Option<String>) -> Result<(), PaymentsError> {
        if target.is_some() {
            return Err(self.content_error("occurs twice"));
        }
        let path_length = self.path.len();
        let text = self.read_text()?;
        debug_assert!(self.path.len() < path_length);
        // An empty element is equivalent to a missing one.
        if !text.is_empty() {
            *target = Some(text);
        }
        Ok(())
    }

    /// Returns the text of the open element, or of its single child with one of these names.
    pub fn read_text_or_child(&mut self, names: &[&str]) -> Result<String, PaymentsError> {
        let depth = self.parent_path_lengths.len();
        let mut text = String::new();
        let mut has_child = false;
        loop {
            match self.next_node()? {
                Node::Text(part) => text.push_str(&part),
                Node::Open(tag) if names.contains(&tag.name()) && !has_child && text.trim().is_empty() => {
                    has_child = true;
                    text = self.read_text()?;
                }
                Node::Open(_) => return Err(self.malformed_error("this element is not expected here")),
                Node::Close if self.parent_path_lengths.len() < depth => return Ok(text.trim().to_owned()),
                Node::Close => {}
                Node::End => return Err(self.malformed_error("unexpected end of file")),
            }
            if text.len() > TEXT_BYTES_MAX {
                return Err(self.malformed_error(format!("more than {TEXT_BYTES_MAX} bytes of text")));
            }
        }
    }

    /// Bytes of the file read so far.
    pub fn bytes_read(&self) -> u64 {
        self.reader.get_ref().text.bytes_read()
    }

    fn next_node(&mut self) -> Result<Node, PaymentsError> {
        let mut buffer = std::mem::take(&mut self.buffer);
        let node = self.read_node(&mut buffer);
        self.buffer = buffer;
        node
    }

    fn read_node(&mut self, buffer: &mut Vec<u8>) -> Result<Node, PaymentsError> {
        loop {
            budget::checkpoint()?;
            buffer.clear();
            self.reader.get_mut().bytes_left = TOKEN_BYTES_MAX;
            let event = match self.reader.read_event_into(buffer) {
                Ok(event) => event,
                Err(quick_xml::Error::Io(_)) if self.reader.get_ref().bytes_left == 0 => {
                    let text =
                        format!("a tag, comment or text exceeds the size limit of {TOKEN_BYTES_MAX} bytes");
                    return Err(self.malformed_error(text));
                }
                Err(quick_xml::Error::Io(error)) => return Err(TextError::from_io(&error).into()),
                // What follows a semicolon is advice for programmers.
                Err(quick_xml::Error::Namespace(error)) => {
                    let message = error.to_string();
                    return Err(self.malformed_error(message.split(';').next().unwrap_or_default()));
                }
                Err(error) => return Err(self.malformed_error(error.to_string())),
            };
            match event {
                Event::Start(start) => return self.open_element(start).map(Node::Open),
                Event::End(_) => {
                    let Some(length) = self.parent_path_lengths.pop() else {
                        return Err(self.malformed_error("found an end tag without a start tag"));
                    };
                    self.path.truncate(length);
                    return Ok(Node::Close);
                }
                Event::Text(text) => {
                    return self
                        .check_characters(text.xml10_content().into_owned())
                        .map(Node::Text);
                }
                Event::CData(text) => {
                    return self
                        .check_characters(text.xml10_content().into_owned())
                        .map(Node::Text);
                }
                Event::GeneralRef(reference) => {
                    let name = reference.xml10_content();
                    let resolved = match name.as_ref() {
                        "lt" => Some('<'),
                        "gt" => Some('>'),
                        "amp" => Some('&'),
                        "quot" => Some('"'),
                        "apos" => Some('\''),
                        _ => reference.resolve_char_ref().ok().flatten(),
                    };
                    let Some(character) = resolved else {
                        return Err(self.malformed_error(format!("entity &{name}; is not allowed")));
                    };
                    return self.check_characters(character.to_string()).map(Node::Text);
                }
                Event::DocType(_) => {
                    return Err(
                        self.malformed_error("a document type (DTD) is not allowed in a payment file")
                    );
                }
                Event::Eof if self.parent_path_lengths.is_empty() => return Ok(Node::End),
                Event::Eof => return Err(self.malformed_error("the file ends before this element is closed")),
                Event::Comment(_) | Event::Decl(_) | Event::PI(_) | Event::Empty(_) => {}
            }
        }
    }

    fn open_element(&mut self, start: BytesStart<'_>) -> Result<Tag, PaymentsError> {
        if self.parent_path_lengths.len() == DEPTH_MAX {
            return Err(self.malformed_error(format!("elements nest more than {DEPTH_MAX} deep")));
        }
        if start.attributes_raw().len() > TEXT_BYTES_MAX || start.name().0.len() > NAME_BYTES_MAX {
            return Err(self.malformed_error(format!("the start tag is too long: a name may have {NAME_BYTES_MAX} bytes, and attributes {TEXT_BYTES_MAX}")));
        }
        self.parent_path_lengths.push(self.path.len());
        if !self.path.is_empty() {
            self.path.push('/');
        }
        self.path.push_str(start.local_name().into_inner());
        let namespace_length = match self.reader.resolver().resolve_element(start.name()).0 {
            ResolveResult::Bound(namespace) => namespace.0.len(),
            ResolveResult::Unbound => 0,
            ResolveResult::Unknown(prefix) => {
                return Err(self.malformed_error(format!("the prefix {prefix:?} is not declared")));
            }
        };
        if namespace_length.max(self.path.len()) > PATH_BYTES_MAX {
            return Err(self.malformed_error(format!(
                "the element's path or namespace is longer than {PATH_BYTES_MAX} bytes"
            )));
        }
        for attribute in start.attributes() {
            let validation = attribute
                .map_err(|error| error.to_string())
                .and_then(|attribute| {
                    attribute
                        .normalized_value(quick_xml::XmlVersion::Implicit1_0)
                        .map(drop)
                        .map_err(|error| error.to_string())
                });
            if let Err(error) = validation {
                return Err(self.malformed_error(error));
            }
        }
        Ok(Tag(start.into_owned()))
    }

    /// Rejects control characters, which XML forbids both literally and as character references.
    fn check_characters(&mut self, text: String) -> Result<String, PaymentsError> {
        let is_forbidden =
            |c: char| (c < ' ' && !matches!(c, '\t' | '\n' | '\r')) || matches!(c, '\u{fffe}' | '\u{ffff}');
        match text.chars().find(|c| is_forbidden(*c)) {
            None => Ok(text),
            Some(c) => {
                Err(self.malformed_error(format!("character U+{:04X} is not allowed in XML", u32::from(c))))
            }
        }
    }
}
