//! Seeded generators of card numbers and of text that resembles them, for the tests and the
//! `false_positives` example. They share no code with the detector.

/// SplitMix64.
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % limit as u64) as usize
    }

    pub fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    /// Replaces `#` with a digit, `@` with a capital letter and `%` with a hexadecimal digit.
    pub fn fill(&mut self, pattern: &str) -> String {
        let replace = |character| match character {
            '#' => self.pick(b"0123456789").into(),
            '@' => self.pick(b"ABCDEFGHIJKLMNOPQRSTUVWXYZ").into(),
            '%' => self.pick(b"0123456789abcdef").into(),
            other => other,
        };
        pattern.chars().map(replace).collect()
    }

    fn fill_any(&mut self, patterns: &[&str]) -> String {
        let pattern = self.pick(patterns);
        self.fill(pattern)
    }

    fn digits(&mut self, min: usize, max: usize) -> String {
        let count = min + self.below(max - min + 1);
        self.fill(&"#".repeat(count))
    }

    /// YYMMDDhhmmss, from 2020 to 2029.
    fn time(&mut self) -> String {
        let parts = [(20, 10), (1, 12), (1, 28), (0, 24), (0, 60), (0, 60)];
        parts
            .map(|(min, count)| format!("{:02}", min + self.below(count)))
            .concat()
    }

    fn iban(&mut self) -> String {
        let (country, letters, digits) = self.pick(&[
            ("AT", 0, 16),
            ("BE", 0, 12),
            ("CH", 0, 17),
            ("DE", 0, 18),
            ("ES", 0, 20),
            ("FI", 0, 14),
            ("FR", 0, 23),
            ("GB", 4, 14),
            ("IT", 1, 22),
            ("KZ", 0, 16),
            ("LT", 0, 16),
            ("NL", 4, 10),
            ("PL", 0, 24),
            ("SE", 0, 20),
        ]);
        with_check_digits(country, &self.fill(&("@".repeat(letters) + &"#".repeat(digits))))
    }

    fn creditor_reference(&mut self) -> String {
        with_check_digits("RF", &self.digits(8, 21))
    }

    pub fn card(&mut self, (_, prefixes, lengths): Scheme) -> String {
        let (prefix, length) = (self.pick(prefixes), self.pick(lengths));
        let body = self.fill(&format!("{prefix:#<0$}", length - 1));
        let weighted = body.bytes().rev().zip([2, 1].into_iter().cycle());
        let products = weighted.map(|(digit, weight)| u32::from(digit - b'0') * weight);
        let sum: u32 = products.map(|product| product / 10 + product % 10).sum();
        format!("{body}{}", (10 - sum % 10) % 10)
    }
}

pub fn with_check_digits(code: &str, body: &str) -> String {
    let value = |character: char| character.to_digit(36).unwrap().to_string();
    let decimal: String = format!("{body}{code}00").chars().map(value).collect();
    let remainder = decimal
        .bytes()
        .fold(0, |sum, digit| (10 * sum + u32::from(digit - b'0')) % 97);
    format!("{code}{:02}{body}", 98 - remainder)
}

pub fn in_fours(text: &str, gap: &str) -> String {
    let groups = text
        .as_bytes()
        .chunks(4)
        .map(|group| str::from_utf8(group).unwrap());
    groups.collect::<Vec<_>>().join(gap)
}

fn full_width(text: &str) -> String {
    text.chars()
        .map(|digit| char::from_u32(u32::from(digit) + 0xfee0).unwrap())
        .collect()
}

