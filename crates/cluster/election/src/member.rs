//! Election members: their names, addresses and roles, and their encoding in etcd. This module performs no
//! I/O.

use crate::ElectionError;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A member's name, unique within the ledger: 1 to 63 lower-case letters, digits or `-`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct MemberName(String);

impl MemberName {
    /// Validates a name.
    ///
    /// # Errors
    /// [`ElectionError::InvalidOption`] if the name has invalid characters or an invalid length.
    pub fn new(text: impl Into<String>) -> Result<Self, ElectionError> {
        let text = text.into();
        check_name("member.name", &text)?;
        Ok(Self(text))
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for MemberName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl TryFrom<String> for MemberName {
    type Error = ElectionError;

    fn try_from(text: String) -> Result<Self, ElectionError> {
        Self::new(text)
    }
}

impl From<MemberName> for String {
    fn from(name: MemberName) -> Self {
        name.0
    }
}

/// Names become part of etcd keys, so they must not contain characters with a special meaning there.
pub(crate) fn check_name(field: &'static str, text: &str) -> Result<(), ElectionError> {
    let is_allowed = |it: u8| it.is_ascii_lowercase() || it.is_ascii_digit() || it == b'-';
    if (1..=63).contains(&text.len()) && text.bytes().all(is_allowed) {
        return Ok(());
    }
    Err(ElectionError::InvalidOption {
        field,
        reason: format!("({text:?}) must be 1 to 63 lower-case letters, digits or `-`"),
    })
}

/// A node as published to the other members. Older versions ignore fields added by newer ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub name: MemberName,
    /// The `host:port` at which other nodes reach this node's gRPC API.
    pub grpc_address: String,
    /// The `host:port` of the node's REST API.
    pub rest_address: String,
    /// The `host:port` of the node's peer listener. `None` if peers use `grpc_address`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members_address: Option<String>,
    /// Whether the node may become the writer.
    pub may_write: bool,
    /// Identifies the node's data directory, which only one process can use at a time; empty if there is
    /// none. Joining with a given name and instance asserts that every earlier process with the same pair has
    /// exited.
    #[serde(default)]
    pub instance: String,
}

impl Member {
    /// Validates the addresses.
    ///
    /// # Errors
    /// [`ElectionError::InvalidOption`], naming the offending field.
    pub fn check(&self) -> Result<(), ElectionError> {
        let addresses = [
            ("member.grpc_address", Some(&self.grpc_address)),
            ("member.rest_address", Some(&self.rest_address)),
            ("member.members_address", self.members_address.as_ref()),
        ];
        for (field, address) in addresses {
            let Some(address) = address else { continue };
            let host_and_port = address.rsplit_once(':').filter(|(host, _)| !host.is_empty());
            if !host_and_port.is_some_and(|(_, port)| port.parse::<u16>().is_ok_and(|it| it > 0)) {
                let reason = format!("({address:?}) must be `host:port`");
                return Err(ElectionError::InvalidOption { field, reason });
            }
        }
        Ok(())
    }

    /// The `host:port` to use for traffic between members.
    #[must_use]
    pub fn peer_address(&self) -> &str {
        self.members_address.as_deref().unwrap_or(&self.grpc_address)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("strings and booleans always serialize")
    }
}

/// The record that a resigning writer leaves, so that its successor can report the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResignationRecord {
    /// The writer that resigned.
    pub name: MemberName,
    /// True if the writer could not continue; false if it was asked to hand over.
    pub stepped_down: bool,
}

/// A member's current role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Holds the writer key.
    Writer,
    /// Eligible to become the writer.
    Candidate,
    /// Never becomes the writer.
    Observer,
}

/// A member whose lease is alive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveMember {
    pub member: Member,
    pub role: Role,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member() -> Member {
        Member {
            name: MemberName::new("n1").unwrap(),
            grpc_address: "10.0.0.1:7400".into(),
            rest_address: "[::1]:7400".into(),
            members_address: Some("10.0.0.1:7401".into()),
            may_write: true,
            instance: String::new(),
        }
    }

    #[test]
    fn a_member_round_trips_and_unknown_fields_are_ignored() {
        let text = member().encode();
        assert_eq!(serde_json::from_slice::<Member>(&text).unwrap(), member());
        let text = String::from_utf8(text)
            .unwrap()
            .replacen('{', r#"{"zone":"a","#, 1);
        assert_eq!(serde_json::from_str::<Member>(&text).unwrap(), member());
        let text = text.replace("n1", "n/1");
        assert!(serde_json::from_str::<Member>(&text).is_err());
    }

    #[test]
    fn peers_use_the_grpc_address_when_there_is_no_members_address() {
        assert_eq!(member().peer_address(), "10.0.0.1:7401");
        let old_format =
            r#"{"name":"n1","grpc_address":"10.0.0.1:7400","rest_address":"10.0.0.1:7400","may_write":true}"#;
        let old_format: Member = serde_json::from_str(old_format).unwrap();
        assert_eq!(old_format.peer_address(), "10.0.0.1:7400");
        let text = String::from_utf8(old_format.encode()).unwrap();
        assert!(!text.contains("members_address"), "{text}");
    }

    #[test]
    fn invalid_names_and_addresses_are_rejected_by_field() {
        for name in ["", "N1", "n/1", "n 1", &"n".repeat(64)] {
            assert!(
                MemberName::new(name)
                    .unwrap_err()
                    .to_string()
                    .contains("`member.name`")
            );
        }
        for address in ["", "host", ":1", "host:", "host:0", "host:65536"] {
            let invalid = Member {
                rest_address: address.into(),
                ..member()
            };
            let error = invalid.check().unwrap_err().to_string();
            assert!(error.contains("`member.rest_address`"), "{error}");
            let invalid = Member {
                grpc_address: address.into(),
                ..member()
            };
            assert!(
                invalid
                    .check()
                    .unwrap_err()
                    .to_string()
                    .contains("`member.grpc_address`")
            );
            let invalid = Member {
                members_address: Some(address.into()),
                ..member()
            };
            let error = invalid.check().unwrap_err().to_string();
            assert!(error.contains("`member.members_address`"), "{error}");
        }
        assert_eq!(member().check(), Ok(()));
    }
}
