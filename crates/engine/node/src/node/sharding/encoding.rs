//! The encoding of the arguments and results of calls between shards.

use super::ShardStatus;
use super::own_shard::LedgerTotals;
use crate::{
    AccountEntryFilter, AccountView, BalanceAt, IdempotencyMarkers, NotAcrossShards, Page, Preconditions,
    Proposer, ReadError, Reply, Request, RequestBody, ScheduledPage, ScheduledTransferView, Screened, Share,
    StepsApplied, SubmitError, TransferRecord, TransferView, TrialBalanceLine, Withheld,
};
use controls_state::compliance::{ComplianceAction, Counter};
use controls_state::{Action, Reason, Refusal, WaitKind};
use history::{Filter, Order};
use ledger::{Account, ActorId, EncryptedMetadata, Events, Transfer, TransferId};
use records::RefundRefusal;
use shards::DecodeError;
use shards::codec::{Codec, enum_codec, struct_codec};
use std::time::{Duration, Instant};

struct_codec! { AccountEntryFilter { account, debits, credits } }
struct_codec! { AccountView { account, metadata, withheld } }
struct_codec! { BalanceAt { timestamp, balances, flags } }
struct_codec! { IdempotencyMarkers { key, request } }
struct_codec! { LedgerTotals { lines, other_shards } }
struct_codec! { Page<AccountView> { items, next_cursor } }
struct_codec! { Page<TransferView> { items, next_cursor } }
struct_codec! { Page<(ledger::Row, bool)> { items, next_cursor } }
struct_codec! { crate::TextCensus { transfers, shared_transfers, counterparties, indestructible } }
struct_codec! { ScheduledPage { items, next_cursor } }
struct_codec! { ShardStatus { height, in_doubt, in_doubt_since, open_attempts, backlog, faults } }
struct_codec! { StepsApplied { refusal, receipt } }
struct_codec! { TrialBalanceLine { code, account_count, balances } }
enum_codec! { NotAcrossShards { 1 => Chain, 2 => ReservedId, 3 => FirstShardOnly, 4 => Preview } }
enum_codec! { Withheld { 1 => Erased, 2 => KeyUnavailable } }

/// Implements [`Codec`] through a conversion to and from another type.
macro_rules! codec_via {
    ($name:ty, $via:ty, |$value:ident| $encode:expr, |$encoded:pat_param| $decode:expr) => {
        impl Codec for $name {
            fn write(&self, out: &mut Vec<u8>) {
                let $value = self;
                <$via>::write(&$encode, out);
            }

            fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
                let $encoded = <$via>::read(input)?;
                Option::ok_or($decode, DecodeError::Invalid(stringify!($name)))
            }
        }
    };
}

/// Announces the optional fields of a view. They precede an `Option`, which starts with 0 or 1.
const EXTENSION_TAG: u8 = 2;

fn write_extension<T: Codec + Default + PartialEq>(fields: &T, out: &mut Vec<u8>) {
    if *fields != T::default() {
        out.push(EXTENSION_TAG);
        fields.write(out);
    }
}

fn read_extension<T: Codec + Default>(input: &mut &[u8]) -> Result<T, DecodeError> {
    if input.first() != Some(&EXTENSION_TAG) {
        return Ok(T::default());
    }
    u8::read(input)?;
    T::read(input)
}

impl Codec for TransferView {
    fn write(&self, out: &mut Vec<u8>) {
        self.number.write(out);
        self.row.write(out);
        write_extension(&(self.transaction_id, self.reference.clone()), out);
        self.metadata.write(out);
        self.withheld.write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let (number, row) = Codec::read(input)?;
        let (transaction_id, reference) = read_extension(input)?;
        let (metadata, withheld) = Codec::read(input)?;
        Ok(Self {
            number,
            row,
            transaction_id,
            reference,
            metadata,
            withheld,
        })
    }
}

