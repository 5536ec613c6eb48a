//! Reads ISO 20022 `pain.001`, versions 001.03 to 001.13. This module must not depend on the mapping or the
//! ledger.
//!
//! The parser is lenient where no information is lost. Every version accepts any namespace URI that names the
//! message, any prefix, `BIC` or `BICFI`, a plain date or the date/time choice, and missing optional groups.
//! An error in one payment becomes an issue of that payment. An error that makes ids or sums ambiguous
//! rejects the whole file.

mod agents;
mod batch;
mod related;
mod remittance;

use crate::readers::verified_file::VerifiedFile;
use bank_files::xml::{Cursor, Tag};
use payment_model::walk::{self};
use payment_model::{
    AccountRef, Batch, Decimal, DeclaredTotals, Initiation, Issue, LocatedError, Pain001Version, Party,
    PaymentFile, PaymentsError, Progress, Proxy, Reason, SourceFormat, StatedAccount, Visitor, identifiers,
};
use text_input::{NamedEncoding, TextReader};

/// Each payment repeats the parties and issues of its batch and of the group header. A file may repeat this much for
/// each payment, and [`REPEATED_EXTRA_BYTES_MAX`] in addition.
const REPEATED_BYTES_PER_PAYMENT_MAX: usize = 4 << 10;
const REPEATED_EXTRA_BYTES_MAX: usize = 64 << 20;

/// Reads a whole file into memory. Nothing is booked until all of it has been read, because the control sums
/// must be checked first.
///
/// # Errors
/// Fails on an invalid encoding, malformed XML, an unsupported message or version, a missing `MsgId`, or
/// duplicate elements.
pub fn read_pain001(bytes: &[u8], progress: &mut dyn FnMut(Progress)) -> Result<Initiation, PaymentsError> {
    let text = TextReader::new(bytes, NamedEncoding::choose(bytes, None)?);
    walk::collect_payments(bytes.len() as u64, progress, |visitor| {
        parse_stream(text, visitor)
    })
}

/// A pain.001 file that is re-read on every walk.
pub(crate) struct Pain001File {
    pub(crate) source_file: VerifiedFile,
    /// For a file that declares none.
    pub(crate) encoding: Option<NamedEncoding>,
}

impl PaymentFile for Pain001File {
    fn is_csv(&self) -> bool {
        false
    }

    fn walk(&mut self, visitor: &mut Visitor<'_>) -> Result<Initiation, PaymentsError> {
        let encoding = NamedEncoding::choose(&self.source_file.head, self.encoding)?;
        parse_stream(TextReader::new(self.source_file.reader()?, encoding), visitor)
    }
}

/// Passes each payment to `visitor` as it is read, holding only one at a time.
fn parse_stream(text: TextReader<'_>, visitor: &mut Visitor<'_>) -> Result<Initiation, PaymentsError> {
    let mut cursor = Cursor::new(text);
    let mut initiation = None;
    let mut root_error = None;
    let mut other_document = None;
    cursor.visit_descendants(|cur, tag| {
        let line = cur.line();
        root_error.get_or_insert_with(|| {
            let namespace = cur.namespace_of(tag).unwrap_or_default();
            let (name, hint) = (tag.name(), other_format_hint(&namespace));
            format!("root element {name:?} is not a pain.001 Document{hint}")
        });
        if tag.name() != "Document" {
            return Ok(());
        }
        let document_uri = message_uri(cur, tag);
        // Envelopes may nest unrelated documents. Only a `Document` at or just below the root is assumed to
        // hold payments.
        let is_unrelated = cur.depth() > 2
            && !document_uri
                .as_deref()
                .is_some_and(|uri| uri.contains("pain.001"));
        if is_unrelated {
            other_document = other_document.take().or(document_uri.map(|uri| (line, uri)));
            return Ok(());
        }
        if initiation.is_some() {
            return Err(cur.malformed_error("found a second Document; put each one in its own file"));
        }
        let version =
            parse_version(document_uri.as_deref()).map_err(|text| unknown_message_error(line, text))?;
        initiation = Some(parse_document(cur, tag, version, visitor)?);
        Ok(())
    })?;
    if let Some(file) = initiation {
        return Ok(file);
    }
    let text = match (other_document, root_error) {
        (Some((line, uri)), _) => match parse_version(Some(&uri)) {
            Err(text) => return Err(unknown_message_error(line, text)),
            Ok(_) => "there is no Document element".to_owned(),
        },
        (None, Some(root_error)) => return Err(unknown_message_error(1, root_error)),
        (None, None) => "there is no Document element".to_owned(),
    };
    Err(unknown_message_error(cursor.line(), text))
}

