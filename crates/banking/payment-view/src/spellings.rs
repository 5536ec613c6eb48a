//! The one table of the metadata keys that state a party.
//!
//! It is applied when text is read, so stored metadata stays as it was sent. Screening must read every key in it, or a payment
//! could show a party that nobody has screened.

use crate::party::{lines, text};
use payment_model::details::{Field, Part, Role};
use payment_model::identifiers::Label;
use serde_json::{Map, Value};
use std::borrow::Cow;

/// The words for the debtor and for the creditor. Earlier ones win. `counterparty` and `merchant` can mean either party.
const ROLE_WORDS: [[&str; 2]; 5] = [
    ["debtor", "creditor"],
    ["payer", "payee"],
    ["originator", "beneficiary"],
    ["sender", "recipient"],
    ["remitter", "receiver"],
];

/// What follows such a word, in the same key or in a member of it, without case, `_`, `-` and spaces. A dot leads to a
/// member. Earlier rows win.
#[rustfmt::skip]
const SPELLINGS: &[(&str, Part)] = {
    use Part::*;
    &[
        ("name", Name), ("account", AccountNumber), ("agent", Bank),
        ("fullname", Name), ("", Name),
        ("accountother.id", AccountNumber), (PROXY, AccountNumber), ("accountnumber", AccountNumber), ("iban", AccountNumber),
        ("accountno", AccountNumber), ("account.iban", AccountNumber), ("account.number", AccountNumber),
        ("bic", Bank), ("swift", Bank), ("swiftcode", Bank), ("agentbic", Bank), ("agent.bic", Bank), ("bankbic", Bank),
        ("bank.bic", Bank), ("bankcode", Bank), ("bank", Bank),
        ("agentname", BankName), ("agent.name", BankName), ("bankname", BankName), ("bank.name", BankName),
        ("agentaddress", BankAddress), ("bankaddress", BankAddress), ("agentpostaladdress.lines", BankAddress),
        ("address", Address), ("addresslines", Address), ("postaladdress.lines", Address), ("address.lines", Address),
        ("street", Address), ("postaladdress.street", Address), ("address.street", Address),
        ("postcode", PostCode), ("postalcode", PostCode), ("postaladdress.postcode", PostCode),
        ("address.postcode", PostCode), ("address.postalcode", PostCode),
        ("town", Town), ("postaladdress.town", Town), ("address.town", Town), ("city", Town), ("address.city", Town),
        ("country", Country), ("postaladdress.country", Country), ("address.country", Country),
        ("countryofresidence", CountryOfResidence),
    ]
};

/// A telephone number or another alias of an account, which is never an IBAN.
const PROXY: &str = "proxy.id";
/// The most keys in the path of a spelling.
const DEPTH_MAX: usize = 3;
const ULTIMATE: &str = "ultimate_";

/// A key that begins with one of the [`ROLE_WORDS`].
struct RoleKey<'a> {
    word: usize,
    role: Role,
    rest: &'a str,
}

impl<'a> RoleKey<'a> {
    fn of(key: &'a str) -> Option<Self> {
        let initial = key.bytes().next()?.to_ascii_lowercase();
        for (word, pair) in ROLE_WORDS.iter().enumerate() {
            for role in Role::ALL {
                let expected = pair[role as usize];
                if expected.as_bytes()[0] == initial
                    && let Some((start, rest)) = key.split_at_checked(expected.len())
                    && start.eq_ignore_ascii_case(expected)
                {
                    return Some(Self { word, role, rest });
                }
            }
        }
        None
    }

    /// The rest, which a dot may set off, as in `payee.name`.
    fn folded_rest(&self) -> Option<Folded> {
        let member = self.rest.strip_prefix('.');
        let member = member.filter(|it| it.starts_with(char::is_alphabetic));
        let mut folded = Folded::default();
        folded.push_key(member.unwrap_or(self.rest))?;
        Some(folded)
    }
}

/// A path in the form of the table. Its methods return `None` if no row could have it.
#[derive(Default)]
struct Folded {
    bytes: [u8; 32],
    length: usize,
}

impl Folded {
    fn push(&mut self, byte: u8) -> Option<()> {
        *self.bytes.get_mut(self.length)? = byte;
        self.length += 1;
        Some(())
    }

