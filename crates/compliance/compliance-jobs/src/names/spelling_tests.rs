//! Ties screening to the table of spellings: whatever can be shown as a party is screened as what it is.

use super::{FlatFinder, Name, TextFields, find, names_somebody_new, to_names};
use payment_model::details::{Attribute, Field, Part, Role};
use payment_view::{Fields, StatedPayment, spellings};
use screening::TextKind;
use serde_json::{Value, json};

/// A text for the field, and the kind as which it must be searched.
fn example(field: Field) -> (&'static str, TextKind) {
    match field {
        Field::Party(_, Part::Name) => ("Orlo Vantrek", TextKind::Name),
        Field::Party(_, Part::AccountNumber) => ("DE89370400440532013000", TextKind::Identifier),
        Field::Party(_, Part::Bank) => ("QUELDEFF", TextKind::Identifier),
        Field::Party(_, Part::BankName) => ("Quellmar Bank", TextKind::Bank),
        Field::Party(_, Part::Address | Part::BankAddress) => ("Harbour Road 7", TextKind::Address),
        Field::Party(_, Part::PostCode) => ("CH-8001", TextKind::Place),
        Field::Party(_, Part::Town) => ("Zurich", TextKind::Place),
        Field::Party(_, Part::Country | Part::CountryOfResidence) => ("CH", TextKind::Place),
        Field::Payment(Attribute::Remittance | Attribute::EndToEndId) => {
            ("For Anna Berg", TextKind::FreeText)
        }
        Field::Payment(Attribute::Purpose) => panic!("a code of four characters names nobody"),
    }
}

fn at_path(path: &str, text: &str) -> Value {
    path.rsplit('.')
        .fold(json!(text), |inner, key| json!({ key: inner }))
}

/// What screening finds, by its fast path where that applies.
fn screened(stated: &StatedPayment) -> Vec<Name> {
    let text_fields = TextFields::with(&[], &[]);
    let general = find(stated.json().as_bytes(), &text_fields).unwrap();
    if let Some(flat) = FlatFinder::default().find(stated, &text_fields) {
        assert_eq!(to_names(&flat), general, "{}", stated.json());
    }
    general
}

fn typed(texts: &[(Field, &str)], metadata: Option<StatedPayment>) -> StatedPayment {
    StatedPayment::with_details(texts.iter().copied(), metadata)
        .unwrap()
        .unwrap()
}

#[test]
fn every_typed_text_is_screened_as_what_it_is() {
    for field in Field::all().filter(|it| *it != Field::Payment(Attribute::Purpose)) {
        let (text, kind) = example(field);
        let found = screened(&typed(&[(field, text)], None));
        let [name] = &found[..] else {
            panic!("{field}: {found:?}")
        };
        assert_eq!(
            (name.text.as_str(), name.kind_of_search(), name.is_free_text),
            (text, kind, matches!(field, Field::Payment(_))),
            "{field}"
        );
        assert!(name.kind_of_location().is_some(), "{field}");
    }
    let post_code = Field::Party(Role::Creditor, Part::PostCode);
    assert_eq!(
        screened(&typed(&[(post_code, "3511 CU")], None))[0].kind_of_location(),
        None
    );
}

#[test]
fn every_spelling_gives_the_party_of_the_typed_form_and_is_screened() {
    for (field, path) in spellings() {
        let Field::Party(role, _) = field else {
            panic!("{path} states no party")
        };
        let (text, kind) = example(field);
        let (expected, spelled) = (typed(&[(field, text)], None), at_path(&path, text).to_string());
        let spelled = StatedPayment::read(spelled);
        let account = |it: &StatedPayment| {
            let party = it.account_of(role);
            (party.account_number, party.bank)
        };
        assert_eq!(spelled.party(role), expected.party(role), "{path}");
        assert_eq!(account(&spelled), account(&expected), "{path}");
        let [json, known] = [&spelled, &expected].map(|it| it.json().as_bytes());
        let details = Fields::parse(json).details();
        assert_eq!(Vec::from_iter(details.texts()), [(field, text)], "{path}");
        assert!(
            !names_somebody_new(json, known) && !names_somebody_new(known, json),
            "{path}"
        );
        // A key such as `payee_bank` or `payee.agent.name` may hold any name, whose search also finds banks and BICs.
        let may_be_name = kind == TextKind::Bank || path.ends_with("bank");
        let is_right = |it: &Name| it.kind == kind || may_be_name && it.is_name();
        let found = screened(&spelled);
        assert!(
            found.iter().any(|it| it.text == text && is_right(it)),
            "{path}: {found:?}"
        );
    }
}

#[test]
fn typed_fields_hide_nothing_of_the_metadata_from_screening() {
    let fields = Field::all().filter(|it| matches!(it, Field::Party(Role::Debtor, _)));
    let texts = Vec::from_iter(fields.map(|it| (it, example(it).0)));
    for json in [
        r#"{"counterparty_name":"A B","merchant_name":"C D","ultimate_debtor_name":"E F"}"#,
        r#"{"creditor_name":"A B","creditor_name":"C D","payee":{"name":"E F","iban":"NO9386011117947"}}"#,
        r#"{"payee_first_name":"A","payee_surname":"B","order":{"seller":"C D"},"description":"E F"}"#,
        r#"{"payees":[{"name":"A B"},{"name":"C D"}],"address_lines":["E F"],"wallet":"0x12"}"#,
    ] {
        let read = || StatedPayment::read(json.to_owned());
        let (alone, together) = (screened(&read()), screened(&typed(&texts, Some(read()))));
        assert!(alone.len() >= 3, "{json}");
        assert!(alone.iter().all(|it| together.contains(it)), "{json}");
    }
}
