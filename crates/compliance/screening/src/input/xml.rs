//! Reads an XML document one record at a time. Document type declarations are refused, so no entity is expanded.

use crate::error::{ListError, quoted};
use quick_xml::errors::{Error, SyntaxError};
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};
use std::cell::Cell;
use std::collections::BTreeMap;

const DEPTH_MAX: usize = 32;
const ATTRIBUTES_MAX: usize = 64;
/// How many elements may be held in memory: one record, and whatever the document has outside its records.
const ELEMENTS_MAX: usize = 100_000;
/// How much memory the names, attributes and texts of those elements may take.
const HELD_BYTES_MAX: usize = 32 << 20;
/// The longest tag, comment or text.
const TOKEN_BYTES_MAX: usize = 4 << 20;
/// How many distinct fields are tracked for the report of unread ones.
const FIELDS_MAX: usize = 1_000;

/// The name of an element, and that of one of its attributes or children.
pub(crate) type Field = (String, String);

/// A text that remembers whether a reader asked for it.
#[derive(Default)]
struct Value {
    text: String,
    is_read: Cell<bool>,
}

impl Value {
    fn read(&self) -> &str {
        self.is_read.set(true);
        self.text.trim()
    }
}

/// An element and its content. Names have no namespace prefix.
#[derive(Default)]
pub(crate) struct Element {
    pub name: String,
    attributes: Vec<(String, Value)>,
    text: Value,
    children: Vec<Element>,
}

impl Element {
    /// The value of an attribute, which is empty if the attribute is missing.
    pub fn attribute(&self, name: &str) -> &str {
        self.attributes
            .iter()
            .find(|(key, _)| key == name)
            .map_or("", |(_, value)| value.read())
    }

    pub fn children(&self, name: &'static str) -> impl Iterator<Item = &Element> {
        self.children.iter().filter(move |child| child.name == name)
    }

    pub fn grandchildren(&self, parent: &'static str, name: &'static str) -> impl Iterator<Item = &Element> {
        self.children(parent).flat_map(move |child| child.children(name))
    }

    pub fn text(&self) -> &str {
        self.text.read()
    }

    /// The text of the first child with this name, which is empty if there is no such child.
    pub fn text_of(&self, name: &'static str) -> &str {
        self.children(name).next().map_or("", Element::text)
    }

    fn note_fields(&self, fields: &mut BTreeMap<Field, bool>) {
        let attributes = self.attributes.iter().map(|(name, value)| (name, value));
        for (name, value) in attributes.chain(self.children.iter().map(|it| (&it.name, &it.text))) {
            if !value.text.trim().is_empty() && fields.len() < FIELDS_MAX {
                *fields
                    .entry((format!("{:.64}", self.name), format!("{name:.64}")))
                    .or_default() |= value.is_read.get();
            }
        }
        self.children.iter().for_each(|child| child.note_fields(fields));
    }
}

#[derive(Clone, Copy, Default)]
struct Held {
    elements: usize,
    bytes: usize,
}

/// A document whose root element has been opened.
pub(crate) struct Document<'a> {
    pub text: &'a str,
    /// The text that has not been read. The reader sees only its start, because it copies names of any length.
    rest: &'a [u8],
    reader: Reader<&'a [u8]>,
    pub root: Element,
    /// The fields that have values, and whether any value was read.
    fields: BTreeMap<Field, bool>,
}

impl<'a> Document<'a> {
    pub fn open(text: &'a str) -> Result<Self, ListError> {
        let mut reader = Reader::from_str(text);
        reader.config_mut().expand_empty_elements = true;
        let mut document = Self {
            text,
            rest: text.as_bytes(),
            reader,
            root: Element::default(),
            fields: BTreeMap::new(),
        };
        loop {
            match document.next_event()? {
                Event::Start(start) => {
                    document.root = document.element(&start)?;
                    return Ok(document);
                }
                Event::Eof => return Err(document.damaged("the XML has no root element")),
                _ => {}
            }
        }
    }

