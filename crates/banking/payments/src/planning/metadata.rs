//! Builds the metadata of a payment's transfer: the parties and the purpose, as JSON with sorted keys.
//!
//! Statements and other readers depend on the field names. The result never exceeds the ledger's size limit.

use crate::planning::plan::PaymentView;
use crate::readers::postal_address::PARTS;
use jiff::civil::Date;
use payment_model::{
    AccountRef, Agent, CreditorReference, Party, RelatedDetails, SourceFormat, StatedAccount, ids,
};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// The maximum size of a transfer's metadata.
pub(crate) const METADATA_BYTES_MAX: usize = 4_096;
/// The maximum length of a name in ISO 20022.
const NAME_CHARS_MAX: usize = 140;
/// The space allowed for references in truncated metadata. Each reference also appears in the remittance
/// lines.
const TRUNCATED_REFERENCES_BYTES_MAX: usize = 1_000;
/// The space allowed for each list of [`screened_fields`] in truncated metadata.
const TRUNCATED_LIST_BYTES_MAX: usize = 800;
/// The space reserved for `remittance_omitted` and its punctuation.
const OMITTED_FIELD_BYTES: usize = 40;

/// Returns the metadata of a payment. If it has to be truncated, `whole_sha256` is the hash of the full
/// metadata, `remittance_omitted` counts the missing or shortened lines, and `names_omitted` says that a name or an
/// address is missing or shortened. `file_created` is the creation date of an undated payment's file.
pub(crate) fn build_metadata(view: PaymentView<'_>, file_created: Option<Date>) -> String {
    let (metadata, places) = (without_places(view, file_created, None), place_fields(view, true));
    if places.is_empty() {
        return metadata;
    }
    extended(&metadata, places.clone())
        .or_else(|| extended(&metadata, place_fields(view, false)))
        .unwrap_or_else(|| without_places(view, file_created, Some(places)))
}

/// Adds the code of the file, which alone tells a payment without any date from next month's. Its key sorts last, except in
/// truncated metadata.
pub(crate) fn add_file_code(metadata: &mut String, code: u32) {
    let member = format!(",\"undated_file\":\"{code:08x}\"");
    if metadata.len() + member.len() <= METADATA_BYTES_MAX {
        metadata.insert_str(metadata.len() - 1, &member);
    }
}

/// `omitted_places` are the [`place_fields`], if there is no room for them.
fn without_places(
    view: PaymentView<'_>,
    file_created: Option<Date>,
    omitted_places: Option<Map<String, Value>>,
) -> String {
    let mut fields = base_fields(view, file_created, usize::MAX);
    let references = references_json(&view.payment.references);
    if !references.is_empty() {
        fields.insert("references".to_owned(), Value::Array(references.clone()));
    }
    let remittance_lines = &view.payment.remittance;
    if !remittance_lines.is_empty() {
        fields.insert("remittance".to_owned(), remittance_lines.join("\n").into());
    }
    let lacks_places = omitted_places.is_some();
    fields.extend(omitted_places.unwrap_or_default());
    let text = serde_json::to_string(&fields).expect("JSON values serialize");
    let has_long_name = [&view.batch.debtor, &view.payment.creditor]
        .iter()
        .filter_map(|party| party.name.as_ref())
        .any(|name| name.chars().count() > NAME_CHARS_MAX);
    if text.len() <= METADATA_BYTES_MAX && !has_long_name && !lacks_places {
        return text;
    }
    truncated_metadata(
        view,
        file_created,
        remittance_lines,
        references,
        &ids::sha256_hex(text.as_bytes()),
        lacks_places,
    )
}

