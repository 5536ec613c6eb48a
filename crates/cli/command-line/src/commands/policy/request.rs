//! The request that `policy explain` or a `policy test` case evaluates.

use anyhow::{Context, Result};
use clap::{Args, ValueEnum};
use gateway::{TrialAccount, TrialRequest};
use policy::Flags;
use serde::{Deserialize, Deserializer};
use std::net::IpAddr;

/// Omitted numbers default to 0.
#[derive(Clone, Debug, Default, Args, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RequestSpec {
    /// The ledger.
    #[arg(long)]
    pub ledger: Option<u32>,
    /// The amount in minor units. For a transaction, the sum that it debits from one account.
    #[arg(long)]
    #[serde(deserialize_with = "wide")]
    amount: Option<u128>,
    /// The transfer's code.
    #[arg(long)]
    code: Option<u16>,
    /// How many days ago the accounting date ended: 1 for yesterday.
    #[arg(long)]
    backdated_days: Option<u16>,
    /// A flag of the transfer or account. May be repeated.
    #[arg(long = "flag", value_name = "FLAG")]
    flags: Vec<Flag>,
    /// The account that is debited.
    #[arg(long)]
    #[serde(deserialize_with = "wide")]
    debit: Option<u128>,
    /// The debit account's `user_data_128`.
    #[arg(long)]
    #[serde(deserialize_with = "wide")]
    debit_owner: Option<u128>,
    /// The debit account's code.
    #[arg(long)]
    debit_code: Option<u16>,
    /// The account that is credited.
    #[arg(long)]
    #[serde(deserialize_with = "wide")]
    credit: Option<u128>,
    /// The credit account's `user_data_128`.
    #[arg(long)]
    #[serde(deserialize_with = "wide")]
    credit_owner: Option<u128>,
    /// The credit account's code.
    #[arg(long)]
    credit_code: Option<u16>,
    /// The account that is read or created.
    #[arg(long)]
    #[serde(deserialize_with = "wide")]
    account: Option<u128>,
    /// The account's `user_data_128`.
    #[arg(long)]
    #[serde(deserialize_with = "wide")]
    account_owner: Option<u128>,
    /// The account's code.
    #[arg(long)]
    account_code: Option<u16>,
    /// The client's address. Default: 127.0.0.1.
    #[arg(long)]
    network: Option<IpAddr>,
    /// The time of the request, in RFC 3339. Default: now.
    #[arg(long)]
    time: Option<jiff::Timestamp>,
    /// Minutes since the user presented a second factor. Default: they have not.
    #[arg(long)]
    second_factor_minutes: Option<u64>,
    /// Seconds since the user presented a second factor.
    #[arg(long, conflicts_with = "second_factor_minutes")]
    second_factor_seconds: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Flag {
    Pending,
    Post,
    Void,
    Balancing,
    Closing,
    Imported,
    Scheduled,
}

/// Deserializes a `u128` from an integer or a string. TOML's integers have 64 bits, so a larger number must
/// be written as a string.
fn wide<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u128>, D::Error> {
    let number = match toml::Value::deserialize(deserializer)? {
        toml::Value::Integer(number) => u128::try_from(number).ok(),
        toml::Value::String(text) => text.parse().ok(),
        _ => None,
    };
    number
        .map(Some)
        .ok_or_else(|| serde::de::Error::custom("must be a non-negative number"))
}

impl RequestSpec {
    pub fn to_trial(&self) -> Result<TrialRequest> {
        let account = |id, owner, code| TrialAccount { id, owner, code };
        let has_flag = |flag| self.flags.contains(&flag);
        let time_s = self.time.map(|time| u64::try_from(time.as_second()));
        let from_minutes = self.second_factor_minutes.map(|it| it.saturating_mul(60));
        Ok(TrialRequest {
            ledger: self.ledger,
            amount: self.amount,
            code: self.code,
            backdated_days: self.backdated_days,
            flags: Flags {
                pending: has_flag(Flag::Pending),
                post: has_flag(Flag::Post),
                void: has_flag(Flag::Void),
                balancing: has_flag(Flag::Balancing),
                closing: has_flag(Flag::Closing),
                imported: has_flag(Flag::Imported),
                scheduled: has_flag(Flag::Scheduled),
            },
            debit: account(self.debit, self.debit_owner, self.debit_code),
            credit: account(self.credit, self.credit_owner, self.credit_code),
            account: account(self.account, self.account_owner, self.account_code),
            network: self.network,
            time_s: time_s.transpose().context("time: is before 1970")?,
            second_factor_age_s: self.second_factor_seconds.or(from_minutes),
        })
    }
}
