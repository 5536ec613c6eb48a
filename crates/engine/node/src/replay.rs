//! The steps in which lost history is replayed, and the proofs that authenticate them.
//!
//! A proof is `version (1) · data key id (4) · MAC (32) · content`, in Base64. It holds the whole step with its original
//! ciphertext, so text keeps its owners and an erasure still reaches it. Replay lists store proofs, so their encoding is
//! a stored format.

use crate::IdempotencyMarkers;
use aws_lc_rs::{constant_time, digest};
use controls_state::compliance::Stamp;
use controls_state::recovery::Stop;
use data_encoding::BASE64;
use ledger::{
    Account, AccountId, CreateTransferResult, DatedTransfer, EncryptedMetadata, Events, LedgerDescription,
    TimestampNs, Transfer, TransferId,
};
pub use shards::Origin;
use shards::codec::{self, DayAttributes, enum_codec, struct_codec};
use storage::{KeyId, KeyRing};

const PROOF_VERSION: u8 = 1;
const MAC_CONTEXT: &[u8] = b"replay proof";
const MAC_BYTES: usize = 32;

/// The most proofs in one batch.
pub const BATCH_PROOFS_MAX: usize = 1_000;

/// One chain, or one other effect, of lost history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub origin: Origin,
    /// The actor number of the original maker, or 0 for the system.
    pub maker: u64,
    /// The idempotency key of the original request.
    pub markers: Option<IdempotencyMarkers>,
    pub effect: Effect,
}
struct_codec! { Step { origin, maker, markers, effect } }

/// What a step did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    Described(LedgerDescription),
    Accounts(Events<Account>),
    /// A balancing transfer has the amount that it moved.
    Transfers {
        chain: Events<Transfer>,
        is_refund: bool,
    },
    /// A transfer was refused, which used up its id.
    Failed(Transfer, CreateTransferResult),
    /// A scheduled transfer was cancelled or refused.
    Stopped(TransferId, CreateTransferResult),
    /// A scheduled transfer ran. It has the amount that it moved.
    Executed(Transfer),
    Expired(TransferId),
    Labeled(AccountId, EncryptedMetadata),
    /// The fields of a [`records::NumberEntry`].
    Numbered {
        account: AccountId,
        hash: u128,
        number: EncryptedMetadata,
    },
}
enum_codec! {
    Effect {
        1 => Described(ledger),
        2 => Accounts(chain),
        3 => Transfers { chain, is_refund },
        4 => Failed(transfer, result),
        5 => Stopped(id, result),
        6 => Executed(transfer),
        7 => Expired(id),
        8 => Labeled(account, label),
        9 => Numbered { account, hash, number },
    }
}

/// A replayed transfer as it is stored, and when it was first booked. The journal stores lists of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rebooked {
    pub transfer: DatedTransfer,
    pub first_booked_at: TimestampNs,
}

impl Rebooked {
    #[must_use]
    pub fn encode_list(list: &[Self]) -> Vec<u8> {
        let times = Vec::from_iter(list.iter().map(|it| (it.transfer.transfer, it.first_booked_at)));
        codec::encode(&(times, DayAttributes::from_iter(list.iter().map(|it| it.transfer))))
    }

    #[must_use]
    pub fn decode_list(bytes: &[u8]) -> Option<Vec<Self>> {
        let (times, days): (Vec<(Transfer, TimestampNs)>, DayAttributes) = codec::decode(bytes).ok()?;
        let list = times.into_iter().map(|(transfer, first_booked_at)| Self {
            transfer: days.add_to(transfer),
            first_booked_at,
        });
        Some(list.collect())
    }
}

/// What became of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepResult {
    Done,
    /// The ledger has this effect already.
    Exists,
    /// The step ends a transfer that was not replayed.
    Skipped,
    /// The step does not fit, for the reason with this name. It used no id.
    Refused(String),
    /// Something else has happened since, as described.
    Differs(String),
}
enum_codec! { StepResult { 1 => Done, 2 => Exists, 3 => Skipped, 4 => Refused(reason), 5 => Differs(what) } }

/// The result of a chain that exists in part. The ledger compares a repeated chain only up to its first existing event.
pub const DIFFERENT_CHAIN: &str = "exists_with_different_chain";

/// How a step differs if its idempotency key now belongs to another request.
pub const KEY_REUSED: &str = "not replayed, because another request has used its idempotency key";

/// The shortest chain that starts with this event: itself, and an unlinked copy if it is linked. If its id is in use, the chain
/// creates nothing, and its first result says whether the stored event is the same.
pub fn comparison_chain<E: Clone + PartialEq>(event: &E, unlink: fn(&mut E)) -> Vec<E> {
    let mut chain = vec![event.clone(), event.clone()];
    unlink(&mut chain[1]);
    chain.dedup();
    chain
}