impl Codec for ScheduledTransferView {
    fn write(&self, out: &mut Vec<u8>) {
        self.transfer.write(out);
        self.accepted_at.write(out);
        write_extension(&self.reference, out);
        self.metadata.write(out);
        self.withheld.write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let (transfer, accepted_at) = Codec::read(input)?;
        let reference = read_extension(input)?;
        let (metadata, withheld) = Codec::read(input)?;
        Ok(Self {
            transfer,
            accepted_at,
            reference,
            metadata,
            withheld,
        })
    }
}

/// A filter without an account.
#[derive(Clone, Copy)]
pub(super) struct Query(pub Filter);

impl Codec for Query {
    fn write(&self, out: &mut Vec<u8>) {
        let Self(it) = self;
        (
            (it.user_data_128, it.user_data_64),
            (it.user_data_32, (it.ledger, it.code)),
        )
            .write(out);
        ((it.timestamp_min, it.timestamp_max), (it.limit, it.after)).write(out);
        (it.order == Order::OldestFirst).write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        let ((user_data_128, user_data_64), (user_data_32, (ledger, code))) = Codec::read(input)?;
        let ((timestamp_min, timestamp_max), (limit, after)) = Codec::read(input)?;
        let order = if bool::read(input)? {
            Order::OldestFirst
        } else {
            Order::NewestFirst
        };
        Ok(Self(Filter {
            account: None,
            user_data_128,
            user_data_64,
            user_data_32,
            ledger,
            code,
            timestamp_min,
            timestamp_max,
            limit,
            order,
            after,
        }))
    }
}

/// What an account has used of its limit. It is only displayed, so the end of the day is not sent.
pub(super) struct Usage(pub Counter);

codec_via! {
    Usage, (u32, ((u32, u128), (u32, u128))),
    |it| (it.0.hour, ((it.0.hourly_count, it.0.hourly_amount), (it.0.daily_count, it.0.daily_amount))),
    |(hour, ((hourly_count, hourly_amount), (daily_count, daily_amount)))| {
        Some(Self(Counter { hour, day_end: 0, hourly_count, hourly_amount, daily_count, daily_amount }))
    }
}

impl Codec for TransferRecord {
    fn write(&self, out: &mut Vec<u8>) {
        match *self {
            Self::Unused => out.push(1),
            Self::Scheduled(transfer) => (2u8, transfer).write(out),
            Self::Applied(transfer, row, None) => (3u8, (transfer, row)).write(out),
            Self::Applied(transfer, row, Some(day)) => (5u8, (transfer, (row, day))).write(out),
            Self::Failed {
                reason,
                refused_by,
                row,
                previous_timestamp,
            } => (4u8, ((reason, refused_by), (row, previous_timestamp))).write(out),
        }
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        Ok(match u8::read(input)? {
            1 => Self::Unused,
            2 => Self::Scheduled(Codec::read(input)?),
            3 => Self::Applied(Codec::read(input)?, Codec::read(input)?, None),
            4 => Self::Failed {
                reason: Codec::read(input)?,
                refused_by: Codec::read(input)?,
                row: Codec::read(input)?,
                previous_timestamp: Codec::read(input)?,
            },
            5 => Self::Applied(
                Codec::read(input)?,
                Codec::read(input)?,
                Some(Codec::read(input)?),
            ),
            _ => return Err(DecodeError::Invalid("TransferRecord")),
        })
    }
}

// Findings have an encoding only as part of a command.
codec_via! {
    Screened, (u64, EncryptedMetadata),
    |it| {
        let action = Action::Compliance(ComplianceAction::Record(it.findings.clone()));
        (it.revision, controls_state::Command::new(0, action).encode().into())
    },
    |(revision, json)| controls_state::Command::decode(&json, &[]).map(|it| Self { revision, findings: it.findings().to_vec() })
}

/// The kinds of proposer by their tag. The tags 0 and 1 are those of an `Option`.
const WAIT_KINDS: [Option<WaitKind>; 4] = [
    None,
    Some(WaitKind::Approval),
    Some(WaitKind::UndisclosedApproval),
    Some(WaitKind::Review),
];

