//! Parses the banks of a payment, which ISO 20022 calls agents.

use super::{read_code_into, read_name_into};
use crate::readers::postal_address;
use bank_files::xml::Cursor;
use payment_model::{Agent, AgentAddresses, Issue, Party, PaymentsError, Reason, identifiers};

/// Where the names and addresses of one bank go. Only sanctions screening reads them.
pub(super) struct AgentTexts<'a> {
    /// The bank's key in `addresses`.
    pub role: &'a str,
    pub names: &'a mut Vec<String>,
    pub addresses: &'a mut AgentAddresses,
}

impl AgentTexts<'_> {
    fn read(&mut self, cursor: &mut Cursor<'_>, element: &str) -> Result<(), PaymentsError> {
        match element {
            "Nm" => read_name_into(cursor, self.names),
            "PstlAdr" => {
                let mut bank = Party::default();
                postal_address::read(cursor, &mut bank)?;
                let address = self.addresses.entry(self.role.to_owned()).or_default();
                address.extend(bank.postal_address);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn read_branch(&mut self, cursor: &mut Cursor<'_>) -> Result<(), PaymentsError> {
        let role = format!("{}_branch", self.role);
        let mut branch = AgentTexts {
            role: &role,
            names: &mut *self.names,
            addresses: &mut *self.addresses,
        };
        cursor.visit_children(|cursor, tag| branch.read(cursor, tag.name()))
    }
}

/// Parses a bank. Its BIC element is `BIC` up to version 03 and `BICFI` afterwards; both are accepted in
/// every version.
pub(super) fn parse_agent(
    cursor: &mut Cursor<'_>,
    reason: Reason,
    issues: &mut Vec<Issue>,
    mut texts: AgentTexts<'_>,
) -> Result<Agent, PaymentsError> {
    let mut agent = Agent::default();
    let mut bic = None;
    cursor.visit_unique_children(&["FinInstnId"], |cursor, tag| match tag.name() {
        "FinInstnId" => {
            cursor.visit_unique_children(&["BIC", "BICFI", "ClrSysMmbId"], |cursor, tag| match tag.name() {
                "BIC" | "BICFI" => {
                    let path = cursor.path().to_owned();
                    cursor.read_text_into(&mut bic)?;
                    if let Some(text) = &bic {
                        match identifiers::parse_bic(text) {
                            Ok(bic) => agent.bic = Some(bic),
                            Err(error) => {
                                let line = cursor.line();
                                issues.push(Issue {
                                    line,
                                    path,
                                    reason,
                                    text: format!("{text:?} {error}"),
                                });
                            }
                        }
                    }
                    Ok(())
                }
                "ClrSysMmbId" => {
                    cursor.visit_unique_children(&["MmbId", "ClrSysId"], |cursor, tag| match tag.name() {
                        "MmbId" => cursor.read_text_into(&mut agent.member_id),
                        "ClrSysId" => read_code_into(cursor, &mut agent.clearing_system),
                        _ => Ok(()),
                    })
                }
                element => texts.read(cursor, element),
            })
        }
        "BrnchId" => texts.read_branch(cursor),
        _ => Ok(()),
    })?;
    Ok(agent)
}

/// Reads a bank that does not route the payment. Its BIC is added to `bics`.
pub(super) fn read_other_agent(
    cursor: &mut Cursor<'_>,
    mut texts: AgentTexts<'_>,
    bics: &mut Vec<String>,
) -> Result<(), PaymentsError> {
    cursor.visit_children(|cursor, tag| match tag.name() {
        "FinInstnId" => cursor.visit_children(|cursor, tag| match tag.name() {
            "BIC" | "BICFI" => cursor.collect_texts(&[], bics),
            element => texts.read(cursor, element),
        }),
        "BrnchId" => texts.read_branch(cursor),
        _ => Ok(()),
    })
}