    fn push_key(&mut self, key: &str) -> Option<()> {
        for byte in key.bytes() {
            match byte {
                b'_' | b'-' | b' ' => {}
                _ if byte.is_ascii_alphabetic() => self.push(byte.to_ascii_lowercase())?,
                _ => return None,
            }
        }
        Some(())
    }

    fn push_member(&mut self, key: &str) -> Option<()> {
        if self.length > 0 {
            self.push(b'.')?;
        }
        let start = self.length;
        self.push_key(key)?;
        (self.length > start).then_some(())
    }

    fn is(&self, spelling: &str) -> bool {
        spelling.as_bytes() == &self.bytes[..self.length]
    }
}

/// A path that the table knows. Among those for one part of a party, the least wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Spelling {
    word: u8,
    /// False for the style of the canonical keys: lower case, with `_` after the role.
    is_variant: bool,
    row: u8,
    pub role: Role,
}

impl Spelling {
    /// `path` has a top-level key, and the keys of the members below it.
    pub fn of(path: &[&str]) -> Option<Self> {
        let (key, members) = path.split_first()?;
        let start = RoleKey::of(key)?;
        let mut folded = start.folded_rest()?;
        for member in members {
            folded.push_member(member)?;
        }
        Some(Self {
            word: start.word as u8,
            is_variant: !start.rest.starts_with('_') || key.bytes().any(|it| it.is_ascii_uppercase()),
            row: SPELLINGS.iter().position(|(it, _)| folded.is(it))? as u8,
            role: start.role,
        })
    }

    fn pattern(self) -> &'static str {
        SPELLINGS[usize::from(self.row)].0
    }

    pub fn part(self) -> Part {
        SPELLINGS[usize::from(self.row)].1
    }

    /// What the key says about an account number or a bank code. `None` if it holds neither.
    pub fn label(self) -> Option<Label> {
        if !matches!(self.part(), Part::AccountNumber | Part::Bank) {
            return None;
        }
        match self.pattern() {
            PROXY => None,
            "accountother.id" | "bank" => Some(Label::Other),
            it if it.ends_with("iban") || it.ends_with("bic") || it.starts_with("swift") => {
                Some(Label::Standard)
            }
            _ => Some(Label::Neutral),
        }
    }

    /// The text of a value under this spelling.
    pub fn text_of(self, value: &Value) -> Option<String> {
        match self.part() {
            Part::Address | Part::BankAddress => lines(value),
            // A number under a key such as `payee` is an id.
            _ if self.pattern().is_empty() && !value.is_string() => None,
            _ => text(value),
        }
    }
}

/// A text that metadata states for a party. Among those for one part, the least wins, whatever the order of the members.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PartyText<'a> {
    pub spelling: Spelling,
    pub text: Cow<'a, str>,
    /// Its keys, followed by empty ones.
    pub path: [&'a str; DEPTH_MAX],
}

/// Every text of the metadata that the table knows.
pub(crate) fn party_texts(members: &Map<String, Value>) -> Vec<PartyText<'_>> {
    let mut found = Vec::new();
    collect(members, [""; DEPTH_MAX], 0, &mut found);
    found
}

fn collect<'a>(
    members: &'a Map<String, Value>,
    mut path: [&'a str; DEPTH_MAX],
    depth: usize,
    found: &mut Vec<PartyText<'a>>,
) {
    for (key, value) in members {
        path[depth] = key.as_str();
        if let Value::Object(inner) = value {
            if depth + 1 < DEPTH_MAX && begins_with_role(path[0]) {
                collect(inner, path, depth + 1, found);
            }
        } else if let Some(spelling) = Spelling::of(&path[..=depth])
            && let Some(stated) = spelling.text_of(value)
        {
            // A payment file's structured address has a street, a number and lines, which form one text.
            let text = Cow::Owned(match key.as_str() {
                "street" => street_in(members).unwrap_or(stated),
                "lines" => match street_in(members) {
                    Some(street) => format!("{street}\n{stated}"),
                    None => stated,
                },
                _ => stated,
            });
            found.push(PartyText { spelling, text, path });
        }
    }
}

fn street_in(address: &Map<String, Value>) -> Option<String> {
    let street = text(address.get("street")?)?;
    Some(match address.get("house").and_then(text) {
        Some(house) => format!("{street} {house}"),
        None => street,
    })
}

