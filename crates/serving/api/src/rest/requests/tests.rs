use super::transfers::FIRST_TEXT_FIELD;
use super::*;
use ledger::{Transfer, TransferFlags, TransferId};

fn error_text<T>(result: Result<T, ApiError>) -> String {
    result.err().expect("the input must be rejected").to_string()
}

#[test]
fn a_transfer_is_read_with_all_its_fields() {
    let body = br#"{"transfers":[{"id":"340282366920938463463374607431768211454","debit_account_id":1,
            "credit_account_id":"2","amount":"18446744073709551616","pending_id":"3","user_data_128":"4","user_data_64":5,
            "user_data_32":6,"timeout":7,"ledger":8,"code":9,"flags":["pending","linked"],"timestamp":"10",
            "metadata":{ "a" : [1] }},{"amount":1}]}"#;
    let batch = parse_transfers(body).unwrap();
    let expected = Transfer {
        id: TransferId(u128::MAX - 1),
        debit_account_id: AccountId(1),
        credit_account_id: AccountId(2),
        amount: Amount(1 << 64),
        pending_id: TransferId(3),
        user_data_128: 4,
        user_data_64: 5,
        user_data_32: 6,
        timeout: 7,
        ledger: LedgerId(8),
        code: Code(9),
        flags: TransferFlags::PENDING | TransferFlags::LINKED,
        timestamp: TimestampNs(10),
    };
    assert_eq!(batch.events[0], expected);
    let stated = Vec::from_iter(batch.stated.iter().map(|(index, it)| (*index, it.json())));
    assert_eq!(stated, [(0, r#"{"a":[1]}"#)]);
    assert_eq!(batch.indexes_without_id, [1]);
}

#[test]
fn only_a_transfer_that_needs_it_has_its_ledger_looked_up() {
    assert_eq!(TRANSFER_FIELDS[FIRST_TEXT_FIELD], "metadata");
    for (fields, is_open, code) in [
        (r#""ledger":7,"code":9"#, false, 9),
        (r#""ledger":0,"code":0"#, false, 0),
        (r#""ledger":7,"remittance":"Rent""#, false, 1),
        (r#""flags":["post_pending_transfer"]"#, false, 0),
        (r#""flags":["pending"]"#, true, 1),
        (r#""ledger":7,"currency":"EUR""#, true, 1),
    ] {
        let body = format!(r#"{{"transfers":[{{"amount":1,{fields}}}]}}"#);
        let batch = parse_transfers(body.as_bytes()).unwrap();
        assert_eq!(batch.open_ledgers.len(), usize::from(is_open), "{fields}");
        assert_eq!(batch.events[0].code, Code(code), "{fields}");
    }
}

#[test]
fn errors_point_to_the_invalid_field() {
    let cases: [(&[u8], &str); 9] = [
        (
            br#"{"transfers":[{"id":1,"amount":0},{"id":1,"amount":-5}]}"#,
            "/transfers/1/amount: must be a non-negative",
        ),
        (
            br#"{"transfers":[{"amout":1}]}"#,
            "/transfers/0/amout: is not a known field",
        ),
        (
            br#"{"transfers":[{"flags":["pending","pending"]}]}"#,
            "/transfers/0/flags/1: is given twice",
        ),
        (
            br#"{"transfers":[{"flags":["closed"]}]}"#,
            "/transfers/0/flags/0: is not a known flag",
        ),
        (
            br#"{"transfers":[{"amount":1,"code":65536}]}"#,
            "/transfers/0/code: must be at most 65535",
        ),
        (
            br#"{"transfers":[{"amount":1,"metadata":[]}]}"#,
            "/transfers/0/metadata: must be a JSON object",
        ),
        (br#"{"transfers":[]}"#, "/transfers: must have from 1 to 8190"),
        (br#"{"transfers":[7]}"#, "/transfers/0: must be an object"),
        (br#"{"x":1}"#, "/x: is not a known field"),
    ];
    for (body, expected) in cases {
        let text = error_text(parse_transfers(body));
        assert!(text.starts_with(expected), "{text}");
    }
    assert_eq!(error_text(parse_transfers(b"{}")), "/transfers: is missing");
    assert_eq!(
        error_text(parse_ids(br#"{"ids":[1,1.5]}"#)).split(':').next(),
        Some("/ids/1")
    );
}

#[test]
fn an_omitted_amount_means_the_whole_hold_and_is_otherwise_rejected() {
    let parsed_amount = |transfer: &str| {
        let body = format!(r#"{{"transfers":[{{"id":1,{transfer}}}]}}"#);
        parse_transfers(body.as_bytes()).map(|batch| batch.events[0].amount)
    };
    let post = r#""pending_id":9,"flags":["post_pending_transfer"]"#;
    let void = r#""pending_id":9,"flags":["void_pending_transfer"]"#;
    assert_eq!(parsed_amount(post), Ok(Amount::ALL));
    assert_eq!(parsed_amount(void), Ok(Amount(0)), "0 voids the whole hold");
    assert_eq!(parsed_amount(&format!(r#"{post},"amount":0"#)), Ok(Amount(0)));
    assert_eq!(
        parsed_amount(r#""amount":0"#),
        Ok(Amount(0)),
        "an explicit 0 stays 0"
    );
    for flags in ["", "pending", "balancing_debit", "imported"] {
        let flags = if flags.is_empty() {
            String::new()
        } else {
            format!("\"{flags}\"")
        };
        let result = parsed_amount(&format!(
            r#""debit_account_id":1,"credit_account_id":2,"flags":[{flags}]"#
        ));
        assert_eq!(error_text(result), "/transfers/0/amount: is missing");
    }
}

#[test]
fn every_id_field_accepts_a_uuid() {
    let uuid = "01938c5e-7b1a-7def-8123-456789abcdef";
    let id = 0x0193_8c5e_7b1a_7def_8123_4567_89ab_cdef;
    let names = [
        "id",
        "debit_account_id",
        "credit_account_id",
        "pending_id",
        "user_data_128",
    ];
    let fields = names.map(|name| format!(r#""{name}":"{uuid}""#)).join(",");
    let body = format!(r#"{{"transfers":[{{{fields},"amount":1}}]}}"#);
    let transfer = parse_transfers(body.as_bytes()).unwrap().events[0];
    let parsed_ids = [
        transfer.id.0,
        transfer.debit_account_id.0,
        transfer.credit_account_id.0,
        transfer.pending_id.0,
        transfer.user_data_128,
    ];
    assert_eq!(parsed_ids, [id; 5]);
    let body = format!(r#"{{"accounts":[{{"id":"{uuid}","ledger":1,"customer":"{uuid}"}}]}}"#);
    let account = parse_accounts(body.as_bytes()).unwrap()[0].account;
    assert_eq!([account.id.0, account.user_data_128], [id; 2]);
    assert_eq!(
        parse_ids(format!(r#"{{"ids":["{uuid}"]}}"#).as_bytes()),
        Ok(vec![id])
    );
    let body = format!(
        r#"{{"id":"{uuid}","postings":[{{"account_id":"{uuid}","ledger":1,"side":"debit","amount":1}}]}}"#
    );
    let parsed = parse_transaction(body.as_bytes()).unwrap();
    assert_eq!((parsed.head.id, parsed.postings[0].account), (id, AccountId(id)));
}

#[test]
fn omitted_description_fields_come_from_the_stored_one_or_the_currency() {
    let described_as = |name: &str, currency: &str, scale| LedgerDescription {
        ledger: LedgerId(7),
        name: name.to_owned(),
        currency: currency.to_owned(),
        scale,
    };
    let update_description = |body: &str, stored| {
        parse_description(LedgerId(7), body.as_bytes())
            .unwrap()
            .fill_omitted(stored)
    };
    assert_eq!(
        update_description(r#"{"currency":"EUR"}"#, None),
        Ok(described_as("", "EUR", 2))
    );
    assert_eq!(
        update_description(r#"{"currency":"JPY"}"#, None),
        Ok(described_as("", "JPY", 0))
    );
    assert_eq!(
        update_description(r#"{"currency":"KWD","scale":0}"#, None),
        Ok(described_as("", "KWD", 0))
    );
    for body in [
        "{}",
        r#"{"name":"Points"}"#,
        r#"{"currency":"POINTS"}"#,
        r#"{"currency":""}"#,
    ] {
        let error = error_text(update_description(body, None));
        assert!(error.starts_with("/scale: is missing"), "{body}: {error}");
    }
    let euro = described_as("Euro", "EUR", 4);
    for body in ["{}", r#"{"currency":"EUR"}"#, r#"{"scale":4}"#] {
        assert_eq!(
            update_description(body, Some(euro.clone())),
            Ok(euro.clone()),
            "{body}"
        );
    }
    // The scale can no longer change. Requesting 2 makes the ledger reject this instead of showing cents
    // as euros.
    let without_currency = described_as("Cash", "", 0);
    assert_eq!(
        update_description(r#"{"currency":"EUR"}"#, Some(without_currency)),
        Ok(described_as("Cash", "EUR", 2))
    );
}

#[test]
fn a_request_holds_at_most_8190_events() {
    let body = |count: usize| format!("{{\"ids\":[{}]}}", vec!["1"; count].join(","));
    assert_eq!(parse_ids(body(8_190).as_bytes()).unwrap().len(), 8_190);
    assert_eq!(
        error_text(parse_ids(body(8_191).as_bytes())),
        "/ids: must have from 1 to 8190 items"
    );
}

#[test]
fn invalid_queries_are_rejected_with_a_reason() {
    let parse_body = |body: &str| parse_filter(body.as_bytes(), Kind::Transfers);
    assert_eq!(parse_body("{}").unwrap().limit, LIMIT_DEFAULT);
    assert_eq!(
        error_text(parse_body(r#"{"limit":0}"#)),
        "/limit: limit must be from 1 to 8190"
    );
    let inverted_range = r#"{"timestamp_min":"2","timestamp_max":"1"}"#;
    assert!(error_text(parse_body(inverted_range)).starts_with("/timestamp_min: "));
    assert!(error_text(parse_body(r#"{"order":"up"}"#)).starts_with("/order: must be newest_first"));
    assert!(error_text(parse_body(r#"{"page":"a1.5"}"#)).starts_with("/page: "));
    assert_eq!(
        parse_body(r#"{"page":"t1.5"}"#).unwrap().after,
        Some(ledger::RowNumber(5))
    );
    let rfc3339_filter = parse_body(r#"{"timestamp_max":"1970-01-01T00:00:01Z"}"#).unwrap();
    assert_eq!(rfc3339_filter.timestamp_max, TimestampNs(1_000_000_000));
}

#[test]
fn only_plain_accounts_leave_a_missing_ledger_to_the_result_code() {
    let plain = parse_accounts(br#"{"accounts":[{"id":1,"code":1}]}"#).unwrap();
    assert!(plain[0].is_plain());
    let body = br#"{"accounts":[{"id":1,"code":1},{"currency":"EUR"}]}"#;
    assert_eq!(
        error_text(parse_accounts(body)),
        "/accounts/0/currency: is missing; give it, or `ledger`"
    );
}

#[test]
fn a_posting_needs_a_side_an_amount_and_a_currency_for_its_number() {
    let body = br#"{"id":"1","postings":[{"account_number":"C1","side":"debit","amount":1}]}"#;
    assert!(error_text(parse_transaction(body)).starts_with("/postings/0/currency: is missing"));
    let body = br#"{"id":"1","postings":[{"account_id":1,"ledger":1,"side":"debit"}]}"#;
    assert_eq!(
        error_text(parse_transaction(body)),
        "/postings/0/amount: is missing"
    );
    let body = br#"{"id":"1","postings":[{"account_id":1,"ledger":1,"side":"up","amount":1}]}"#;
    assert_eq!(
        error_text(parse_transaction(body)),
        "/postings/0/side: must be debit or credit"
    );
}
