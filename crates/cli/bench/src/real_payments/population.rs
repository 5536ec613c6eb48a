//! The customers, counterparties and listed parties of `real-payments`. Each is a function of its number.

use crate::parties::{
    BANK_CODES, Choices, ENDINGS, GIVEN_NAMES, LEGAL_FORMS, SYLLABLES, TRADES, digits, dutch_iban,
};
use anyhow::{Result, ensure};
use smol_str::SmolStr;
use wire::v1 as proto;

/// The customers' accounts follow it.
pub const CLEARING_ACCOUNT: u64 = 1;
const FIRST_CUSTOMER: u64 = CLEARING_ACCOUNT + 1;
const BUSINESSES: u64 = 10_000;
const COMMON_SURNAMES: u64 = 20_000;
// The first number of each kind of party. Customers have the numbers of their accounts.
const FIRST_BUSINESS: u64 = 1 << 40;
const FIRST_REGULAR: u64 = 1 << 41;
const FIRST_LISTED: u64 = 1 << 42;
const FIRST_NEW_PARTY: u64 = 1 << 62;

/// How a payment states its parties and texts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Text {
    /// Every release reads this form.
    Metadata,
    Details,
    None,
}

#[derive(Clone)]
pub struct Population {
    pub customers: u64,
    /// Whether no name ever repeats.
    has_only_new_names: bool,
    text: Text,
    given_names: Vec<SmolStr>,
    surnames: Vec<SmolStr>,
    /// The high half of each shard's first id. The customers take turns among them.
    shard_bases: Vec<u64>,
    /// The shard whose customers' payments are generated.
    home: u64,
    /// Whether a quarter of the payments go to a random customer of any shard.
    has_internal_payments: bool,
}

/// The generated texts need no escaping.
fn as_metadata(details: &proto::PaymentDetails) -> String {
    let mut json = String::with_capacity(320) + "{";
    let mut add = |role: &str, key: &str, value: &str| {
        if !value.is_empty() {
            json.extend(["\"", role, key, "\":\"", value, "\","]);
        }
    };
    for (role, party) in [("debtor", &details.debtor), ("creditor", &details.creditor)] {
        let party = party.as_ref().expect("a payment has both parties");
        add(role, "_name", &party.name);
        add(role, "_account", &party.account_number);
        add(role, "_agent", &party.bank);
    }
    add("", "end_to_end_id", &details.end_to_end_id);
    add("", "remittance", &details.remittance);
    json.pop();
    wire::reference::join(&details.reference, &(json + "}")).unwrap_or_default()
}

fn invented_surname(choices: &mut Choices, syllables: usize) -> String {
    let mut surname = String::with_capacity(24);
    surname.extend((0..syllables).map(|_| choices.pick(SYLLABLES)));
    surname[..1].make_ascii_uppercase();
    surname + choices.pick(ENDINGS)
}

/// A party's IBAN, and the code of its bank.
fn account_of(party: u64) -> (String, &'static str) {
    let mut choices = Choices(!party);
    let bank = choices.pick(BANK_CODES);
    (dutch_iban(bank, choices.below(10_000_000_000)), bank)
}

/// A sanctions list with this many names, as CSV. Every second entry has an alias.
pub fn sanctions_list(names: u64) -> String {
    let (mut csv, mut left) = ("name,aliases\n".to_owned(), names);
    while left > 0 {
        let mut choices = Choices(FIRST_LISTED + left);
        let surname = invented_surname(&mut choices, 3);
        let [given, middle] = [(); 2].map(|()| choices.pick(GIVEN_NAMES));
        csv += &match choices.below(3) {
            0 => format!(
                "{surname} {} {},",
                choices.pick(TRADES),
                choices.pick(LEGAL_FORMS)
            ),
            _ => format!("{given} {middle} {surname},"),
        };
        if left.is_multiple_of(3) {
            csv += &format!("{middle} {}", invented_surname(&mut choices, 3));
            left -= 1;
        }
        csv.push('\n');
        left -= 1;
    }
    csv
}

impl Population {
    /// `names` has a full name at the start of each line, up to a comma. Without it, the words are invented.
    pub fn new(customers: u64, has_only_new_names: bool, names: Option<&str>) -> Result<Self> {
        let first_and_last = |line: &str| {
            let mut words = line
                .split(',')
                .next()?
                .split_whitespace()
                .filter(|it| it.chars().all(char::is_alphabetic));
            Some((SmolStr::new(words.next()?), SmolStr::new(words.next_back()?)))
        };
        let (given_names, surnames): (Vec<SmolStr>, Vec<SmolStr>) = match names {
            Some(names) => names.lines().filter_map(first_and_last).unzip(),
            None => (0..COMMON_SURNAMES)
                .map(Choices)
                .map(|mut it| {
                    (
                        SmolStr::new(it.pick(GIVEN_NAMES)),
                        SmolStr::new(invented_surname(&mut it, 2)),
                    )
                })
                .unzip(),
        };
        ensure!(
            !surnames.is_empty(),
            "--names: no line begins with a name of two or more words"
        );
        Ok(Self {
            customers,
            has_only_new_names,
            text: Text::Metadata,
            given_names,
            surnames,
            shard_bases: vec![0],
            home: 0,
            has_internal_payments: false,
        })
    }

    /// The payments of one shard's customers, a quarter of them to random customers. Each shard has a clearing account.
    pub fn on_shard(&self, shard_bases: &[u64], home: usize) -> Self {
        Self {
            shard_bases: shard_bases.to_vec(),
            home: home as u64,
            has_internal_payments: true,
            ..self.clone()
        }
    }

