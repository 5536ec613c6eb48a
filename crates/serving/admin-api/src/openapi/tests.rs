//! Checks the OpenAPI specification against what the code parses and returns.

use super::*;
use api::rest::params::ACCOUNT_TRANSFERS_PARAMETERS;
use api::rest::requests::{
    ACCOUNT_FIELDS, DESCRIPTION_FIELDS, POSTING_FIELDS, QUERY_FIELDS, TRANSACTION_FIELDS, TRANSFER_FIELDS,
};
use api::service::page::{self, Kind};
use gateway::PageToken;
use ledger::{RowNumber, TimestampNs, TransferId};

fn document() -> Value {
    super::document(&crate::complete_api().endpoints)
}

#[test]
fn the_committed_specification_is_up_to_date() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../openapi/shanraq.json");
    let current = format!("{:#}\n", document());
    if std::env::var_os("SHANRAQ_GOLDEN").is_some() {
        std::fs::write(path, &current).unwrap();
    }
    assert!(
        std::fs::read_to_string(path).is_ok_and(|committed| committed == current),
        "openapi/shanraq.json is out of date; regenerate it with \
         `SHANRAQ_GOLDEN=write cargo test --workspace --lib openapi` and review the diff"
    );
}

#[test]
fn page_patterns_match_exactly_the_tokens_of_their_operation() {
    let mut tokens = Vec::new();
    for (number, id) in [(0, 0), (u64::MAX, u128::MAX)] {
        let time = TimestampNs(number);
        for after in [PageToken::Row(RowNumber(number)), PageToken::Time(time)] {
            tokens.push(("AccountPage", page::format_token(Kind::Accounts, after)));
            tokens.push(("TransferPage", page::format_token(Kind::Transfers, after)));
        }
        tokens.push((
            "ScheduledTransferPage",
            page::format_scheduled_token((time, TransferId(id))),
        ));
    }
    tokens.extend(["t.1", "t3.1", "s1.1"].map(|token| ("invalid", token.to_owned())));
    let document = document();
    let resolve = |item: &Value| document.pointer(&item["$ref"].as_str()?[1..]);
    let mut paged_operations = Vec::new();
    for operation in operations(&document) {
        let parameters = operation["parameters"].as_array().into_iter().flatten();
        let in_query = parameters
            .filter_map(resolve)
            .find(|it| it["name"] == "page")
            .map(|it| &it["schema"]);
        let body = resolve(&operation["requestBody"]["content"]["application/json"]["schema"]);
        let schema = in_query.or(body.map(|body| &body["properties"]["page"]));
        let Some(pattern) = schema.and_then(|schema| schema["pattern"].as_str()) else {
            continue;
        };
        let pattern = regex::Regex::new(pattern).unwrap();
        let response = &operation["responses"]["200"]["content"]["application/json"]["schema"];
        for (issued_by, token) in &tokens {
            assert_eq!(
                pattern.is_match(token),
                *response == reference(issued_by),
                "{pattern} {token}"
            );
        }
        paged_operations.push(operation["operationId"].as_str().unwrap());
    }
    paged_operations.sort_unstable();
    assert_eq!(
        paged_operations,
        [
            "getAccountTransfers",
            "listHolds",
            "queryAccounts",
            "queryTransfers",
            "scheduledTransfers"
        ]
    );
}

/// Every `$ref` in the document.
fn collect_references<'a>(value: &'a Value, found: &mut Vec<&'a str>) {
    match value {
        Value::Object(members) => {
            if let Some(Value::String(target)) = members.get("$ref") {
                found.push(target);
            }
            members
                .values()
                .for_each(|member| collect_references(member, found));
        }
        Value::Array(items) => items.iter().for_each(|item| collect_references(item, found)),
        _ => {}
    }
}

#[test]
fn every_reference_resolves_and_every_component_is_used() {
    let document = document();
    let mut targets = Vec::new();
    collect_references(&document, &mut targets);
    for target in &targets {
        let pointer = target.strip_prefix('#').unwrap();
        assert!(document.pointer(pointer).is_some(), "{target} is missing");
    }
    for (kind, components) in document["components"].as_object().unwrap() {
        for name in components.as_object().unwrap().keys() {
            let target = format!("#/components/{kind}/{name}");
            let used =
                targets.contains(&target.as_str()) || name == "Problem405" || kind == "securitySchemes";
            assert!(used, "{target} is not used");
        }
    }
}

