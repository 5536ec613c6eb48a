//! Extracts links, code spans, headings and tables from Markdown for the documentation checks. It does no I/O.

use pulldown_cmark::{Event, LinkType, OffsetIter, Options, Parser, Tag, TagEnd};

/// A piece of text with its 1-based line number.
#[derive(Debug, PartialEq, Eq)]
pub struct Span {
    pub line: usize,
    pub text: String,
}

impl Span {
    fn new(markdown: &str, offset: usize, text: &str) -> Self {
        Self {
            line: line_at(markdown, offset),
            text: text.to_owned(),
        }
    }
}

fn events(markdown: &str) -> OffsetIter<'_> {
    Parser::new_ext(markdown, Options::ENABLE_TABLES).into_offset_iter()
}

fn line_at(markdown: &str, offset: usize) -> usize {
    markdown[..offset].matches('\n').count() + 1
}

/// The targets of links and images, except for email addresses in angle brackets.
pub fn links(markdown: &str) -> Vec<Span> {
    events(markdown)
        .filter_map(|(event, range)| match event {
            Event::Start(Tag::Link {
                link_type: LinkType::Email,
                ..
            }) => None,
            Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                Some(Span::new(markdown, range.start, &dest_url))
            }
            _ => None,
        })
        .collect()
}

/// The text of inline code.
pub fn code_spans(markdown: &str) -> Vec<Span> {
    events(markdown)
        .filter_map(|(event, range)| match event {
            Event::Code(code) => Some(Span::new(markdown, range.start, &code)),
            _ => None,
        })
        .collect()
}

/// The anchors generated from headings.
pub fn anchors(markdown: &str) -> Vec<String> {
    let (mut anchors, mut text) = (Vec::new(), String::new());
    for (event, _) in events(markdown) {
        match event {
            Event::Start(Tag::Heading { .. }) => text.clear(),
            Event::Text(part) | Event::Code(part) => text.push_str(&part),
            Event::End(TagEnd::Heading(_)) => anchors.push(slug(&text)),
            _ => {}
        }
    }
    anchors
}

/// The line and the cells of every table row, including headers. A cell keeps its markup.
pub fn table_rows(markdown: &str) -> Vec<(usize, Vec<String>)> {
    let (mut rows, mut cells) = (Vec::new(), Vec::new());
    for (event, range) in events(markdown) {
        match event {
            Event::Start(Tag::TableCell) => cells.push(markdown[range].trim().to_owned()),
            Event::End(TagEnd::TableHead | TagEnd::TableRow) => {
                rows.push((line_at(markdown, range.start), std::mem::take(&mut cells)));
            }
            _ => {}
        }
    }
    rows
}

fn slug(heading: &str) -> String {
    let kept = heading
        .chars()
        .filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.map(|c| if c == ' ' { '-' } else { c })
        .flat_map(char::to_lowercase)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_inside_code_are_ignored() {
        let text = "a [b](c.md) and [d](<e.md> \"t\")\n`[x](y)`\n```\n[z](z.md)\n```\n![f](g.png) <i@example.org>\n[j](k.md#l)";
        let targets: Vec<_> = links(text).into_iter().map(|f| (f.line, f.text)).collect();
        assert_eq!(
            targets,
            [
                (1, "c.md".into()),
                (1, "e.md".into()),
                (6, "g.png".into()),
                (7, "k.md#l".into())
            ]
        );
    }

    #[test]
    fn code_spans_are_found_outside_fences() {
        let text = "see `crates/a` and `b`\n~~~\n`c`\n~~~\n";
        let spans: Vec<_> = code_spans(text).into_iter().map(|f| f.text).collect();
        assert_eq!(spans, ["crates/a", "b"]);
    }

    #[test]
    fn anchors_are_derived_from_headings() {
        assert_eq!(
            anchors("# What it is: a `ledger`\ntext\n## Two words"),
            ["what-it-is-a-ledger", "two-words"]
        );
    }

    #[test]
    fn rows_of_tables_are_read_without_their_separators() {
        let rows = table_rows("| id | state |\n| --- | :-: |\n| `A1` | a \\| b |\n");
        assert_eq!(
            rows,
            [
                (1, vec!["id".into(), "state".into()]),
                (3, vec!["`A1`".into(), r"a \| b".into()])
            ]
        );
    }
}