    fn base_of(&self, customer: u64) -> u64 {
        self.shard_bases[(customer - FIRST_CUSTOMER) as usize % self.shard_bases.len()]
    }

    /// Moves the high half of an id to the home shard.
    pub fn place_id(&self, id_high: u64) -> u64 {
        match self.shard_bases[self.home as usize] {
            0 => id_high,
            base => base | id_high & 0xFF_FFFF,
        }
    }

    /// The clearing accounts, and one account for each customer, who is its owner.
    pub fn accounts(&self) -> impl Iterator<Item = proto::Account> {
        let account = |id_high: u64, id: u64| {
            wire::convert::account_to_wire(&ledger::Account {
                id: ledger::AccountId(u128::from(id_high) << 64 | u128::from(id)),
                user_data_128: (id - CLEARING_ACCOUNT).into(),
                ..crate::traffic::ledger_account(id)
            })
        };
        let clearing = self
            .shard_bases
            .iter()
            .map(move |base| account(*base, CLEARING_ACCOUNT));
        let customers = FIRST_CUSTOMER..FIRST_CUSTOMER + self.customers;
        clearing.chain(customers.map(move |id| account(self.base_of(id), id)))
    }

    pub fn clearing_accounts(&self) -> impl Iterator<Item = u128> {
        let bases = self.shard_bases.iter();
        bases.map(|base| u128::from(*base) << 64 | u128::from(CLEARING_ACCOUNT))
    }

    /// The same payments in another form.
    pub fn with_text(&self, text: Text) -> Self {
        Self { text, ..self.clone() }
    }

    pub fn name(&self, party: u64) -> String {
        let mut choices = Choices(party);
        let [given, middle, common] = [&self.given_names, &self.given_names, &self.surnames]
            .map(|words| &words[choices.below(words.len() as u64) as usize]);
        // A small vocabulary would flatter any cache of words.
        let rare = (choices.below(5) == 0).then(|| invented_surname(&mut choices, 4));
        let surname = rare.as_deref().unwrap_or(common);
        match choices.below(100) {
            0..45 => [given, " ", surname].concat(),
            45..60 => [given, " ", middle, " ", surname].concat(),
            60..70 => [surname, " ", given].concat().to_uppercase(),
            70..80 => [given, " ", &middle[..middle.ceil_char_boundary(1)], ". ", surname].concat(),
            _ => [surname, " ", choices.pick(TRADES), " ", choices.pick(LEGAL_FORMS)].concat(),
        }
    }

    /// A payment of a customer, without an id.
    pub fn payment(&self, seed: u64) -> proto::Transfer {
        let mut choices = Choices(seed);
        let shards = self.shard_bases.len() as u64;
        let customer = FIRST_CUSTOMER + choices.below(self.customers / shards) * shards + self.home;
        let is_internal = self.has_internal_payments && choices.below(4) == 0;
        let new_party = FIRST_NEW_PARTY + choices.below(FIRST_NEW_PARTY);
        let counterparty = match choices.below(5) {
            _ if is_internal => {
                let distance = 1 + choices.below(self.customers - 1);
                FIRST_CUSTOMER + (customer - FIRST_CUSTOMER + distance) % self.customers
            }
            _ if self.has_only_new_names => new_party,
            // A uniform exponent gives Zipf's distribution.
            0..2 => FIRST_BUSINESS + (BUSINESSES as f64).powf(choices.below(1_000_000) as f64 / 1e6) as u64,
            2..4 => FIRST_REGULAR + 2 * customer + choices.below(2),
            _ => new_party,
        };
        // A counterparty only pays or is only paid, because the money would otherwise move in cycles.
        let is_payer = is_internal || counterparty.is_multiple_of(2);
        let [debit_account_id, credit_account_id] = match is_payer {
            true if is_internal => [customer, counterparty],
            true => [customer, CLEARING_ACCOUNT],
            false => [CLEARING_ACCOUNT, customer],
        };
        let own_name = self.name(if self.has_only_new_names {
            !new_party
        } else {
            customer
        });
        let other_name = self.name(counterparty);
        let ((own_iban, _), (other_iban, bank)) = (account_of(customer), account_of(counterparty));
        let (invoice, contract) = (
            digits::<8>(choices.below(100_000_000)),
            digits::<6>(choices.below(1_000_000)),
        );
        // The generator shares the server's cores, and `format!` is slow.
        let own = proto::Party {
            name: own_name,
            account_number: own_iban,
            ..proto::Party::default()
        };
        let other = proto::Party {
            name: other_name,
            account_number: other_iban,
            bank: [bank, "NL2A"].concat(),
            ..proto::Party::default()
        };
        let (debtor, creditor) = if is_payer { (own, other) } else { (other, own) };
        let details = proto::PaymentDetails {
            debtor: Some(debtor),
            creditor: Some(creditor),
            reference: ["ORDER-", &invoice].concat(),
            remittance: ["Invoice ", &invoice, " for our contract ", &contract].concat(),
            end_to_end_id: ["E2E-", &invoice, "-C", &contract].concat(),
            ..proto::PaymentDetails::default()
        };
        proto::Transfer {
            debit_account_id,
            debit_account_id_high: self.base_of(customer),
            credit_account_id,
            credit_account_id_high: self.base_of(if is_internal { counterparty } else { customer }),
            amount: 100 + choices.below(200_000),
            ledger: 1,
            code: 1,
            metadata_json: match self.text {
                Text::Metadata => as_metadata(&details),
                Text::Details | Text::None => String::new(),
            },
            details: (self.text == Text::Details).then(|| Box::new(details)),
            ..proto::Transfer::default()
        }
    }
}
