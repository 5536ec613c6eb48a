//! Joins the lines of an address or of free text, because a name may continue on the next one.

use super::Name;
use screening::TextKind;
use std::collections::BTreeMap;

/// The path that the lines of one address share.
pub(crate) fn address_of(field: &str) -> &str {
    field.trim_end_matches(|it: char| it.is_ascii_digit() || it == '_')
}

/// The whole text of each address or free text that has several lines, in an array or in numbered fields.
pub(crate) fn join_address_lines(found: &[Name]) -> Vec<Name> {
    let mut addresses: BTreeMap<(&str, bool), Vec<&Name>> = BTreeMap::new();
    for line in found.iter().filter(|it| it.is_line()) {
        let address = (address_of(&line.field), line.is_free_text);
        addresses.entry(address).or_default().push(line);
    }
    let mut joined = Vec::new();
    for ((field, _), lines) in addresses.into_iter().filter(|(_, lines)| lines.len() > 1) {
        let texts: Vec<&str> = lines.iter().map(|it| it.text.as_str()).collect();
        joined.push(Name {
            field: field.to_owned(),
            text: texts.join(" "),
            ..*lines[0]
        });
    }
    joined
}

/// An import states the lines of an address twice: in `address_lines`, and as the parts of a postal address. It repeats
/// each of its `references` in the remittance text. One hit must not open two cases.
pub(super) fn remove_copies(found: &mut Vec<Name>) {
    let lines = found.iter().filter(|it| it.field == "address_lines");
    let lines: Vec<String> = lines.map(|it| it.text.clone()).collect();
    found.retain(|it| {
        !(it.kind == TextKind::Address && lines.contains(&it.text) && it.field.contains("_postal_address."))
    });
    if found.iter().any(|it| it.field.starts_with("references.")) {
        let remittance = found.iter().filter(|it| it.field == "remittance");
        let lines: Vec<String> = remittance
            .flat_map(|it| it.text.lines())
            .map(str::to_owned)
            .collect();
        found.retain(|it| !(it.field.starts_with("references.") && lines.contains(&it.text)));
    }
}