fn unknown_message_error(line: u64, text: String) -> PaymentsError {
    PaymentsError::UnknownMessage(LocatedError::new(line, "", text))
}

/// Returns the URI that identifies a `Document`'s message type: its namespace or its schema location.
fn message_uri(cursor: &Cursor<'_>, tag: &Tag) -> Option<String> {
    let namespace = cursor.namespace_of(tag);
    let schema_location = tag
        .attribute("schemaLocation")
        .or_else(|| tag.attribute("noNamespaceSchemaLocation"));
    let names_message = |uri: &String| uri.contains("pain.");
    namespace
        .clone()
        .filter(names_message)
        .or(schema_location)
        .or(namespace)
}

fn parse_document(
    cursor: &mut Cursor<'_>,
    tag: &Tag,
    version: Pain001Version,
    visitor: &mut Visitor<'_>,
) -> Result<Initiation, PaymentsError> {
    let line = cursor.line();
    cursor.restrict_to_namespace(cursor.namespace_of(tag));
    let mut file = None;
    cursor.visit_children(|cursor, tag| match tag.name() {
        "CstmrCdtTrfInitn" if file.is_none() => {
            file = Some(parse_initiation(cursor, version, visitor)?);
            Ok(())
        }
        other => {
            let text = format!("found {other:?} where one CstmrCdtTrfInitn is expected");
            Err(unknown_message_error(cursor.line(), text))
        }
    })?;
    cursor.restrict_to_namespace(None);
    file.ok_or_else(|| unknown_message_error(line, "Document contains no CstmrCdtTrfInitn".to_owned()))
}

/// Other XML formats that users may submit by mistake, keyed by a part of their namespace.
const OTHER_FORMATS: &[(&str, &str)] = &[
    ("camt.052", "an account report (camt.052)"),
    ("camt.053", "an account statement (camt.053)"),
    ("camt.054", "a debit/credit notification (camt.054)"),
    ("pain.002", "a status report (pain.002)"),
    ("pain.008", "direct debits (pain.008)"),
    ("pacs.", "an interbank message (pacs)"),
    (
        "office:spreadsheet",
        "a spreadsheet; save the sheet as CSV (UTF-8)",
    ),
];

fn other_format_hint(namespace: &str) -> String {
    let known = OTHER_FORMATS.iter().find(|(name, _)| namespace.contains(name));
    known.map_or(String::new(), |(_, what)| format!(", but {what}"))
}

/// Accepts `…pain.001.001.NN` anywhere in the URI, because some banks embed the name in their own scheme.
fn parse_version(uri: Option<&str>) -> Result<Pain001Version, String> {
    let Some(uri) = uri else {
        return Err("Document has no namespace, so its message and version are unknown".to_owned());
    };
    let german_variants = [2, 3].into_iter().filter_map(Pain001Version::german_variant);
    if let Some(version) = german_variants
        .into_iter()
        .find(|version| uri.contains(&version.message_name()))
    {
        return Ok(version);
    }
    let Some((_, suffix)) = uri.split_once("pain.001.001.") else {
        let hint = other_format_hint(uri);
        return Err(format!("namespace {uri:?} is not pain.001.001.03 to .13{hint}"));
    };
    let digits: String = suffix.chars().take_while(char::is_ascii_digit).take(4).collect();
    digits
        .parse()
        .ok()
        .filter(|_| digits.len() == 2)
        .and_then(Pain001Version::new)
        .ok_or_else(|| format!("version pain.001.001.{digits} is not supported; use 03 to 13"))
}

