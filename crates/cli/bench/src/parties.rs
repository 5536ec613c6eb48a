//! Invented people and companies for named payments, and an invented sanctions list. Each is a function of its number.
//!
//! Customers and listed parties share given names, endings and trades, so that screening has candidates to compare.

/// The number of names on the list.
pub const LIST_ENTRIES: u64 = 20_000;

#[rustfmt::skip]
pub const GIVEN_NAMES: &[&str] = &[
    "Ahmed", "Aigerim", "Alexander", "Ali", "Amina", "Ana", "Andrei", "Arman", "Carlos", "Chloé", "Daniel", "David",
    "Dmitri", "Elena", "Emma", "Fatima", "François", "Giulia", "Hans", "Hassan", "Ibrahim", "Ingrid", "Ivan", "James",
    "José", "Jürgen", "Katarzyna", "Kenji", "Laura", "Leila", "Lucas", "Maria", "Mehmet", "Mohammed", "Natalia", "Nurlan",
    "Olga", "Omar", "Peter", "Priya", "Rahul", "Sara", "Sergei", "Sofia", "Thomas", "Viktor", "Wei", "Yusuf",
];
#[rustfmt::skip]
pub const SYLLABLES: &[&str] = &[
    "bal", "ber", "bro", "cam", "chen", "dal", "dor", "du", "fer", "fi", "gar", "gol", "ham", "hol", "jan", "kar",
    "ko", "kur", "lam", "le", "lin", "mar", "mi", "mun", "na", "nor", "pa", "pet", "ra", "rin", "ros", "sa",
    "sher", "sul", "tan", "to", "tur", "val", "ve", "wil", "yal", "zan",
];
pub const ENDINGS: &[&str] = &[
    "ov", "ova", "son", "ez", "ini", "ski", "mann", "bek", "ton", "escu", "li", "ard",
];
pub const TRADES: &[&str] = &[
    "Trading",
    "Logistics",
    "Foods",
    "Engineering",
    "Shipping",
    "Energy",
    "Textiles",
];
pub const LEGAL_FORMS: &[&str] = &["Ltd", "LLC", "GmbH", "S.A.", "B.V.", "JSC"];
pub const BANK_CODES: &[&str] = &["TULP", "MOLN", "DYKE", "KAAS", "VELD"];

/// The SplitMix64 generator, which costs nothing to seed.
pub struct Choices(pub u64);

impl Choices {
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ (mixed >> 31)) % bound
    }

    pub fn pick(&mut self, words: &[&'static str]) -> &'static str {
        words[self.below(words.len() as u64) as usize]
    }
}

/// The name of a person or, one time in five, of a company.
pub fn name(party: u64) -> String {
    let mut choices = Choices(party);
    // Listed surnames begin differently, which keeps namesakes rare.
    let (ordinary, listed) = SYLLABLES.split_at(SYLLABLES.len() / 2);
    let own = if party > u64::MAX - LIST_ENTRIES {
        listed
    } else {
        ordinary
    };
    let mut surname = [own, own, SYLLABLES, ENDINGS]
        .map(|words| choices.pick(words))
        .concat();
    surname[..1].make_ascii_uppercase();
    let given = choices.pick(GIVEN_NAMES);
    match choices.below(10) {
        0..2 => format!("{surname} {} {}", choices.pick(TRADES), choices.pick(LEGAL_FORMS)),
        2..4 => format!("{given} {} {surname}", choices.pick(GIVEN_NAMES)),
        4 => format!("{surname} {given}").to_uppercase(),
        _ => format!("{given} {surname}"),
    }
}

/// The metadata of a payment. `outside` is the role and the number of the party that is at another bank.
pub fn metadata(debtor: u64, creditor: u64, outside: Option<(&str, u64)>, invoice: u64) -> String {
    let account = outside.map_or_else(String::new, |(role, party)| {
        let mut choices = Choices(!party);
        let bank = choices.pick(BANK_CODES);
        let iban = dutch_iban(bank, choices.below(10_000_000_000));
        format!(r#""{role}_account":"{iban}","{role}_agent":"{bank}NL2A","#)
    });
    let (debtor, creditor) = (name(debtor), name(creditor));
    format!(
        r#"{{"debtor_name":"{debtor}","creditor_name":"{creditor}",{account}"remittance":"Invoice {invoice}"}}"#
    )
}

/// The last `N` decimal digits.
pub fn digits<const N: usize>(mut number: u64) -> String {
    let mut text = [b'0'; N];
    for digit in text.iter_mut().rev() {
        *digit += (number % 10) as u8;
        number /= 10;
    }
    String::from_utf8(text.into()).expect("digits are ASCII")
}

pub fn dutch_iban(bank: &str, number: u64) -> String {
    let letters = bank
        .bytes()
        .fold(0, |digits, letter| digits * 100 + u64::from(letter - b'A') + 10);
    // 232100 stands for "NL00".
    let remainder = ((letters * 10_000_000_000 + number) % 97 * 1_000_000 + 232_100) % 97;
    ["NL", &digits::<2>(98 - remainder), bank, &digits::<10>(number)].concat()
}

/// The sanctions list, as CSV.
pub fn sanctions_list() -> String {
    let lines: String = (0..LIST_ENTRIES)
        .map(|entry| name(u64::MAX - entry) + "\n")
        .collect();
    format!("name\n{lines}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_vary_and_account_numbers_are_valid() {
        let names: std::collections::BTreeSet<String> = (0..1_000).map(name).collect();
        assert!(names.len() > 990);
        assert_eq!(dutch_iban("ABNA", 417_164_300), "NL91ABNA0417164300");
    }
}
