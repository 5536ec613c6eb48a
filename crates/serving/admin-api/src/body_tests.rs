//! Checks the derived parsers of the access, login and issuer operations.

use crate::access::requests::*;
use crate::login::issuers::SetIssuer;
use crate::login::requests::*;
use api::error::{ApiError, ErrorLocation};
use api::rest::deserializer::from_body;
use gateway::UserChange;
use gateway::login::{CredentialUpdate, PasswordLogin};

/// Parses a body as its handler does. In `body`, the placeholder LONG stands for 257 bytes, and LIST_n and
/// MAP_n for n entries.
fn parse(schema: &str, body: &str) -> Result<(), ApiError> {
    let mut body = body.replace("LONG", &"hunter2_".repeat(33)[..257]);
    for count in [64, 65, 256, 257] {
        let members: Vec<String> = (0..count).map(|index| format!(r#""k{index}":"v""#)).collect();
        body = body
            .replace(&format!("LIST_{count}"), &format!("{:?}", vec!["same"; count]))
            .replace(&format!("MAP_{count}"), &format!("{{{}}}", members.join(",")));
    }
    let body = body.as_bytes();
    match schema {
        "OpenAccess" => from_body::<OpenAccess>(body).map(drop),
        "RecoverAccess" => from_body::<RecoverAccess>(body).map(drop),
        "CreateActor" => from_body::<CreateActor>(body).map(drop),
        "ChangeActor" => from_body::<ChangeActor>(body).map(drop),
        "CreateKey" => from_body::<CreateKey>(body).map(drop),
        "EndKey" => from_body::<EndKey>(body).map(drop),
        "SetPolicies" => from_body::<SetPolicies>(body).map(drop),
        "Login" => PasswordLogin::try_from(from_body::<Login>(body)?).map(drop),
        "SetOwnLogin" => CredentialUpdate::try_from(from_body::<SetOwnLogin>(body)?).map(drop),
        "BeginPasskeyLogin" => from_body::<BeginPasskeyLogin>(body).map(drop),
        "LoginWithPasskey" => from_body::<LoginWithPasskey>(body).map(drop),
        "CreateOwnPasskey" => from_body::<CreateOwnPasskey>(body).map(drop),
        "RedeemTicket" => from_body::<RedeemTicket>(body).map(drop),
        "SetIssuer" => from_body::<SetIssuer>(body)?.into_setting().map(drop),
        _ => panic!("{schema} is not a request body"),
    }
}

/// Each case is (schema name, request body, JSON pointer that the error must report).
#[rustfmt::skip]
const MALFORMED_BODIES: &[(&str, &str, &str)] = &[
    ("OpenAccess", r#"["a", 1, "hunter2"]"#, ""),
    ("OpenAccess", r#"null"#, ""),
    ("OpenAccess", r#"{"name":"a","time":1}"#, "/proof"),
    ("OpenAccess", r#"{"name":"","time":1,"proof":"p"}"#, "/name"),
    ("OpenAccess", r#"{"name":"a","time":null,"proof":"p"}"#, "/time"),
    ("OpenAccess", r#"{"name":"a","time":"hunter2","proof":"p"}"#, "/time"),
    ("RecoverAccess", r#"{"name":"a","proof":"p"}"#, "/time"),
    ("RecoverAccess", r#"{"name":"a","time":1,"proof":"p","ends_others":"hunter2"}"#, "/ends_others"),
    ("CreateActor", r#"{"name":"a"}"#, "/kind"),
    ("CreateActor", r#"{"name":"a","kind":"hunter2"}"#, "/kind"),
    ("CreateActor", r#"{"name":"a","kind":{"person":null}}"#, "/kind"),
    ("CreateActor", r#"{"name":1,"a/b~":1}"#, "/a~1b~0"),
    ("CreateActor", r#"{"name":"a","kind":"person","n\u0061me":"b"}"#, "/name"),
    ("ChangeActor", r#"[]"#, ""),
    ("ChangeActor", r#"{"roles":null}"#, "/roles"),
    ("ChangeActor", r#"{"roles":"hunter2"}"#, "/roles"),
    ("ChangeActor", r#"{"roles":LIST_65}"#, "/roles"),
    ("ChangeActor", r#"{"roles":["a","hunter2!"]}"#, "/roles/1"),
    ("ChangeActor", r#"{"roles":["LONG"]}"#, "/roles/0"),
    ("ChangeActor", r#"{"roles":[null]}"#, "/roles/0"),
    ("ChangeActor", r#"{"attributes":[]}"#, "/attributes"),
    ("ChangeActor", r#"{"attributes":MAP_65}"#, "/attributes"),
    ("ChangeActor", r#"{"attributes":{"":"v"}}"#, "/attributes"),
    ("ChangeActor", r#"{"attributes":{"a/b":""}}"#, "/attributes/a~1b"),
    ("ChangeActor", r#"{"attributes":{"a":"1","a":"2","b":"3"}}"#, "/attributes/a"),
    ("ChangeActor", r#"{"links":MAP_65}"#, "/links"),
    ("ChangeActor", r#"{"links":{"a":null}}"#, "/links/a"),
    ("ChangeActor", r#"{"links":{"a":"LONG"}}"#, "/links/a"),
    ("ChangeActor", r#"{"disabled":0}"#, "/disabled"),
    ("ChangeActor", r#"{"revision":18446744073709551616}"#, "/revision"),
    ("CreateKey", r#"{}"#, "/name"),
    ("CreateKey", r#"{"name":"a","note":""}"#, "/note"),
    ("CreateKey", r#"{"name":"a","scope":[""]}"#, "/scope/0"),
    ("EndKey", r#"{"ends":-1}"#, "/ends"),
    ("EndKey", r#"{"ends":1.0}"#, "/ends"),
    ("EndKey", r#"{"ends":"01"}"#, "/ends"),
    ("SetPolicies", r#"{"instead_of":""}"#, "/policies"),
    ("SetPolicies", r#"{"policies":"","instead_of":null}"#, "/instead_of"),
    ("Login", r#"{"name":"a","password":"LONG"}"#, "/password"),
    ("Login", r#"{"name":"a","password":["hunter2"]}"#, "/password"),
    ("Login", r#"{"name":"a","password":"hunter2\ud800"}"#, "/password"),
    ("Login", r#"{"name":"a","password":"p","code":123456}"#, "/code"),
    ("Login", r#"{"name":"a","password":"p","question":"q"}"#, "/answer"),
    ("SetOwnLogin", r#"{"answer":{}}"#, "/question"),
    ("SetOwnLogin", r#"{"current_password":null}"#, "/current_password"),
    ("BeginPasskeyLogin", r#"{"name":""}"#, "/name"),
    ("LoginWithPasskey", r#"{"question":"q","answer":"hunter2"}"#, "/answer"),
    ("LoginWithPasskey", r#"{"question":"q","answer":[]}"#, "/answer"),
    ("CreateOwnPasskey", r#"{"question":"q"}"#, "/answer"),
    ("RedeemTicket", r#"{"ticket":"t","word":""}"#, "/word"),
    ("SetIssuer", r#"{}"#, "/url"),
    ("SetIssuer", r#"{"url":"u","audiences":LIST_257}"#, "/audiences"),
    ("SetIssuer", r#"{"url":"u","role_names":MAP_257}"#, "/role_names"),
    ("SetIssuer", r#"{"url":"u","role_names":{"g":"a b"}}"#, "/role_names/g"),
    ("SetIssuer", r#"{"url":"u","secret":["hunter2"]}"#, "/secret"),
    ("SetIssuer", r#"{"url":"u","max_age":"60"}"#, "/max_age"),
    ("SetIssuer", r#"{"url":"u","max_age":4294967296}"#, "/max_age"),
    ("SetIssuer", r#"{"url":"u","max_age":60}"#, "/client"),
    ("SetIssuer", r#"{"url":"u","redirect":"r"}"#, "/client"),
    ("SetIssuer", r#"{"url":"u","client":"c"}"#, "/redirect"),
    ("SetIssuer", r#"{"url":"u","client":"c","redirect":"r","scopes":["a",1]}"#, "/scopes/1"),
];

#[test]
fn malformed_bodies_are_rejected_with_a_pointer_and_without_their_values() {
    for (schema, body, pointer) in MALFORMED_BODIES {
        let result = parse(schema, body);
        let Err(ApiError::Invalid { location, detail }) = result else {
            panic!("{schema} {body}: {result:?}");
        };
        assert_eq!(
            location,
            ErrorLocation::Pointer((*pointer).to_owned()),
            "{schema} {body}"
        );
        assert!(!detail.contains("hunter2"), "{schema} {body}: {detail}");
    }
}

#[rustfmt::skip]
const VALID_BODIES: &[(&str, &str)] = &[
    ("OpenAccess", r#"{"name":"a","proof":"p"}"#),
    ("CreateActor", r#"{"name":"a","kind":"program","roles":LIST_64,"attributes":MAP_64}"#),
    ("EndKey", r#"{"ends":18446744073709551615}"#),
    ("EndKey", r#"{"ends":"18446744073709551615"}"#),
    ("SetPolicies", r#"{"policies":"LONG","instead_of":""}"#),
    ("SetOwnLogin", r#"{"question":"LONG","answer":{},"factor":"LONG"}"#),
    ("SetIssuer", r#"{"url":"u","audiences":LIST_256,"role_names":MAP_256}"#),
    ("SetIssuer", r#"{"url":"u","role_names":{"g":"a","g":"LONG"},"scopes":null}"#),
];

#[test]
fn bodies_at_the_limits_are_accepted() {
    for (schema, body) in VALID_BODIES {
        assert_eq!(parse(schema, body), Ok(()), "{schema} {body}");
    }
}

#[test]
fn the_last_subject_for_an_issuer_applies_and_an_empty_one_removes_the_link() {
    let body: ChangeActor = from_body(br#"{"links":{"a":"1","a":"","b":"2"}}"#).unwrap();
    let expected = [("a".to_owned(), None), ("b".to_owned(), Some("2".to_owned()))];
    assert_eq!(UserChange::from(body).links, expected.into());
}

#[test]
fn a_passkey_response_is_passed_on_unchanged() {
    let body: LoginWithPasskey = from_body(br#"{"question":"q","answer": { "b":1e0, "a":null }}"#).unwrap();
    assert_eq!(body.answer.0, r#"{ "b":1e0, "a":null }"#);
}