/// The unparsed count and control sum of a group or batch, with their line numbers.
#[derive(Default)]
struct RawTotals {
    count: Option<String>,
    count_line: u64,
    sum: Option<String>,
    sum_line: u64,
}

impl RawTotals {
    fn read_count(&mut self, cursor: &mut Cursor<'_>) -> Result<(), PaymentsError> {
        self.count_line = cursor.line();
        cursor.read_text_into(&mut self.count)
    }

    fn read_sum(&mut self, cursor: &mut Cursor<'_>) -> Result<(), PaymentsError> {
        self.sum_line = cursor.line();
        cursor.read_text_into(&mut self.sum)
    }
}

#[derive(Default)]
struct GroupHeader {
    message_id: Option<String>,
    created: Option<String>,
    initiator: Party,
    /// What each batch starts with: the texts of the forwarding agent.
    batch_template: Batch,
    issues: Vec<Issue>,
    declared_totals: DeclaredTotals,
}

#[derive(Default)]
struct RepeatedText {
    payment_count: usize,
    bytes: usize,
}

impl RepeatedText {
    fn add(&mut self, header: &impl serde::Serialize, times: usize, line: u64) -> Result<(), PaymentsError> {
        let size = postcard::serialized_size(header).map_err(std::io::Error::other)?;
        self.bytes += size * times;
        if self.bytes <= REPEATED_EXTRA_BYTES_MAX + self.payment_count * REPEATED_BYTES_PER_PAYMENT_MAX {
            return Ok(());
        }
        let text = format!(
            "{times} payments repeat the {size} bytes of this header, and the limit is \
             {REPEATED_BYTES_PER_PAYMENT_MAX} bytes each plus {} MiB; shorten its names and addresses",
            REPEATED_EXTRA_BYTES_MAX >> 20
        );
        Err(PaymentsError::Xml(LocatedError::new(line, "", text)))
    }
}

fn parse_initiation(
    cursor: &mut Cursor<'_>,
    version: Pain001Version,
    visitor: &mut Visitor<'_>,
) -> Result<Initiation, PaymentsError> {
    let mut header: Option<GroupHeader> = None;
    let mut batch_count = 0;
    let (mut repeated, mut header_line) = (RepeatedText::default(), 0);
    cursor.visit_children(|cursor, tag| {
        match tag.name() {
            "GrpHdr" if header.is_some() => return Err(cursor.content_error("occurs twice")),
            "GrpHdr" => {
                header_line = cursor.line();
                let parsed = parse_group_header(cursor)?;
                if batch_count > 0 && parsed.batch_template != Batch::default() {
                    return Err(
                        cursor.content_error("GrpHdr has a FwdgAgt, so it must come before the payments")
                    );
                }
                header = Some(parsed);
            }
            "PmtInf" => {
                cursor.append_index_to_path(batch_count + 1);
                let template = header
                    .as_ref()
                    .map(|it| it.batch_template.clone())
                    .unwrap_or_default();
                let (batch, payment_count) = batch::parse_batch(cursor, template, batch_count, visitor)?;
                repeated.payment_count += payment_count;
                repeated.add(&batch, payment_count, batch.line)?;
                visitor(walk::WalkEvent::BatchEnd(batch_count, &batch))?;
                batch_count += 1;
            }
            _ => {}
        }
        Ok(())
    })?;
    let Some(header) = header else {
        return Err(cursor.content_error("GrpHdr is missing"));
    };
    let Some(message_id) = header.message_id else {
        return Err(cursor.content_error("GrpHdr/MsgId is missing; it is required to identify the payments"));
    };
    if batch_count == 0 {
        return Err(cursor.content_error("PmtInf is missing, so the file contains no payments"));
    }
    let shared = (&header.initiator, &header.created, &header.issues);
    repeated.add(&shared, repeated.payment_count, header_line)?;
    Ok(Initiation {
        source: SourceFormat::Pain001(version),
        message_id,
        created: header.created,
        initiator: header.initiator,
        declared_totals: header.declared_totals,
        batches: Vec::new(),
        issues: header.issues,
        notes: Vec::new(),
    })
}