pub(crate) fn begins_with_role(text: &str) -> bool {
    RoleKey::of(text).is_some()
}

/// The party that a top-level key describes: every key that begins like the canonical ones, and those of the table.
pub(crate) fn role_of_key(key: &str) -> Option<Role> {
    let first_word = key.strip_prefix(ULTIMATE).unwrap_or(key).split('_').next()?;
    let canonical = Role::ALL.into_iter().find(|role| role.name() == first_word);
    canonical.or_else(|| {
        let start = RoleKey::of(key)?;
        let folded = start.folded_rest()?;
        let mut outer_keys = SPELLINGS.iter().filter_map(|(it, _)| it.split('.').next());
        outer_keys.any(|it| folded.is(it)).then_some(start.role)
    })
}

/// The key that says the same about the other party. `None` if it describes no party.
pub(crate) fn key_of_opposite(key: &str) -> Option<String> {
    let role = role_of_key(key)?;
    let prefix = if key.starts_with(ULTIMATE) { ULTIMATE } else { "" };
    let RoleKey { word, rest, .. } = RoleKey::of(&key[prefix.len()..])?;
    Some([prefix, ROLE_WORDS[word][role.opposite() as usize], rest].concat())
}

/// The field that a dotted path in metadata states, such as `payee.iban`.
#[must_use]
pub fn spelled_field(path: &str) -> Option<Field> {
    let spelling = Spelling::of(&Vec::from_iter(path.split('.')))?;
    Some(Field::Party(spelling.role, spelling.part()))
}

/// Every row of the table with every word, as dotted paths: once in one key, and once in a member. Readers test themselves
/// against these.
#[must_use]
pub fn spellings() -> Vec<(Field, String)> {
    let mut paths = Vec::new();
    for role in Role::ALL {
        for word in ROLE_WORDS.map(|pair| pair[role as usize]) {
            for &(pattern, part) in SPELLINGS {
                let separators: &[&str] = if pattern.is_empty() { &[""] } else { &["_", "."] };
                let path =
                    |separator: &&str| (Field::Party(role, part), format!("{word}{separator}{pattern}"));
                paths.extend(separators.iter().map(path));
            }
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Fields;
    use serde_json::json;

    #[test]
    fn every_canonical_key_and_every_name_of_a_response_is_a_spelling() {
        for field in Field::all().filter(|it| matches!(it, Field::Party(..))) {
            assert_eq!(spelled_field(&field.key()), Some(field));
            assert_eq!(spelled_field(&field.to_string()), Some(field));
        }
    }

    #[test]
    fn the_creditor_is_read_only_from_keys_that_mean_it() {
        let (name, nobody) = (json!({ "name": "A" }), Value::Null);
        for (json, expected) in [
            (r#"{"creditorName":"A"}"#, &name),
            (r#"{"Beneficiary":"A"}"#, &name),
            (r#"{"payee.name":"A"}"#, &name),
            (
                r#"{"payee":"B","creditor":{"name":"C"},"creditor_name":"A"}"#,
                &name,
            ),
            (r#"{"payee":"A","creditor_name":" "}"#, &name),
            (
                r#"{"payee":17,"payee_id":"A","payees":["A"],"payer":"A"}"#,
                &nobody,
            ),
            (
                r#"{"counterparty_name":"A","merchant_name":"A","to":"A"}"#,
                &nobody,
            ),
            (r#"{"payee":{"_":"A","n":{"ame":"A"}},"payee.":"A"}"#, &nobody),
            (r#"{"order":{"payee":"A"},"ultimate_creditor_name":"A"}"#, &nobody),
            (
                r#"{"creditor_postal_address":{"street":"Quay","house":"7","post_code":"20457"}}"#,
                &json!({ "address": "Quay 7", "post_code": "20457" }),
            ),
            (
                r#"{"payee":{"address":{"street":"Quay","lines":["A","B"],"city":"C"}}}"#,
                &json!({ "address": "Quay\nA\nB", "town": "C" }),
            ),
        ] {
            let creditor = Fields::parse(json.as_bytes()).details().creditor;
            assert_eq!(&json!(creditor), expected, "{json}");
        }
    }
}
