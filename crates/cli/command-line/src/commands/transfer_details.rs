//! The options with which the `transfer` commands state a payment's parties and attributes.

use anyhow::{Result, anyhow, bail};
use clap::Args;
use gateway::StatedPayment;
use payments::details::{Field, Part, Party, PaymentDetails, Role};

#[derive(Debug, Args)]
pub struct DetailArgs {
    /// One field of the payee, such as name='Ann Example'. May be repeated. The fields are name, account_number, bank,
    /// bank_name, bank_address, address, post_code, town, country and country_of_residence.
    #[arg(long, value_name = "FIELD=TEXT", value_parser = parse_part)]
    creditor: Vec<(Part, String)>,
    /// One field of the payer, as for --creditor.
    #[arg(long, value_name = "FIELD=TEXT", value_parser = parse_part)]
    debtor: Vec<(Part, String)>,
    /// Free text for the payee.
    #[arg(long, value_name = "TEXT")]
    remittance: Option<String>,
    /// The payer's id for the payment, which travels to the payee.
    #[arg(long, value_name = "ID")]
    end_to_end_id: Option<String>,
    /// The purpose code of ISO 20022, such as SALA.
    #[arg(long, value_name = "CODE")]
    purpose: Option<String>,
}

fn parse_part(argument: &str) -> Result<(Part, String), String> {
    let parsed = argument.split_once('=').and_then(|(name, text)| {
        let part = Part::ALL.iter().find(|it| it.name() == name)?;
        Some((*part, text.to_owned()))
    });
    parsed.ok_or_else(|| format!("write FIELD=TEXT, with one of {}", Party::FIELD_NAMES.join(", ")))
}

impl DetailArgs {
    pub fn to_details(&self) -> Result<PaymentDetails> {
        let mut details = PaymentDetails {
            debtor: None,
            creditor: None,
            remittance: self.remittance.clone(),
            end_to_end_id: self.end_to_end_id.clone(),
            purpose: self.purpose.clone(),
        };
        for (role, parts) in [(Role::Debtor, &self.debtor), (Role::Creditor, &self.creditor)] {
            for (part, text) in parts {
                let field = Field::Party(role, *part);
                if details.get(field).is_some() {
                    bail!("--{}: {} is given twice", role.name(), part.name());
                }
                details.set(field, text.clone());
            }
        }
        Ok(details)
    }

    /// The `metadata_json` of a gRPC request, with the details under their canonical keys. A writer of 0.5.0 would drop the
    /// message's own `details`, and book the payment without screening its parties.
    pub fn to_metadata_json(&self, metadata: Option<&str>, reference: Option<&str>) -> Result<String> {
        let details = self.to_details()?;
        let mut json = metadata.unwrap_or_default().to_owned();
        if details != PaymentDetails::EMPTY {
            let own = metadata.map(StatedPayment::from_client).transpose();
            let own = own.map_err(|problem| anyhow!("--metadata: {problem}"))?;
            if let Some(stated) = StatedPayment::with_details(details.texts(), own)? {
                stated.json().clone_into(&mut json);
            }
        }
        match reference {
            Some(reference) => wire::reference::join(reference, &json)
                .ok_or_else(|| anyhow!("--reference: must not contain a line break")),
            None => Ok(json),
        }
    }
}