fn parse_group_header(cursor: &mut Cursor<'_>) -> Result<GroupHeader, PaymentsError> {
    let mut header = GroupHeader::default();
    let mut raw_totals = RawTotals::default();
    let unique_children = ["MsgId", "CreDtTm", "NbOfTxs", "CtrlSum", "InitgPty"];
    cursor.visit_unique_children(&unique_children, |cursor, tag| match tag.name() {
        "MsgId" => read_id_into(cursor, &mut header.message_id),
        "CreDtTm" => cursor.read_text_into(&mut header.created),
        "NbOfTxs" => raw_totals.read_count(cursor),
        "CtrlSum" => raw_totals.read_sum(cursor),
        "InitgPty" => {
            header.initiator = parse_party(cursor)?;
            Ok(())
        }
        "FwdgAgt" => batch::read_agent_of_batch(cursor, "forwarding_agent", &mut header.batch_template),
        _ => Ok(()),
    })?;
    header.declared_totals = parse_declared_totals(cursor, "GrpHdr", raw_totals, &mut header.issues);
    Ok(header)
}

/// Parses the declared count and sum. An invalid one cannot be checked, so it rejects its group or batch.
fn parse_declared_totals(
    cursor: &Cursor<'_>,
    element: &str,
    raw_totals: RawTotals,
    issues: &mut Vec<Issue>,
) -> DeclaredTotals {
    let mut declared = DeclaredTotals::default();
    let mut add_issue = |line, name: &str, reason, text| {
        issues.push(Issue {
            line,
            path: format!("{}/{element}/{name}", cursor.path()),
            reason,
            text,
        });
    };
    if let Some(count) = raw_totals.count {
        declared.count_line = raw_totals.count_line;
        declared.count = count.parse().ok();
        if declared.count.is_none() {
            let text = format!("{count:?} is not a valid count");
            add_issue(raw_totals.count_line, "NbOfTxs", Reason::PaymentCount, text);
        }
    }
    if let Some(sum) = raw_totals.sum {
        declared.sum_line = raw_totals.sum_line;
        match Decimal::parse_xml(&sum) {
            Ok(sum) => declared.sum = Some(sum),
            Err(error) => {
                let text = format!("{sum:?} {error}");
                add_issue(raw_totals.sum_line, "CtrlSum", Reason::ControlSum, text);
            }
        }
    }
    declared
}

fn issue_at(cursor: &mut Cursor<'_>, element: &str, reason: Reason, text: String) -> Issue {
    let line = cursor.line();
    let path = if element.is_empty() {
        cursor.path().to_owned()
    } else {
        format!("{}/{element}", cursor.path())
    };
    Issue {
        line,
        path,
        reason,
        text,
    }
}

/// Reads an identifier of at most 35 characters. Identifiers are hashed into transfer ids and echoed in the
/// status report.
fn read_id_into(cursor: &mut Cursor<'_>, target: &mut Option<String>) -> Result<(), PaymentsError> {
    let path = cursor.path().to_owned();
    cursor.read_text_into(target)?;
    if target.as_ref().is_some_and(|id| id.chars().count() > 35) {
        let line = cursor.line();
        return Err(PaymentsError::Content(LocatedError::new(
            line,
            path,
            "is longer than 35 characters",
        )));
    }
    Ok(())
}

fn parse_party(cursor: &mut Cursor<'_>) -> Result<Party, PaymentsError> {
    let mut party = Party::default();
    cursor.visit_unique_children(&["Nm", "Id"], |cursor, tag| match tag.name() {
        "Nm" => cursor.read_text_into(&mut party.name),
        "PstlAdr" => crate::readers::postal_address::read(cursor, &mut party),
        "CtryOfRes" => cursor.collect_texts(&[], &mut party.countries_of_residence),
        // Id/OrgId|PrvtId/{AnyBIC, BICOrBEI, LEI, Othr/Id}: the first one is enough to distinguish parties.
        "Id" => cursor.visit_unique_children(&["OrgId", "PrvtId"], |cursor, _| {
            cursor.visit_unique_children(&["AnyBIC", "BICOrBEI", "LEI"], |cursor, tag| match tag.name() {
                "AnyBIC" | "BICOrBEI" => {
                    read_text_if_unset(cursor, &mut party.bic)?;
                    party.id = party.id.take().or_else(|| party.bic.clone());
                    Ok(())
                }
                "LEI" => read_text_if_unset(cursor, &mut party.id),
                "Othr" => cursor.visit_unique_children(&["Id"], |cursor, tag| match tag.name() {
                    "Id" => read_text_if_unset(cursor, &mut party.id),
                    _ => Ok(()),
                }),
                _ => Ok(()),
            })
        }),
        element => related::read(cursor, element, &mut party.related),
    })?;
    Ok(party)
}