fn write_proposer(proposer: Option<&Proposer>, out: &mut Vec<u8>) {
    let tag = WAIT_KINDS.iter().position(|it| *it == proposer.map(|it| it.wait));
    out.push(tag.expect("every kind has a tag") as u8);
    if let Some(proposer) = proposer {
        proposer.api_key.write(out);
        proposer.approver_part.write(out);
    }
}

fn read_proposer(input: &mut &[u8]) -> Result<Option<Proposer>, DecodeError> {
    let kind = WAIT_KINDS
        .get(usize::from(u8::read(input)?))
        .ok_or(DecodeError::Invalid("Proposer"))?;
    let read = |wait| {
        Ok(Proposer {
            api_key: Codec::read(input)?,
            approver_part: Codec::read(input)?,
            wait,
        })
    };
    kind.map(read).transpose()
}

// The other preconditions belong to access changes, documents and the parts of accounts, which no call carries. These end their call.
impl Codec for Preconditions {
    fn write(&self, out: &mut Vec<u8>) {
        (self.markers, self.import_lock_holder).write(out);
        self.missing_accounts.write(out);
        self.unused_transfers.write(out);
        write_proposer(self.proposer.as_ref(), out);
        self.screened.write(out);
        self.part_of.iter().for_each(|request| request.write(out));
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        Ok(Self {
            markers: Codec::read(input)?,
            import_lock_holder: Codec::read(input)?,
            missing_accounts: Codec::read(input)?,
            unused_transfers: Codec::read(input)?,
            proposer: read_proposer(input)?,
            screened: Codec::read(input)?,
            part_of: (!input.is_empty()).then(|| Codec::read(input)).transpose()?,
            ..Self::default()
        })
    }
}

/// The kinds of request that a node may send to another shard.
#[derive(Clone)]
pub(super) enum Body {
    Accounts(Events<Account>),
    Transfers(Events<Transfer>),
    Refunds(Events<Transfer>),
    Cancellations(Vec<TransferId>),
    Controls(ControlsCommand),
    Description(ledger::LedgerDescription),
    Replay(ReplayStep),
}
enum_codec! {
    Body { 1 => Accounts(it), 2 => Transfers(it), 3 => Refunds(it), 4 => Cancellations(it), 5 => Controls(it), 6 => Description(it), 7 => Replay(it) }
}

#[derive(Clone)]
pub(super) struct ControlsCommand(pub Box<controls_state::Command>);

codec_via! {
    ControlsCommand, (EncryptedMetadata, EncryptedMetadata),
    |it| (it.0.encode().into(), it.0.attachment.clone()),
    |(json, attachment)| controls_state::Command::decode(&json, &attachment).map(|it| Self(it.into()))
}

#[derive(Clone)]
pub(super) struct ReplayStep(pub Box<crate::replay::Step>);
codec_via! { ReplayStep, crate::replay::Step, |it| (*it.0).clone(), |step| Some(Self(Box::new(step))) }

/// A request for one shard.
pub(super) struct RemoteWrite {
    pub share: Share,
    pub actor: ActorId,
    pub body: Body,
    pub timeout_us: Option<u64>,
    pub preconditions: Option<Preconditions>,
}
struct_codec! { RemoteWrite { share, actor, body, timeout_us, preconditions } }

impl RemoteWrite {
    pub(super) fn into_request(self) -> (Share, Request, Option<Preconditions>) {
        let body = match self.body {
            Body::Accounts(events) => RequestBody::CreateAccounts(events),
            Body::Transfers(events) => RequestBody::CreateTransfers(events),
            Body::Refunds(events) => RequestBody::Refund(events),
            Body::Cancellations(ids) => RequestBody::CancelScheduled(ids),
            Body::Description(description) => RequestBody::DescribeLedger(description),
            Body::Replay(step) => RequestBody::Replay(step.0),
            Body::Controls(command) => RequestBody::Controls(command.0),
        };
        let request = Request {
            actor: self.actor,
            body,
            deadline: (self.timeout_us).and_then(|it| Instant::now().checked_add(Duration::from_micros(it))),
        };
        (self.share, request, self.preconditions)
    }
}