fn truncated_metadata(
    view: PaymentView<'_>,
    file_created: Option<Date>,
    remittance_lines: &[String],
    references: Vec<Value>,
    full_hash: &str,
    lacks_places: bool,
) -> String {
    let mut fields = base_fields(view, file_created, NAME_CHARS_MAX);
    if lacks_places || fields != base_fields(view, file_created, usize::MAX) {
        fields.insert("names_omitted".to_owned(), true.into());
    }
    fields.insert("whole_sha256".to_owned(), full_hash.into());
    let mut bytes = 0;
    let kept_references: Vec<Value> = references
        .into_iter()
        .take_while(|reference| {
            bytes += reference.to_string().len() + 1;
            bytes <= TRUNCATED_REFERENCES_BYTES_MAX
        })
        .collect();
    if !kept_references.is_empty() {
        fields.insert("references".to_owned(), kept_references.into());
    }
    let used_bytes =
        Value::Object(fields.clone()).to_string().len() + OMITTED_FIELD_BYTES + "\"remittance\":\"\",".len();
    let (text, omitted_count) = fit_lines(remittance_lines, METADATA_BYTES_MAX.saturating_sub(used_bytes));
    if !text.is_empty() {
        fields.insert("remittance".to_owned(), text.into());
    }
    if omitted_count > 0 {
        fields.insert("remittance_omitted".to_owned(), omitted_count.into());
    }
    let text = Value::Object(fields).to_string();
    // Escaping can make a text six times longer. If it still does not fit, only the hash is stored.
    if text.len() <= METADATA_BYTES_MAX {
        text
    } else {
        json!({ "names_omitted": true, "whole_sha256": full_hash }).to_string()
    }
}

/// Returns the leading lines that fit in `max_bytes` of JSON, and the number of missing or shortened lines.
fn fit_lines(lines: &[String], max_bytes: usize) -> (String, usize) {
    let escaped_len = |text: &str| Value::from(text).to_string().len() - 2;
    let mut text = String::new();
    let mut bytes = 0;
    for (index, line) in lines.iter().enumerate() {
        let separator_bytes = if index == 0 { 0 } else { escaped_len("\n") };
        let line_bytes = separator_bytes + escaped_len(line);
        if bytes + line_bytes <= max_bytes {
            if index > 0 {
                text.push('\n');
            }
            text.push_str(line);
            bytes += line_bytes;
            continue;
        }
        if index == 0 {
            // The first line alone is too long, so keep as much of it as fits.
            for letter in line.chars() {
                bytes += escaped_len(letter.encode_utf8(&mut [0; 4]));
                if bytes > max_bytes {
                    break;
                }
                text.push(letter);
            }
        }
        return (text, lines.len() - index);
    }
    (text, 0)
}

/// Returns all fields except the remittance, the references and the hash.
fn base_fields(
    view: PaymentView<'_>,
    file_created: Option<Date>,
    max_name_chars: usize,
) -> Map<String, Value> {
    let PaymentView {
        file, batch, payment, ..
    } = view;
    let name = |party: &Party| {
        let name = party.name.as_ref().filter(|name| !name.is_empty())?;
        Some(name.chars().take(max_name_chars).collect::<String>())
    };
    let account = |named: &StatedAccount| named.account.as_ref().map(ToString::to_string);
    let agent = |agent: &Agent| agent.bic.clone().or(agent.member_id.clone());
    let member_id = |agent: &Agent| agent.member_id.clone().filter(|_| agent.bic.is_some());
    let ultimate_debtor = name(&payment.ultimate_debtor).or_else(|| name(&batch.ultimate_debtor));
    let text_fields = [
        ("creditor_account", account(&payment.creditor_account)),
        ("creditor_agent", agent(&payment.creditor_agent)),
        ("creditor_member_id", member_id(&payment.creditor_agent)),
        ("creditor_name", name(&payment.creditor)),
        ("debtor_account", account(&batch.debtor_account)),
        ("debtor_agent", agent(&batch.debtor_agent)),
        ("debtor_member_id", member_id(&batch.debtor_agent)),
        ("debtor_name", name(&batch.debtor)),
        ("end_to_end_id", payment.end_to_end_id.clone()),
        ("file_created", file_created.map(|date| date.to_string())),
        (
            "file_created_at",
            file_created
                .and_then(|_| file.creation_instant())
                .map(|at| at.to_string()),
        ),
        ("instruction_id", payment.instruction_id.clone()),
        (
            "message_id",
            (file.source != SourceFormat::Csv).then(|| file.message_id.clone()),
        ),
        (
            "payment_information_id",
            Some(batch.id.clone()).filter(|id| !id.is_empty()),
        ),
        (
            "purpose",
            payment.purpose.clone().or_else(|| batch.category_purpose.clone()),
        ),
        ("ultimate_creditor_name", name(&payment.ultimate_creditor)),
        ("ultimate_debtor_name", ultimate_debtor),
        ("uetr", payment.uetr.clone()),
    ];
    let mut fields: Map<String, Value> = text_fields
        .into_iter()
        .filter_map(|(key, value)| Some((key.to_owned(), value?.into())))
        .collect();
    for (key, named) in [
        ("creditor_account_other", &payment.creditor_account),
        ("debtor_account_other", &batch.debtor_account),
    ] {
        if let Some(AccountRef::Other { scheme, id }) = &named.account {
            fields.insert(key.to_owned(), id_with_kind(id, "scheme", Some(scheme)));
        }
    }
    if let Some(proxy) = &payment.creditor_account.proxy {
        let value = id_with_kind(&proxy.id, "type", proxy.kind.as_ref());
        fields.insert("creditor_proxy".to_owned(), value);
    }
    // Sanctions screening sees only the metadata, so it must hold every name of the payment.
    let parties = [&batch.debtor.name, &payment.creditor.name];
    let other_names: BTreeSet<String> = (file.initiator.name.iter())
        .chain(&batch.other_names)
        .chain(&payment.other_names)
        .filter(|name| !name.is_empty() && !parties.iter().any(|party| party.as_ref() == Some(name)))
        .map(|name| name.chars().take(max_name_chars).collect())
        .collect();
    if !other_names.is_empty() {
        fields.insert("other_names".to_owned(), other_names.into_iter().collect());
    }
    fields.extend(screened_fields(view, max_name_chars < usize::MAX));
    if batch.batch_booking {
        fields.insert("batch_booking".to_owned(), true.into());
    }
    fields
}

