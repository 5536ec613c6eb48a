//! Joins the lines of an address, because a name may continue on the next one.

use super::Name;
use screening::TextKind;
use std::collections::BTreeMap;

/// The path that the lines of one address share.
pub(crate) fn address_of(field: &str) -> &str {
    field.trim_end_matches(|it: char| it.is_ascii_digit() || it == '_')
}

/// The whole text of each address that has several lines, in an array or in numbered fields.
pub(crate) fn join_address_lines(found: &[Name]) -> Vec<Name> {
    let mut addresses: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for line in found.iter().filter(|it| it.kind == TextKind::Address) {
        addresses
            .entry(address_of(&line.field))
            .or_default()
            .push(&line.text);
    }
    let mut joined = Vec::new();
    for (field, lines) in addresses.into_iter().filter(|(_, lines)| lines.len() > 1) {
        joined.push(Name {
            field: field.to_owned(),
            text: lines.join(" "),
            kind: TextKind::Address,
        });
    }
    joined
}

/// An import states the lines of an address twice: in `address_lines`, and as the parts of a postal address. One hit must
/// not open two cases.
pub(super) fn remove_copies(found: &mut Vec<Name>) {
    let lines = found.iter().filter(|it| it.field == "address_lines");
    let lines: Vec<String> = lines.map(|it| it.text.clone()).collect();
    found.retain(|it| {
        !(it.kind == TextKind::Address && lines.contains(&it.text) && it.field.contains("_postal_address."))
    });
}