    /// Passes each element named in `records` to `visit`, and returns the root with all other elements.
    pub fn read(
        &mut self,
        records: &[&str],
        mut visit: impl FnMut(&Element) -> Result<(), ListError>,
    ) -> Result<&Element, ListError> {
        let mut current = std::mem::take(&mut self.root);
        // Each open ancestor, with what was held when its open child started.
        let mut ancestors: Vec<(Element, Held)> = Vec::new();
        let mut held = Held::default();
        loop {
            if held.bytes > HELD_BYTES_MAX {
                return Err(self.too_large("a record", HELD_BYTES_MAX));
            }
            if current.text.text.len() > TOKEN_BYTES_MAX {
                return Err(self.too_large("a text", TOKEN_BYTES_MAX));
            }
            match self.next_event()? {
                Event::Start(_) if ancestors.len() == DEPTH_MAX || held.elements == ELEMENTS_MAX => {
                    return Err(self.locate(ListError::TooLarge(format!(
                        "the XML has more than {DEPTH_MAX} levels, or a record of more than {ELEMENTS_MAX} elements"
                    ))));
                }
                Event::Start(start) => {
                    ancestors.push((std::mem::replace(&mut current, self.element(&start)?), held));
                    held.elements += 1;
                    held.bytes += start.len() + current.attributes.capacity() * size_of::<(String, Value)>();
                }
                Event::End(_) => {
                    let Some((parent, held_before)) = ancestors.pop() else {
                        self.require_end()?;
                        self.root = current;
                        return Ok(&self.root);
                    };
                    let closed = std::mem::replace(&mut current, parent);
                    if records.contains(&closed.name.as_str()) {
                        visit(&closed).map_err(|error| self.locate(error))?;
                        closed.note_fields(&mut self.fields);
                        held = held_before;
                    } else {
                        held.bytes += closed.text.text.len();
                        current.children.push(closed);
                    }
                }
                // The indentation between records would add up.
                Event::Text(text) if current.text.text.is_empty() && text.trim().is_empty() => {}
                Event::Text(text) => current.text.text.push_str(&text),
                Event::CData(text) => current.text.text.push_str(&text),
                Event::GeneralRef(reference) => {
                    match (reference.resolve_char_ref(), resolve_xml_entity(&reference)) {
                        (Ok(Some(character)), _) => current.text.text.push(character),
                        (_, Some(text)) => current.text.text.push_str(text),
                        _ => {
                            return Err(
                                self.damaged(&format!("the entity {} is not defined", quoted(&reference)))
                            );
                        }
                    }
                }
                Event::Eof => {
                    let name = quoted(&current.name);
                    return Err(self.damaged(&format!("the file is truncated inside the element {name}")));
                }
                _ => {}
            }
        }
    }

    /// The fields that were never read, within the records or outside them.
    pub fn unread_fields(mut self) -> Vec<Field> {
        self.root.note_fields(&mut self.fields);
        let unread = self.fields.into_iter().filter(|(_, is_read)| !is_read);
        unread.map(|(field, _)| field).collect()
    }

    fn require_end(&mut self) -> Result<(), ListError> {
        loop {
            match self.next_event()? {
                Event::Eof => return Ok(()),
                Event::Comment(_) | Event::PI(_) => {}
                Event::Text(text) if text.trim().trim_end_matches('\u{1a}').is_empty() => {}
                _ => return Err(self.damaged("the file continues after its root element")),
            }
        }
    }

    fn next_event(&mut self) -> Result<Event<'a>, ListError> {
        budget::checkpoint()?;
        let window = &self.rest[..self.rest.len().min(TOKEN_BYTES_MAX)];
        *self.reader.get_mut() = window;
        let event = self.reader.read_event();
        self.rest = &self.rest[window.len() - self.reader.get_ref().len()..];
        // The reader leaves a tag that it cannot finish unconsumed.
        let has_run_out = self.reader.get_ref().is_empty()
            || matches!(event, Err(Error::Syntax(cause)) if cause != SyntaxError::InvalidBangMarkup);
        match event {
            _ if has_run_out && window.len() == TOKEN_BYTES_MAX => {
                Err(self.too_large("a tag, comment or text", TOKEN_BYTES_MAX))
            }
            Ok(Event::DocType(_)) => Err(ListError::UnknownFormat(
                "the file has a DOCTYPE, which no sanctions list has; check that it is not a web page".into(),
            )),
            Ok(event) => Ok(event),
            Err(error) => Err(self.malformed(&error)),
        }
    }

    fn element(&self, start: &BytesStart<'_>) -> Result<Element, ListError> {
        let mut element = Element {
            name: local_name(start.name().0),
            ..Element::default()
        };
        for (count, attribute) in start.attributes().enumerate() {
            if count == ATTRIBUTES_MAX {
                let message = format!("an element has more than {ATTRIBUTES_MAX} attributes");
                return Err(self.locate(ListError::TooLarge(message)));
            }
            let attribute = attribute.map_err(|error| self.malformed(&error))?;
            let value = attribute
                .normalized_value(XmlVersion::Implicit1_0)
                .map_err(|error| self.malformed(&error))?;
            // Namespaces and schemas are no data.
            if matches!(attribute.key.0.split(':').next(), Some("xmlns" | "xsi")) {
                continue;
            }
            element.attributes.push((
                local_name(attribute.key.0),
                Value {
                    text: value.into_owned(),
                    ..Value::default()
                },
            ));
        }
        Ok(element)
    }

    fn malformed(&self, error: &dyn std::error::Error) -> ListError {
        let cause: String = error
            .to_string()
            .chars()
            .filter(|c| !c.is_control())
            .take(200)
            .collect();
        self.damaged(&format!("the XML is truncated or malformed: {cause}"))
    }

    fn too_large(&self, what: &str, bytes_max: usize) -> ListError {
        self.locate(ListError::TooLarge(format!(
            "{what} is larger than {} MiB",
            bytes_max >> 20
        )))
    }

    fn damaged(&self, message: &str) -> ListError {
        self.locate(ListError::Damaged(message.into()))
    }

    fn locate(&self, error: ListError) -> ListError {
        let read = self.text.bytes().take(self.reader.buffer_position() as usize);
        error.at(format_args!(
            "line {}",
            read.filter(|byte| *byte == b'\n').count() + 1
        ))
    }
}

fn local_name(name: &str) -> String {
    name.rsplit(':').next().unwrap_or(name).to_owned()
}