/// The address lines and further identifiers, which only sanctions screening reads.
fn screened_fields(view: PaymentView<'_>, is_truncated: bool) -> Map<String, Value> {
    let PaymentView {
        file, batch, payment, ..
    } = view;
    let parties = [
        &file.initiator,
        &batch.debtor,
        &batch.ultimate_debtor,
        &payment.ultimate_debtor,
        &payment.creditor,
        &payment.ultimate_creditor,
    ];
    // The lines keep their order, because a name may continue on the next one.
    let mut addresses = BTreeSet::new();
    let lines: Vec<&String> = parties
        .iter()
        .map(|party| &party.address_lines)
        .filter(|address| addresses.insert(*address))
        .flatten()
        .collect();
    let bics = parties.iter().filter_map(|party| party.bic.as_ref());
    let agents: BTreeSet<&String> = bics
        .chain(&batch.other_agents)
        .chain(&payment.other_agents)
        .collect();
    [("address_lines", lines), ("other_agents", Vec::from_iter(agents))]
        .into_iter()
        .filter(|(_, texts)| !texts.is_empty())
        .map(|(key, texts)| (key.to_owned(), json!(texts)))
        .filter(|(_, texts)| !is_truncated || texts.to_string().len() <= TRUNCATED_LIST_BYTES_MAX)
        .collect()
}

fn id_with_kind(id: &str, kind_key: &str, kind: Option<&String>) -> Value {
    let mut value = json!({ "id": id });
    if let Some(kind) = kind.filter(|kind| !kind.is_empty()) {
        value[kind_key] = kind.as_str().into();
    }
    value
}

fn references_json(references: &[CreditorReference]) -> Vec<Value> {
    references
        .iter()
        .map(|given| {
            let mut value = json!({ "reference": given.reference });
            for (name, part) in [("type", &given.kind), ("issuer", &given.issuer)] {
                if let Some(part) = part {
                    value[name] = part.as_str().into();
                }
            }
            value
        })
        .collect()
}

/// What is kept of a party's address if the whole addresses do not fit. Its other lines are in `address_lines`.
const ESSENTIAL_KEYS: [&str; 3] = ["town", "region", "country"];