/// A name, prefixes and lengths.
pub type Scheme = (&'static str, &'static [&'static str], &'static [usize]);

pub const SCHEMES: &[Scheme] = &[
    ("visa", &["4"], &[13, 16, 19]),
    ("mastercard", &["51", "53", "55", "2221", "25", "2720"], &[16]),
    ("amex", &["34", "37"], &[15]),
    ("diners", &["300", "305", "36", "38"], &[14, 16]),
    ("discover", &["6011", "644", "65"], &[16, 19]),
    ("jcb", &["3528", "355", "3589"], &[16, 19]),
    ("unionpay", &["62"], &[16, 17, 18, 19]),
    ("mir", &["2200", "2204"], &[16, 19]),
    ("maestro", &["5018", "5893", "6759"], &[13, 16, 18, 19]),
    ("other", &["508", "5019", "6070", "8600", "9792"], &[16]),
];

/// The ways in which a card number is written.
pub const FORMS: &[fn(&str) -> String] = &[
    |card| card.to_owned(),
    |card| format!("Refund to card {card}, thanks."),
    |card| format!("card{card}exp1228"),
    |card| format!("{card} 12/28 123"),
    |card| format!("17,{card},12/28"),
    |card| format!("28.12.2026 {} 1228 123", in_fours(card, " ")),
    |card| format!("{} 12/28", in_fours(card, "-")),
    |card| in_fours(card, "."),
    |card| in_fours(card, " - "),
    |card| format!("карта {}", in_fours(card, "\u{a0}")),
    |card| format!("カード{}", full_width(&in_fours(card, "-"))),
    |card| format!("%B{card}^DOE/JANE^28121010000000000?"),
    |card| format!(";{card}=28121010000000000?"),
    |card| format!("{card}D28121010000000000F"),
];

/// A name and a generator of text that contains no card number.
pub type Kind = (&'static str, fn(&mut Random) -> String);

/// Text whose structure tells it from a card number.
#[rustfmt::skip]
pub const DISTINGUISHABLE: &[Kind] = &[
    ("IBAN", |random| random.iban()),
    ("IBAN in groups", |random| format!("IBAN {} 2026", in_fours(&random.iban(), " "))),
    ("RF reference", |random| random.creditor_reference()),
    ("RF reference in groups", |random| in_fours(&random.creditor_reference(), " ")),
    ("Swiss QR reference", |random| random.fill("## ##### ##### ##### ##### #####")),
    ("reference of 20 to 35 digits", |random| random.digits(20, 35)),
    ("reference of up to 12 digits", |random| random.digits(6, 12)),
    ("invoice number", |random| random.fill_any(&["INV-202#-######", "202#/##/#####", "###-#######-#######"])),
    ("UUID", |random| random.fill("%%%%%%%%-%%%%-4%%%-8%%%-%%%%%%%%%%%%")),
    ("SHA-256 hash", |random| random.fill(&"%".repeat(64))),
    ("decimal amount", |random| random.digits(1, 16) + &random.fill_any(&[".##", ",##", ".###"])),
    ("decimal fraction", |random| random.fill("#.") + &random.digits(13, 17)),
    ("Unix time in ms, µs or ns", |random| random.fill("1#########") + &random.fill_any(&["###", "######", "#########"])),
    ("YYYYMMDDhhmmss and up to 5 digits", |random| format!("20{}{}", random.time(), random.digits(0, 5))),
    ("RFC 3339 time", |random| random.fill("202#-0#-1#T1#:3#:4#.#########Z")),
    ("phone number", |random| random.fill_any(&["+49###########", "+44 #### ######", "+7 7## ### ## ##", "0049###########", "+55###########"])),
];

/// Text that is sometimes a valid card number, digit for digit.
#[rustfmt::skip]
pub const AMBIGUOUS: &[Kind] = &[
    ("random 13 digits", |random| random.digits(13, 13)),
    ("random 14 digits", |random| random.digits(14, 14)),
    ("random 15 digits", |random| random.digits(15, 15)),
    ("random 16 digits", |random| random.digits(16, 16)),
    ("random 17 or 18 digits", |random| random.digits(17, 18)),
    ("random 19 digits", |random| random.digits(19, 19)),
    ("16 digits that begin with 4", |random| random.fill("4###############")),
    ("YYMMDDhhmmss and 4 digits", |random| random.time() + &random.digits(4, 4)),
    ("20 to 32 digits in groups of four", |random| in_fours(&random.digits(20, 32), " ")),
    ("German mobile number without +", |random| random.fill("4915#########")),
    ("IBAN in groups with wrong check digits", |random| {
        let iban = random.iban();
        in_fours(&format!("{}00{}", &iban[..2], &iban[4..]), " ")
    }),
];