impl Codec for Reply {
    fn write(&self, out: &mut Vec<u8>) {
        let mut tagged = |tag: u8, write: &dyn Fn(&mut Vec<u8>)| {
            out.push(tag);
            write(out);
        };
        match self {
            Self::Accounts(replies) => tagged(1, &|out| replies.write(out)),
            Self::Transfers(replies) => tagged(2, &|out| replies.write(out)),
            Self::Cancelled(results) => tagged(3, &|out| results.write(out)),
            Self::Controls(height) => tagged(4, &|out| height.write(out)),
            Self::LedgerDescribed(result) => tagged(5, &|out| result.write(out)),
            Self::Replayed(result) => tagged(6, &|out| result.write(out)),
            other => unreachable!("no call has the reply {other:?}"),
        }
    }

    fn read(input: &mut &[u8]) -> Result<Self, DecodeError> {
        match u8::read(input)? {
            1 => Codec::read(input).map(Self::Accounts),
            2 => Codec::read(input).map(Self::Transfers),
            3 => Codec::read(input).map(Self::Cancelled),
            4 => Codec::read(input).map(Self::Controls),
            5 => Codec::read(input).map(Self::LedgerDescribed),
            6 => Codec::read(input).map(Self::Replayed),
            _ => Err(DecodeError::Invalid("Reply")),
        }
    }
}

/// The errors of a write that have no value, or of whose values there are few. The position is the error's number.
const SUBMIT_ERRORS: &[SubmitError] = &[
    SubmitError::Unknown,
    SubmitError::Expired,
    SubmitError::AccessRevoked,
    SubmitError::IdempotencyKeyConflict,
    SubmitError::LockLost,
    SubmitError::PreconditionFailed,
    SubmitError::ScreeningUnavailable,
    SubmitError::RefundRefused(RefundRefusal::NotRefundable),
    SubmitError::RefundRefused(RefundRefusal::IsRefund),
    SubmitError::RefundRefused(RefundRefusal::ExceedsRefundable),
    SubmitError::RefundRefused(RefundRefusal::NothingToRefund),
    SubmitError::NotAcrossShards(NotAcrossShards::Chain),
    SubmitError::NotAcrossShards(NotAcrossShards::ReservedId),
    SubmitError::ControlsRefused(Refusal::Duplicate),
    SubmitError::ControlsRefused(Refusal::TooLarge),
    SubmitError::ControlsRefused(Refusal::TooMany),
    SubmitError::ControlsRefused(Refusal::NotAllowed),
    SubmitError::AwaitsReplay,
    SubmitError::ControlsRefused(Refusal::Privacy(
        controls_state::privacy::PrivacyRefusal::AccountIsErased,
    )),
    SubmitError::MemoryFull,
];
const REASONS: [Reason; 4] = [
    Reason::Amount,
    Reason::DailyTotal,
    Reason::ProtectedChange,
    Reason::Review,
];

enum EncodedSubmitError {
    Listed(u8),
    Overloaded(u32),
    Unavailable(u32),
    StorageFull(u32),
    ApprovalRequired { reason: u8, proposal: Option<u64> },
}
enum_codec! {
    EncodedSubmitError {
        1 => Listed(number), 2 => Overloaded(ms), 3 => Unavailable(ms), 4 => StorageFull(ms),
        5 => ApprovalRequired { reason, proposal },
    }
}