#[test]
fn account_transfer_parameters_match_the_parser() {
    let document = document();
    let parameters = &document["paths"]["/v1/accounts/{id}/transfers"]["get"]["parameters"];
    let mut documented: Vec<&str> = parameters
        .as_array()
        .unwrap()
        .iter()
        .map(|item| document.pointer(&item["$ref"].as_str().unwrap()[1..]).unwrap())
        .filter(|parameter| parameter["in"] == "query")
        .map(|parameter| parameter["name"].as_str().unwrap())
        .collect();
    let mut parsed = ACCOUNT_TRANSFERS_PARAMETERS.to_vec();
    documented.sort_unstable();
    parsed.sort_unstable();
    assert_eq!(documented, parsed);
}

#[test]
fn operations_declare_their_permission_and_audit_flag() {
    let document = document();
    for (path, method, permission, is_audited) in [
        ("/v1/transfers", "post", "post", true),
        ("/v1/accounts/{id}", "get", "read_books", true),
        ("/cluster/handover", "post", "operate", true),
        ("/healthz", "get", "nothing", false),
    ] {
        let operation = &document["paths"][path][method];
        assert_eq!(operation["x-permission"], permission, "{path}");
        assert_eq!(operation["x-audited"], is_audited, "{path}");
    }
}

/// Operation ids become function names in generated clients, so they must not change.
const OPERATION_IDS: &[&str] = &[
    "activateRules",
    "addShard",
    "adjustTransaction",
    "adjustTransfer",
    "adoptAccountKeys",
    "approveProposal",
    "beginOwnFactor",
    "beginOwnPasskey",
    "beginPasskeyLogin",
    "beginReplay",
    "beginSignOn",
    "bookJournalFile",
    "cancelErasure",
    "cancelTransfers",
    "captureTransaction",
    "captureTransfer",
    "changeActor",
    "closeCase",
    "closePeriod",
    "confirmClock",
    "correctAccount",
    "correctCustomer",
    "createAccounts",
    "createActor",
    "createKey",
    "createOwnPasskey",
    "createTransaction",
    "createTransfers",
    "createWebhook",
    "deepHealth",
    "describeAccount",
    "describeAccounts",
    "describeLedger",
    "enablePrivacy",
    "endIssuer",
    "endKey",
    "endOwnKey",
    "endOwnPasskey",
    "endReplay",
    "erasePerson",
    "explainOpeningDifference",
    "explainPolicy",
    "exportBlocks",
    "exportComplianceCase",
    "exportPerson",
    "finishSignOn",
    "freezeAccount",
    "freezeCustomer",
    "getAccount",
    "getAccountBalance",
    "getAccountTransfers",
    "getAccountingSettings",
    "getActivity",
    "getAlert",
    "getApprovalRules",
    "getAudit",
    "getAutoscaling",
    "getBackups",
    "getBalanceSeries",
    "getChartOfAccounts",
    "getCheckpoint",
    "getCloseChecklist",
    "getClusterMap",
    "getComplianceCase",
    "getConsistencyProof",
    "getControlsReport",
    "getCustomer",
    "getCustomerSettings",
    "getCustomerTotals",
    "getDataKeys",
    "getFinancialReport",
    "getIncident",
    "getIncidentReport",
    "getInclusionProof",
    "getLogVolume",
    "getMappingHistory",
    "getMonitoringRules",
    "getNameHistory",
    "getPayment",
    "getPaymentFile",
    "getPaymentMapping",
    "getPeriod",
    "getPerson",
    "getPlacement",
    "getPolicies",
    "getPrivacy",
    "getProposal",
    "getReconciliation",
    "getRecovery",
    "getRegionMap",
    "getScreening",
    "getSettingsHistory",
    "getStatement",
    "getTile",
    "getTransaction",
    "getTransfer",
    "getWebhook",
    "handover",
    "health",
    "importSanctionsList",
    "inviteActor",
    "issueIds",
    "issueStatement",
    "latestReport",
    "listActors",
    "listAlerts",
    "listCases",
    "listClearances",
    "listComplianceCases",
    "listDurability",
    "listErasures",
    "listEvents",
    "listExchangeRates",
    "listFreezes",
    "listFrozenCustomers",
    "listHolds",
    "listIncidents",
    "listIssuers",
    "listKeys",
    "listLedgers",
    "listLimits",
    "listLogLines",
    "listOwnKeys",
    "listOwnPasskeys",
    "listPaymentFiles",
    "listPeriods",
    "listProposals",
    "listReconciliationBalances",
    "listReconciliationMatches",
    "listReconciliations",
    "listShards",
    "listTwinAccounts",
    "listWebhooks",
    "logOut",
    "login",
    "loginPage",
    "loginWithPasskey",
    "lookupAccountNumbers",
    "lookupAccounts",
    "lookupTransfers",
    "me",
    "metrics",
    "openAccess",
    "openIncident",
    "openapi",
    "placeLegalHold",
    "planPaymentFile",
    "previewJournalFile",
    "previewTransaction",
    "previewTransfer",
    "proposeChange",
    "proveTransfer",
    "putTransfer",
    "queryAccounts",
    "queryPayments",
    "queryTransfers",
    "ready",
    "reconcileStatements",
    "recoverAccess",
    "redeemTicket",
    "refundTransaction",
    "refundTransfer",
    "rejectProposal",
    "releaseLegalHold",
    "removeLimit",
    "removeSanctionsList",
    "removeWebhook",
    "replayBatch",
    "replayWebhook",
    "reports",
    "resetReconciliation",
    "resolveBreak",
    "reverseTransaction",
    "reverseTransfer",
    "reviewAccess",
    "revokeClearance",
    "rotateWebhookSecret",
    "runBacktest",
    "scheduledTransfers",
    "screenName",
    "searchAccounts",
    "searchAudit",
    "setAccountNumber",
    "setAccountingSettings",
    "setApprovalRules",
    "setAudit",
    "setCardNumberRule",
    "setChartOfAccounts",
    "setCustomerSettings",
    "setDurability",
    "setExchangeRates",
    "setIssuer",
    "setLimit",
    "setMonitoringRules",
    "setOverdraft",
    "setOwnLogin",
    "setPaymentMapping",
    "setPolicies",
    "setRetention",
    "setScreening",
    "setShardWeight",
    "setTimeZone",
    "startDrill",
    "status",
    "takeIncidentStep",
    "testWebhook",
    "transferStates",
    "trialBalance",
    "undoMatch",
    "unfreezeAccount",
    "unfreezeCustomer",
    "updateComplianceCase",
    "updateWebhook",
    "uploadPaymentFile",
    "voidTransaction",
    "voidTransfer",
    "waiveReplay",
];

