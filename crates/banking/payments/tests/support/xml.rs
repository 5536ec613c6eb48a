//! Test helpers for the XML that this crate writes: extracts text by path, and checks the schemas'
//! constraints.
#![allow(dead_code, reason = "each test file uses its part")]

use quick_xml::Reader;
use quick_xml::events::Event;

/// The schema order of each parent's children, limited to the elements that this crate writes.
const CHILD_ORDER: &[(&str, &[&str])] = &[
    (
        "Stmt",
        &["Id", "CreDtTm", "FrToDt", "Acct", "Bal", "TxsSummry", "Ntry"],
    ),
    (
        "Rpt",
        &["Id", "CreDtTm", "FrToDt", "Acct", "Bal", "TxsSummry", "Ntry"],
    ),
    ("Acct", &["Id", "Ccy", "Nm", "Ownr", "Svcr"]),
    ("DbtrAcct", &["Id", "Nm", "Prxy"]),
    ("CdtrAcct", &["Id", "Nm", "Prxy"]),
    ("Othr", &["Id", "SchmeNm"]),
    ("Prxy", &["Tp", "Id"]),
    (
        "Ntry",
        &[
            "NtryRef",
            "Amt",
            "CdtDbtInd",
            "Sts",
            "BookgDt",
            "ValDt",
            "AcctSvcrRef",
            "BkTxCd",
            "NtryDtls",
        ],
    ),
    ("NtryDtls", &["Btch", "TxDtls"]),
    ("Btch", &["MsgId", "PmtInfId", "NbOfTxs", "TtlAmt", "CdtDbtInd"]),
    (
        "TxDtls",
        &[
            "Refs",
            "Amt",
            "CdtDbtInd",
            "RltdPties",
            "RltdAgts",
            "Purp",
            "RmtInf",
            "AddtlTxInf",
        ],
    ),
    (
        "Refs",
        &[
            "MsgId",
            "AcctSvcrRef",
            "PmtInfId",
            "InstrId",
            "EndToEndId",
            "UETR",
        ],
    ),
    (
        "RltdPties",
        &["Dbtr", "DbtrAcct", "UltmtDbtr", "Cdtr", "CdtrAcct", "UltmtCdtr"],
    ),
    ("RltdAgts", &["DbtrAgt", "CdtrAgt"]),
    ("RmtInf", &["Ustrd", "Strd"]),
    ("CdtrRefInf", &["Tp", "Ref"]),
    ("Tp", &["CdOrPrtry", "Cd", "Prtry", "Issr"]),
];

/// The maximum text length by path suffix; the first match applies. Codes, dates and amounts are not listed,
/// because they are validated where they are formatted.
const CHARS_MAX: &[(&str, usize)] = &[
    ("Othr/Id", 34),
    ("Prxy/Id", 2_048),
    ("/Id", 35),
    ("Acct/Nm", 70),
    ("/Nm", 140),
    ("/Ustrd", 140),
    ("/AddtlTxInf", 500),
    ("/AddtlInf", 105),
    ("/Purp/Cd", 4),
    ("/Ref", 35),
    ("/Issr", 35),
    ("/Prtry", 35),
    ("/MmbId", 35),
    ("/MsgId", 35),
    ("/PmtInfId", 35),
    ("/InstrId", 35),
    ("/EndToEndId", 35),
    ("/AcctSvcrRef", 35),
    ("/OrgnlMsgId", 35),
    ("/OrgnlPmtInfId", 35),
    ("/OrgnlInstrId", 35),
    ("/OrgnlEndToEndId", 35),
];

/// Returns the path and text of each non-empty element, in order. Panics if the XML is malformed.
pub fn leaf_elements(xml: &str) -> Vec<(String, String)> {
    let mut leaves = Vec::new();
    visit_elements(xml, |path, text, _| {
        if !text.trim().is_empty() {
            leaves.push((path.to_owned(), text.trim().to_owned()));
        }
    });
    leaves
}

/// Returns the texts whose paths end with `suffix`.
pub fn texts_at<'a>(leaves: &'a [(String, String)], suffix: &str) -> Vec<&'a str> {
    leaves
        .iter()
        .filter(|(path, _)| path.ends_with(suffix))
        .map(|(_, text)| text.as_str())
        .collect()
}

/// Panics on a schema violation: an empty element, a text that is too long, or children out of order.
pub fn check_schema_constraints(xml: &str) {
    visit_elements(xml, |path, text, children| {
        let Some(parent) = path.rsplit('/').next() else {
            return;
        };
        if children.is_empty() {
            let unescaped = text
                .replace("&amp;", "&")
                .replace("&lt;", "<")
                .replace("&gt;", ">");
            let chars = unescaped.replace("&quot;", "\"").chars().count();
            assert!(!text.trim().is_empty(), "{path} is empty");
            let limit = CHARS_MAX.iter().find(|(suffix, _)| path.ends_with(suffix));
            assert!(
                limit.is_none_or(|(_, max)| chars <= *max),
                "{path} has {chars} characters"
            );
        } else if let Some((_, order)) = CHILD_ORDER.iter().find(|(name, _)| *name == parent) {
            let position = |child: &String| {
                let at = order.iter().position(|name| name == child);
                at.unwrap_or_else(|| panic!("{path} has {child}"))
            };
            assert!(children.iter().map(position).is_sorted(), "{path}: {children:?}");
        }
    });
}

/// Calls back at the end of every element with its path, its own text and the names of its children.
fn visit_elements(xml: &str, mut on_element_end: impl FnMut(&str, &str, &[String])) {
    let mut reader = Reader::from_str(xml);
    let mut open_elements: Vec<(String, String, Vec<String>)> = Vec::new();
    loop {
        match reader.read_event().expect("the XML is well-formed") {
            Event::Start(start) => {
                let name = start.local_name().into_inner().to_owned();
                if let Some((_, _, children)) = open_elements.last_mut() {
                    children.push(name.clone());
                }
                open_elements.push((name, String::new(), Vec::new()));
            }
            Event::End(_) => {
                let path: Vec<&str> = open_elements.iter().map(|(name, _, _)| name.as_str()).collect();
                let path = path.join("/");
                let (_, text, children) = open_elements.pop().expect("an end tag has a start tag");
                on_element_end(&path, &text, &children);
            }
            Event::Text(part) => {
                if let Some((_, text, _)) = open_elements.last_mut() {
                    text.push_str(&part.xml10_content());
                }
            }
            Event::GeneralRef(reference) => {
                if let Some((_, text, _)) = open_elements.last_mut() {
                    text.push_str(&format!("&{};", reference.xml10_content()));
                }
            }
            Event::Eof => break,
            _ => {}
        }
    }
    assert!(open_elements.is_empty(), "unclosed: {open_elements:?}");
}
