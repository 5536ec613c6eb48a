//! Recognizes the keys that hold a BIC, an account number, an address line or a place. All keys are folded.

use screening::TextKind;

#[rustfmt::skip]
const IDENTIFIER_ENDINGS: &[&str] = &[
    "account", "acct", "agent", "agt", "bank", "bban", "bic", "bicfi", "bicorbei", "iban", "proxy", "swift", "wallet",
];
/// What may follow such a key, as in `swift_code`, or stand below it, as in `account.number`.
#[rustfmt::skip]
const IDENTIFIER_PARTS: &[&str] = &[
    "code", "id", "identification", "identifier", "no", "nr", "num", "number", "other", "othr", "value",
];
#[rustfmt::skip]
const BANK_ROLES: &[&str] = &[
    "brnchid", "cdtragt", "creditoragent", "dbtragt", "debtoragent", "fininstnid", "intermediaryagent", "intrmyagt", "otheragent",
];
const ADDRESS_ENDINGS: &[&str] = &["addr", "addres", "addresse", "adr", "careof", "street"];
/// The endings of the keys that look like those of a party, but name a place.
const PLACE_NAMES: &[&str] = &[
    "cityname",
    "countryname",
    "streetname",
    "strtnm",
    "townname",
    "twnnm",
];
/// The parts of an address that name no party.
#[rustfmt::skip]
const REGIONS: &[&str] = &[
    "city", "country", "ctry", "postalcode", "postcode", "province", "region", "state", "town", "zip",
];
/// Without a final `s`.
const RESIDENCES: &[&str] = &["ctryofre", "domicile", "residence", "residencie", "residency"];

fn ends_in(key: &str, endings: &[&str]) -> bool {
    endings.iter().any(|ending| key.ends_with(ending))
}

/// Whether a key or path leads to a country of residence, as `tax_residence` and `domicile_code` do.
pub(super) fn is_residence(path: &str) -> bool {
    let stem = path.trim_end_matches(|it: char| it.is_ascii_digit() || it == 's');
    ends_in(stem.strip_suffix("code").unwrap_or(stem), RESIDENCES)
}

pub(super) fn is_postcode(path: &str) -> bool {
    ends_in(path, &["postalcode", "postcode"])
}

pub(super) fn names_place(key: &str) -> bool {
    ends_in(key, PLACE_NAMES)
}

/// Whether the key is that of a bank which a payment may identify by a code or by its name.
pub(super) fn is_agent(key: &str) -> bool {
    let stem = key.trim_end_matches(|it: char| it.is_ascii_digit());
    ends_in(stem, &["agent", "agents", "agt"]) && !stem.ends_with("useragent")
}

/// Whether a folded path leads to the name of a bank in the chain. A plain `agent` may be a person.
pub(super) fn is_bank(path: &str) -> bool {
    let letters = path.replace(|it: char| !it.is_alphabetic(), "");
    let owner = ["name", "names", "nm"]
        .iter()
        .find_map(|it| letters.strip_suffix(it));
    let owner = owner.unwrap_or(&letters);
    owner.ends_with("bank") || ends_in(owner.trim_end_matches('s'), BANK_ROLES)
}

/// Whether the text under an agent's key is no BIC, member id or account number. "QUELBANK" has the shape of a BIC too.
pub(super) fn may_name_bank(text: &str) -> bool {
    let is_code = text
        .bytes()
        .all(|it| it.is_ascii_uppercase() || it.is_ascii_digit())
        && (matches!(text.len(), 8 | 11) || text.contains(char::is_numeric));
    !is_code || text.ends_with("BANK")
}

/// What the text under `key` is, unless it is a name. `parent` is the result for the enclosing key.
pub(super) fn of(key: &str, parent: Option<TextKind>) -> Option<TextKind> {
    // The stem lacks a final number and a final `s`, even that of `address`.
    let stem = key.trim_end_matches(|it: char| it.is_ascii_digit());
    let stem = stem
        .strip_suffix("lines")
        .or(stem.strip_suffix("line"))
        .unwrap_or(stem);
    let stem = stem.strip_suffix('s').unwrap_or(stem);
    let owner = IDENTIFIER_PARTS
        .iter()
        .find_map(|part| stem.strip_suffix(part))
        .unwrap_or(stem);
    if ends_in(owner, IDENTIFIER_ENDINGS) || owner.is_empty() && parent == Some(TextKind::Identifier) {
        return Some(TextKind::Identifier);
    }
    let is_address = ends_in(stem, ADDRESS_ENDINGS) && key != "ipaddress" && !key.ends_with("emailaddress")
        || names_place(stem)
        || parent == Some(TextKind::Address) && !REGIONS.contains(&stem);
    let is_place = ends_in(owner, REGIONS)
        || is_postcode(stem)
        || stem.contains("countryof")
        || is_residence(key)
        || parent == Some(TextKind::Place);
    is_address
        .then_some(TextKind::Address)
        .or(is_place.then_some(TextKind::Place))
}