fn operations(document: &Value) -> impl Iterator<Item = &Value> {
    let methods = document["paths"].as_object().unwrap().values();
    methods.flat_map(|methods| methods.as_object().unwrap().values())
}

#[test]
fn operation_ids_are_stable() {
    let document = document();
    let mut ids: Vec<&str> = operations(&document)
        .map(|operation| operation["operationId"].as_str().unwrap())
        .collect();
    ids.sort_unstable();
    assert_eq!(ids, OPERATION_IDS);
}

#[test]
fn the_schemas_of_batches_match_their_parsers() {
    let document = document();
    let tables: [(&str, &[&str]); 7] = [
        ("NewAccount", &ACCOUNT_FIELDS),
        ("NewTransfer", &TRANSFER_FIELDS),
        ("CreateTransaction", &TRANSACTION_FIELDS),
        ("PostingInput", &POSTING_FIELDS),
        ("QueryAccounts", &QUERY_FIELDS),
        ("QueryTransfers", &QUERY_FIELDS),
        ("DescribeLedger", &DESCRIPTION_FIELDS),
    ];
    for (name, parser_fields) in tables {
        let schema = &document["components"]["schemas"][name];
        let mut documented: Vec<&str> = schema["properties"]
            .as_object()
            .unwrap()
            .keys()
            .map(String::as_str)
            .collect();
        let mut parser_fields = parser_fields.to_vec();
        documented.sort_unstable();
        parser_fields.sort_unstable();
        assert_eq!(documented, parser_fields, "{name}");
        assert_eq!(schema["additionalProperties"], false, "{name}");
    }
}

/// Collects every schema with its JSON pointer, in components and parameters alike.
fn collect_schemas<'a>(value: &'a Value, pointer: &str, found: &mut Vec<(String, &'a Value)>) {
    match value {
        Value::Object(members) => {
            if members.contains_key("type") && !pointer.ends_with("/properties") {
                found.push((pointer.to_owned(), value));
            }
            for (name, member) in members.iter().filter(|(name, _)| *name != "example") {
                collect_schemas(member, &format!("{pointer}/{name}"), found);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                collect_schemas(item, &format!("{pointer}/{index}"), found);
            }
        }
        _ => {}
    }
}