/// The addresses of the parties and banks, the parties' countries of residence, and the [`related_fields`].
fn place_fields(view: PaymentView<'_>, is_whole: bool) -> Map<String, Value> {
    let PaymentView {
        file, batch, payment, ..
    } = view;
    let own = &payment.ultimate_debtor;
    let is_stated = own.name.is_some()
        || own.id.is_some()
        || !own.postal_address.is_empty()
        || !own.countries_of_residence.is_empty();
    let ultimate_debtor = if is_stated { own } else { &batch.ultimate_debtor };
    let mut fields = related_fields(view);
    for (role, party) in [
        ("initiator", &file.initiator),
        ("debtor", &batch.debtor),
        ("creditor", &payment.creditor),
        ("ultimate_debtor", ultimate_debtor),
        ("ultimate_creditor", &payment.ultimate_creditor),
    ] {
        let mut address = address_json(&party.postal_address);
        address.retain(|part, _| is_whole || ESSENTIAL_KEYS.contains(&part.as_str()));
        if !address.is_empty() {
            fields.insert(format!("{role}_postal_address"), address.into());
        }
        if !party.countries_of_residence.is_empty() {
            let countries = party.countries_of_residence.join(", ");
            fields.insert(format!("{role}_country_of_residence"), countries.into());
        }
    }
    for (role, parts) in batch.agent_addresses.iter().chain(&payment.agent_addresses) {
        if !parts.is_empty() {
            fields.insert(format!("{role}_postal_address"), address_json(parts).into());
        }
    }
    fields
}

/// The names of the banks, and what the elements that play no part in booking state.
fn related_fields(view: PaymentView<'_>) -> Map<String, Value> {
    let PaymentView {
        file, batch, payment, ..
    } = view;
    let sources = [
        &file.initiator.related,
        &batch.debtor.related,
        &batch.ultimate_debtor.related,
        &batch.related,
        &payment.ultimate_debtor.related,
        &payment.creditor.related,
        &payment.ultimate_creditor.related,
        &payment.related,
    ];
    // Each of a payment's invoices may repeat the same parties. Lines keep their order, because a name may continue.
    let mut seen = BTreeSet::new();
    let related: Vec<&RelatedDetails> = sources
        .into_iter()
        .flatten()
        .filter(|it| seen.insert(*it))
        .collect();
    let parties = [&file.initiator.name, &batch.debtor.name, &payment.creditor.name];
    let names: BTreeSet<&String> = related
        .iter()
        .flat_map(|it| &it.names)
        .filter(|name| !parties.iter().any(|party| party.as_ref() == Some(*name)))
        .collect();
    let bics: BTreeSet<&String> = related.iter().flat_map(|it| &it.bics).collect();
    let banks = batch.bank_names.iter().chain(&payment.bank_names);
    let banks: BTreeSet<&String> = banks.filter(|name| !name.is_empty()).collect();
    let descriptions: Vec<&String> = related.iter().flat_map(|it| &it.descriptions).collect();
    let lists = [
        ("bank_names", Vec::from_iter(banks)),
        ("related_bics", Vec::from_iter(bics)),
        ("related_descriptions", descriptions),
        ("related_names", Vec::from_iter(names)),
    ];
    let mut fields: Map<String, Value> = lists
        .into_iter()
        .filter(|(_, texts)| !texts.is_empty())
        .map(|(key, texts)| (key.to_owned(), json!(texts)))
        .collect();
    let parts: Vec<(String, String)> = related
        .iter()
        .flat_map(|it| &it.postal_address)
        .cloned()
        .collect();
    if !parts.is_empty() {
        fields.insert("related_postal_address".to_owned(), address_json(&parts).into());
    }
    fields
}

/// The metadata with further fields, if they fit.
fn extended(metadata: &str, further: Map<String, Value>) -> Option<String> {
    let mut fields: Map<String, Value> =
        serde_json::from_str(metadata).expect("the metadata is a JSON object");
    fields.extend(further);
    Some(Value::Object(fields).to_string()).filter(|text| text.len() <= METADATA_BYTES_MAX)
}

/// `lines` is always a list, and another part only if the file repeats it.
fn address_json(parts: &[(String, String)]) -> Map<String, Value> {
    let mut address = Map::new();
    for (_, key) in PARTS {
        let stated = parts.iter().filter(|(part, _)| *part == key);
        let texts: Vec<&str> = stated.map(|(_, text)| text.as_str()).collect();
        let value = match texts[..] {
            [] => continue,
            [text] if key != "lines" => text.into(),
            _ => texts.into(),
        };
        address.insert(key.to_owned(), value);
    }
    address
}