fn read_text_if_unset(cursor: &mut Cursor<'_>, target: &mut Option<String>) -> Result<(), PaymentsError> {
    let text = cursor.read_text()?;
    if target.is_none() && !text.is_empty() {
        *target = Some(text);
    }
    Ok(())
}

fn read_name_into(cursor: &mut Cursor<'_>, names: &mut Vec<String>) -> Result<(), PaymentsError> {
    names.push(cursor.read_text()?);
    Ok(())
}

/// Reads the choice between a standard code and a proprietary one.
fn read_code_into(cursor: &mut Cursor<'_>, target: &mut Option<String>) -> Result<(), PaymentsError> {
    cursor.visit_unique_children(&["Cd", "Prtry"], |cursor, tag| match tag.name() {
        "Cd" | "Prtry" => cursor.read_text_into(target),
        _ => Ok(()),
    })
}

fn parse_proxy(cursor: &mut Cursor<'_>) -> Result<Option<Proxy>, PaymentsError> {
    let (mut kind, mut id) = (None, None);
    cursor.visit_unique_children(&["Tp", "Id"], |cursor, tag| match tag.name() {
        "Tp" => read_code_into(cursor, &mut kind),
        "Id" => cursor.read_text_into(&mut id),
        _ => Ok(()),
    })?;
    Ok(id.map(|id| Proxy { kind, id }))
}

fn parse_account(
    cursor: &mut Cursor<'_>,
    reason: Reason,
    issues: &mut Vec<Issue>,
    names: &mut Vec<String>,
) -> Result<StatedAccount, PaymentsError> {
    let mut stated = StatedAccount::default();
    let (mut iban, mut other_id, mut scheme) = (None, None, None);
    let account_path = cursor.path().to_owned();
    cursor.visit_unique_children(&["Id", "Ccy", "Prxy"], |cursor, tag| match tag.name() {
        "Id" => cursor.visit_unique_children(&["IBAN", "Othr"], |cursor, tag| match tag.name() {
            "IBAN" => cursor.read_text_into(&mut iban),
            "Othr" => cursor.visit_unique_children(&["Id", "SchmeNm"], |cursor, tag| match tag.name() {
                "Id" => cursor.read_text_into(&mut other_id),
                "SchmeNm" => cursor.visit_children(|cursor, _| cursor.read_text_into(&mut scheme)),
                _ => Ok(()),
            }),
            _ => Ok(()),
        }),
        "Ccy" => cursor.read_text_into(&mut stated.currency),
        "Nm" => read_name_into(cursor, names),
        "Prxy" => {
            stated.proxy = parse_proxy(cursor)?;
            Ok(())
        }
        _ => Ok(()),
    })?;
    let parsed = match (&iban, &other_id) {
        (Some(_), Some(_)) => return Err(cursor.content_error("both IBAN and Othr are given")),
        (Some(iban), None) => identifiers::parse_iban(iban)
            .map(AccountRef::Iban)
            .map_err(|error| (iban, error)),
        (None, Some(other)) => {
            AccountRef::other(scheme.as_deref().unwrap_or(""), other).map_err(|error| (other, error))
        }
        (None, None) => return Ok(stated),
    };
    match parsed {
        Ok(account) => stated.account = Some(account),
        Err((given, error)) => {
            let line = cursor.line();
            let path = format!("{account_path}/Id");
            issues.push(Issue {
                line,
                path,
                reason,
                text: format!("account {given:?} {error}"),
            });
        }
    }
    Ok(stated)
}