#[test]
fn schemas_are_compatible_with_client_generators() {
    let document = document();
    let components = &document["components"];
    let names = |kind: &str| components[kind].as_object().unwrap().keys().collect::<Vec<_>>();
    let schemas = names("schemas");
    for name in names("parameters").into_iter().chain(names("responses")) {
        assert!(!schemas.contains(&name), "{name} would be generated as two types");
    }
    for name in &schemas {
        assert!(
            !schemas.contains(&&format!("New{name}")),
            "the schema New{name} collides with the constructor of {name}"
        );
    }
    let text = document.to_string();
    for keyword in ["\"anyOf\"", "\"oneOf\"", "\"allOf\"", "\"const\"", "\"default\""] {
        assert!(
            !text.contains(keyword),
            "generators handle {keyword} inconsistently"
        );
    }
    let mut found = Vec::new();
    collect_schemas(components, "", &mut found);
    collect_schemas(&document["paths"], "", &mut found);
    assert!(found.len() > 200, "{}", found.len());
    for (pointer, schema) in found {
        if let Some(properties) = schema["properties"].as_object() {
            for (name, property) in properties {
                let description = property.get("description").or(property.get("$ref"));
                assert!(description.is_some(), "{pointer}/{name} has no description");
            }
        } else if schema["type"] == "object" {
            let additional = &schema["additionalProperties"];
            assert!(
                *additional == true || additional.is_object(),
                "{pointer} allows no properties"
            );
        }
        if schema["type"] == "integer" {
            let required_format = if schema["maximum"].as_u64() > Some(i32::MAX as u64) {
                "int64"
            } else {
                "int32"
            };
            let wide_enough = schema["format"] == "int64" || schema["format"] == required_format;
            assert!(wide_enough, "{pointer} does not fit its integer format");
        }
    }
    let mut enums = Vec::new();
    collect_enums(&document, &mut enums);
    assert!(enums.iter().all(|schema| schema["type"] == "string"), "{enums:?}");
}

fn collect_enums<'a>(value: &'a Value, found: &mut Vec<&'a Value>) {
    match value {
        Value::Object(members) => {
            found.extend(members.contains_key("enum").then_some(value));
            members.values().for_each(|member| collect_enums(member, found));
        }
        Value::Array(items) => items.iter().for_each(|item| collect_enums(item, found)),
        _ => {}
    }
}

/// The first schema violation in a value. Supports only the keywords that this specification uses.
fn first_violation(document: &Value, schema: &Value, value: &Value, pointer: &str) -> Option<String> {
    if let Some(target) = schema["$ref"].as_str() {
        return first_violation(document, document.pointer(&target[1..]).unwrap(), value, pointer);
    }
    let json_type = match value {
        Value::Object(_) => "object",
        Value::Array(_) => "array",
        Value::String(_) => "string",
        Value::Number(_) => "integer",
        Value::Bool(_) => "boolean",
        Value::Null => "null",
    };
    let types = &schema["type"];
    let has_right_type = types == json_type
        || types
            .as_array()
            .is_some_and(|types| types.iter().any(|one| one == json_type));
    let is_in_enum = schema["enum"]
        .as_array()
        .is_none_or(|names| names.contains(value));
    if !has_right_type || !is_in_enum {
        return Some(format!("{pointer} is {value}"));
    }
    let members = value.as_object().into_iter().flatten();
    let required = schema["required"].as_array().into_iter().flatten();
    required
        .map(|name| name.as_str().unwrap())
        .find(|name| value.get(name).is_none())
        .map(|name| format!("{pointer}/{name} is missing"))
        .or_else(|| {
            members
                .filter(|_| schema["additionalProperties"] != true)
                .find_map(|(name, member)| {
                    let pointer = format!("{pointer}/{name}");
                    match schema["properties"].get(name) {
                        Some(schema) => first_violation(document, schema, member, &pointer),
                        None => Some(format!("{pointer} is not described")),
                    }
                })
        })
        .or_else(|| {
            let items = value.as_array().into_iter().flatten();
            items.enumerate().find_map(|(index, item)| {
                first_violation(document, &schema["items"], item, &format!("{pointer}/{index}"))
            })
        })
}

#[test]
fn examples_match_their_schemas() {
    let document = document();
    let mut example_count = 0;
    for operation in operations(&document) {
        let request = operation.pointer("/requestBody/content/application~1json");
        let response = operation.pointer("/responses/200/content/application~1json");
        for content in request.into_iter().chain(response) {
            if let Some(example) = content.get("example") {
                let violation = first_violation(&document, &content["schema"], example, "");
                assert_eq!(violation, None, "{}", operation["operationId"]);
                example_count += 1;
            }
        }
    }
    assert_eq!(example_count, 8 + 15, "request and response bodies under /v1");
}