impl StepResult {
    /// Whether a refusal with this reason means that something else has got the step's id. What builds on the step must then
    /// not be replayed.
    #[must_use]
    pub fn is_conflict(reason: &str) -> bool {
        reason.starts_with("exists_with_different")
    }

    /// The result of a chain whose events have the results with these names.
    pub(crate) fn from_names(names: impl IntoIterator<Item = &'static str>) -> Self {
        match names
            .into_iter()
            .find(|name| *name != CreateTransferResult::LinkedEventFailed.name())
        {
            Some("created" | "described") => Self::Done,
            Some("exists" | "unchanged") => Self::Exists,
            other => Self::Refused(other.unwrap_or_default().to_owned()),
        }
    }
}

impl Step {
    /// The id whose shard applies the step, or `None` for shard 0.
    pub(crate) fn home_id(&self) -> Option<u128> {
        match &self.effect {
            Effect::Described(_) | Effect::Labeled(..) | Effect::Numbered { .. } => None,
            Effect::Accounts(chain) => chain.events.first().map(|it| it.id.0),
            Effect::Transfers { chain, .. } => chain.events.first().map(|it| it.id.0),
            Effect::Failed(Transfer { id, .. }, _)
            | Effect::Stopped(id, _)
            | Effect::Executed(Transfer { id, .. })
            | Effect::Expired(id) => Some(id.0),
        }
    }

    /// The restriction that the step amounts to, if it stops a scheduled transfer.
    #[must_use]
    pub fn to_stop(&self) -> Option<Stop> {
        let Effect::Stopped(id, result) = self.effect else {
            return None;
        };
        Some(Stop {
            id: id.0,
            result: result.code(),
            shard: self.origin.shard.0,
            ended: Stamp {
                by: self.maker,
                at: self.origin.at.0,
            },
        })
    }
}

/// A step with its place in a replay list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    /// The ledger and the timeline on which the step happened.
    pub timeline: String,
    /// SHA-256 of what the list shows for the step.
    pub shown_sha256: Vec<u8>,
    /// The maker's name, if there is one.
    pub maker: Option<String>,
    pub step: Step,
    /// The holds and scheduled transfers of this step that a later one decides.
    pub decided_later: Vec<u128>,
    /// The later step that cancels or refuses the transfer which this one schedules.
    pub stopped_by: Option<Step>,
}
struct_codec! { Proof { timeline, shown_sha256, maker, step, decided_later, stopped_by } }

/// The parts of a proof's text.
struct SealedProof {
    key: KeyId,
    mac: [u8; MAC_BYTES],
    content: Vec<u8>,
}

impl SealedProof {
    fn parse(text: &str) -> Option<Self> {
        let bytes = BASE64.decode(text.as_bytes()).ok()?;
        let (key, rest) = bytes.strip_prefix(&[PROOF_VERSION])?.split_first_chunk()?;
        let (mac, content) = rest.split_first_chunk()?;
        Some(Self {
            key: KeyId(u32::from_le_bytes(*key)),
            mac: *mac,
            content: content.to_vec(),
        })
    }
}

impl Proof {
    /// Encodes the proof with a MAC under the current data key.
    #[must_use]
    pub fn seal(&self, keys: &KeyRing) -> String {
        let key = keys.current().derive(MAC_CONTEXT);
        let content = codec::encode(self);
        BASE64.encode(
            &[
                &[PROOF_VERSION][..],
                &key.id().0.to_le_bytes(),
                &key.mac(&content),
                &content,
            ]
            .concat(),
        )
    }

    /// Decodes a proof whose MAC is valid.
    #[must_use]
    pub fn open(text: &str, keys: &KeyRing) -> Option<Self> {
        let sealed = SealedProof::parse(text)?;
        let mac = keys
            .get(sealed.key)
            .ok()?
            .derive(MAC_CONTEXT)
            .mac(&sealed.content);
        constant_time::verify_slices_are_equal(&mac, &sealed.mac).ok()?;
        codec::decode(&sealed.content).ok()
    }

    /// Decodes a proof without checking its MAC, for a client that has no data key.
    #[must_use]
    pub fn peek(text: &str) -> Option<Self> {
        codec::decode(&SealedProof::parse(text)?.content).ok()
    }
}

/// SHA-256 of texts, in hexadecimal. It identifies a batch by its proofs, and a list by its batches.
#[must_use]
pub fn hash_all(texts: &[String]) -> String {
    let mut hash = digest::Context::new(&digest::SHA256);
    for text in texts {
        hash.update(&(text.len() as u64).to_le_bytes());
        hash.update(text.as_bytes());
    }
    storage::hex(hash.finish().as_ref())
}
