//! A streaming XML writer. It escapes text, indents, closes elements in order and omits empty elements.
//!
//! This module must not depend on any particular message.

use std::borrow::Cow;
use std::io::{self, Write};

/// Writes an opened element only once it has content. Empty elements are omitted, because the ISO 20022
/// schemas do not allow them.
pub(crate) struct XmlWriter<W: Write> {
    out: W,
    open_elements: Vec<&'static str>,
    /// How many of the open elements have already been written.
    written_depth: usize,
}

impl<W: Write> XmlWriter<W> {
    /// Writes the declaration and the root element with its namespace.
    pub(crate) fn new_document(mut out: W, namespace: &str) -> io::Result<Self> {
        writeln!(out, "<?xml version=\"1.0\" encoding=\"UTF-8\"?>")?;
        writeln!(out, "<Document xmlns=\"{namespace}\">")?;
        Ok(Self {
            out,
            open_elements: vec!["Document"],
            written_depth: 1,
        })
    }

    /// Creates a writer for a fragment nested in `elements`, which are written elsewhere.
    pub(crate) fn new_fragment(out: W, elements: &[&'static str]) -> Self {
        Self {
            out,
            open_elements: elements.to_vec(),
            written_depth: elements.len(),
        }
    }

    /// Copies an already serialized fragment to the current position.
    pub(crate) fn copy_fragment(&mut self, fragment: &mut dyn io::Read) -> io::Result<u64> {
        io::copy(fragment, &mut self.out)
    }

    /// The underlying output.
    pub(crate) fn output(&mut self) -> &mut W {
        &mut self.out
    }

    /// Opens an element that contains everything up to the matching `close`.
    pub(crate) fn open(&mut self, name: &'static str) {
        self.open_elements.push(name);
    }

    pub(crate) fn close(&mut self) -> io::Result<()> {
        let name = self
            .open_elements
            .pop()
            .ok_or_else(|| io::Error::other("no element is open"))?;
        if self.written_depth <= self.open_elements.len() {
            return Ok(());
        }
        self.written_depth = self.open_elements.len();
        self.indent(self.written_depth)?;
        writeln!(self.out, "</{name}>")
    }

    /// Writes a text-only element, for codes, numbers and other values that are already valid.
    pub(crate) fn write_leaf(&mut self, name: &str, text: &str) -> io::Result<()> {
        self.write_pending_start_tags()?;
        write!(self.out, "<{name}>")?;
        self.write_escaped(text)?;
        writeln!(self.out, "</{name}>")
    }

    /// Like [`Self::write_leaf`], but omits the element if the text is missing or blank.
    pub(crate) fn write_optional(&mut self, name: &str, text: Option<&str>) -> io::Result<()> {
        match text.filter(|text| !text.trim().is_empty()) {
            Some(text) => self.write_leaf(name, text),
            None => Ok(()),
        }
    }

    /// Writes free text, truncated to `max_chars` characters. The element is omitted if no text remains.
    pub(crate) fn write_text(&mut self, name: &str, text: &str, max_chars: usize) -> io::Result<()> {
        self.write_optional(name, Some(truncate_chars(&strip_forbidden(text), max_chars)))
    }

    /// Writes an amount with its currency.
    pub(crate) fn write_amount(&mut self, name: &str, currency: &str, text: &str) -> io::Result<()> {
        self.write_pending_start_tags()?;
        write!(self.out, "<{name} Ccy=\"")?;
        self.write_escaped(currency)?;
        writeln!(self.out, "\">{text}</{name}>")
    }

    /// Writes nested elements, with the text in the innermost one.
    pub(crate) fn write_nested(&mut self, names: &[&'static str], text: &str) -> io::Result<()> {
        let Some((last, outer)) = names.split_last() else {
            return Ok(());
        };
        self.open_elements.extend(outer);
        self.write_leaf(last, text)?;
        for _ in outer {
            self.close()?;
        }
        Ok(())
    }

    /// Closes all open elements and returns the output.
    pub(crate) fn finish(mut self) -> io::Result<W> {
        while !self.open_elements.is_empty() {
            self.close()?;
        }
        self.out.flush()?;
        Ok(self.out)
    }

    /// Writes the deferred start tags, then the indentation of the next element.
    fn write_pending_start_tags(&mut self) -> io::Result<()> {
        while let Some(name) = self.open_elements.get(self.written_depth).copied() {
            self.indent(self.written_depth)?;
            writeln!(self.out, "<{name}>")?;
            self.written_depth += 1;
        }
        self.indent(self.written_depth)
    }

    fn indent(&mut self, depth: usize) -> io::Result<()> {
        for _ in 0..depth {
            self.out.write_all(b"  ")?;
        }
        Ok(())
    }

    fn write_escaped(&mut self, text: &str) -> io::Result<()> {
        let mut from = 0;
        for (at, c) in text.char_indices() {
            let replacement = match c {
                '<' => "&lt;",
                '>' => "&gt;",
                '&' => "&amp;",
                '"' => "&quot;",
                c if is_forbidden(c) => "",
                _ => continue,
            };
            self.out.write_all(&text.as_bytes()[from..at])?;
            self.out.write_all(replacement.as_bytes())?;
            from = at + c.len_utf8();
        }
        self.out.write_all(&text.as_bytes()[from..])
    }
}

/// Characters that XML cannot represent even when escaped, and the carriage return, which parsers convert to
/// a line feed.
fn is_forbidden(c: char) -> bool {
    (c < ' ' && !matches!(c, '\t' | '\n')) || matches!(c, '\u{fffe}' | '\u{ffff}')
}

/// The text without the characters that XML forbids.
pub(crate) fn strip_forbidden(text: &str) -> Cow<'_, str> {
    if text.contains(is_forbidden) {
        Cow::Owned(text.replace(is_forbidden, ""))
    } else {
        Cow::Borrowed(text)
    }
}

/// Truncates to `max_chars` characters, because the ISO 20022 types have length limits.
pub(crate) fn truncate_chars(text: &str, max_chars: usize) -> &str {
    text.char_indices()
        .nth(max_chars)
        .map_or(text, |(at, _)| &text[..at])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(write: impl FnOnce(&mut XmlWriter<Vec<u8>>) -> io::Result<()>) -> String {
        let mut xml = XmlWriter::new_document(Vec::new(), "urn:x").expect("writing to memory succeeds");
        write(&mut xml).expect("writing to memory succeeds");
        let text = String::from_utf8(xml.finish().expect("writing to memory succeeds"))
            .expect("the output is UTF-8");
        let head = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Document xmlns=\"urn:x\">\n";
        let inner = text
            .strip_prefix(head)
            .expect("the output starts with the root element");
        inner
            .strip_suffix("</Document>\n")
            .expect("the output closes the root element")
            .to_owned()
    }

    #[test]
    fn text_is_escaped_and_elements_close_in_order() {
        let text = render(|xml| {
            xml.open("A");
            xml.write_leaf("B", "a<b>&\"c\u{1}")?;
            xml.write_optional("C", Some(" "))?;
            xml.write_amount("D", "EUR", "1.00")?;
            xml.write_nested(&["E", "F"], "x")
        });
        let expected = "  <A>\n    <B>a&lt;b&gt;&amp;&quot;c</B>\n    <D Ccy=\"EUR\">1.00</D>\n    <E>\n      \
                        <F>x</F>\n    </E>\n  </A>\n";
        assert_eq!(text, expected);
    }

    #[test]
    fn empty_elements_are_omitted() {
        let text = render(|xml| {
            xml.open("A");
            xml.open("B");
            xml.write_text("C", "\u{1}\u{2} \n", 5)?;
            xml.close()?;
            xml.close()?;
            xml.open("D");
            xml.open("E");
            xml.close()?;
            xml.write_text("F", "\u{1}abcdef", 5)
        });
        assert_eq!(text, "  <D>\n    <F>abcde</F>\n  </D>\n");
    }

    #[test]
    fn clipping_counts_characters_not_bytes() {
        assert_eq!(truncate_chars("äöü", 2), "äö");
        assert_eq!(truncate_chars("ab", 2), "ab");
    }
}