impl From<&SubmitError> for EncodedSubmitError {
    fn from(error: &SubmitError) -> Self {
        let ms = |delay: &Duration| delay.as_millis() as u32;
        match (error, SUBMIT_ERRORS.iter().position(|it| it == error)) {
            (_, Some(number)) => Self::Listed(number as u8),
            (SubmitError::Overloaded { retry_after }, _) => Self::Overloaded(ms(retry_after)),
            (SubmitError::Unavailable { retry_after }, _) => Self::Unavailable(ms(retry_after)),
            (SubmitError::StorageFull { retry_after }, _) => Self::StorageFull(ms(retry_after)),
            (&SubmitError::ApprovalRequired { reason, proposal }, _) => Self::ApprovalRequired {
                reason: reason as u8,
                proposal,
            },
            (SubmitError::ControlsRefused(_), _) => {
                (&SubmitError::ControlsRefused(Refusal::NotAllowed)).into()
            }
            // Every other error also means that nothing was done.
            _ => (&SubmitError::SHARD_UNAVAILABLE).into(),
        }
    }
}

impl EncodedSubmitError {
    fn decode(self) -> Option<SubmitError> {
        let delay = |ms: u32| Duration::from_millis(ms.into());
        Some(match self {
            Self::Listed(number) => SUBMIT_ERRORS.get(usize::from(number))?.clone(),
            Self::Overloaded(ms) => SubmitError::Overloaded {
                retry_after: delay(ms),
            },
            Self::Unavailable(ms) => SubmitError::Unavailable {
                retry_after: delay(ms),
            },
            Self::StorageFull(ms) => SubmitError::StorageFull {
                retry_after: delay(ms),
            },
            Self::ApprovalRequired { reason, proposal } => SubmitError::ApprovalRequired {
                reason: *REASONS.get(usize::from(reason))?,
                proposal,
            },
        })
    }
}
codec_via! { SubmitError, EncodedSubmitError, |it| it.into(), |encoded| encoded.decode() }

// The caller has validated its filter and its ids.
enum EncodedReadError {
    Unavailable,
    AccountNotFound(ledger::AccountId),
    HistoryUnreadable,
    BlockUnavailable,
    AccountKeysUnavailable,
    NotAcrossShards(NotAcrossShards),
}
enum_codec! {
    EncodedReadError {
        1 => Unavailable, 2 => AccountNotFound(id), 3 => HistoryUnreadable, 4 => AccountKeysUnavailable,
        5 => NotAcrossShards(reason), 6 => BlockUnavailable,
    }
}
codec_via! {
    ReadError, EncodedReadError,
    |it| match *it {
        Self::AccountNotFound(id) => EncodedReadError::AccountNotFound(id),
        Self::HistoryUnreadable => EncodedReadError::HistoryUnreadable,
        Self::BlockUnavailable => EncodedReadError::BlockUnavailable,
        Self::AccountKeysUnavailable => EncodedReadError::AccountKeysUnavailable,
        Self::NotAcrossShards(reason) => EncodedReadError::NotAcrossShards(reason),
        Self::Unavailable | Self::ShardUnavailable(_) | Self::Filter(_) | Self::InvalidIdCount => EncodedReadError::Unavailable,
    },
    |encoded| Some(match encoded {
        EncodedReadError::Unavailable => Self::Unavailable,
        EncodedReadError::AccountNotFound(id) => Self::AccountNotFound(id),
        EncodedReadError::HistoryUnreadable => Self::HistoryUnreadable,
        EncodedReadError::BlockUnavailable => Self::BlockUnavailable,
        EncodedReadError::AccountKeysUnavailable => Self::AccountKeysUnavailable,
        EncodedReadError::NotAcrossShards(reason) => Self::NotAcrossShards(reason),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use shards::codec::{decode, encode};

    #[test]
    fn a_view_keeps_its_earlier_encoding_unless_it_has_a_new_field() {
        let text = (Some(b"{}".to_vec()), None::<Withheld>);
        let earlier = encode(&((Transfer::default(), ledger::TimestampNs(5)), text));
        let mut view: ScheduledTransferView = decode(&earlier).unwrap();
        assert_eq!(encode(&view), earlier);
        view.reference = Some("B-42".to_owned());
        let decoded: ScheduledTransferView = decode(&encode(&view)).unwrap();
        assert_eq!(
            (decoded.reference, decoded.metadata),
            (view.reference, view.metadata)
        );
    }
}
