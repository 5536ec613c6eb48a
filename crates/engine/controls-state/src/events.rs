//! The JSON form of proposed transfers: one array of numbers per transfer, with its encrypted metadata in Base64.

use data_encoding::BASE64;
use ledger::envelope::metadata_at;
use ledger::{
    AccountId, Amount, Code, EventMetadata, Events, LedgerId, TimestampNs, Transfer, TransferFlags,
    TransferId,
};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serializer};

type Row = ([u128; 6], u64, [u32; 3], [u16; 2], u64, Option<String>);

pub(crate) fn serialize<S: Serializer>(events: &Events<Transfer>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(events.events.iter().enumerate().map(|(index, it)| -> Row {
        let (debit, credit) = (it.debit_account_id.0, it.credit_account_id.0);
        (
            [
                it.id.0,
                debit,
                credit,
                it.amount.0,
                it.pending_id.0,
                it.user_data_128,
            ],
            it.user_data_64,
            [it.user_data_32, it.timeout, it.ledger.0],
            [it.code.0, it.flags.bits()],
            it.timestamp.0,
            metadata_at(&events.metadata, index).map(|bytes| BASE64.encode(bytes)),
        )
    }))
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Events<Transfer>, D::Error> {
    let (mut events, mut metadata) = (Vec::new(), Vec::new());
    for (index, row) in (0..).zip(Vec::<Row>::deserialize(deserializer)?) {
        let ([id, debit, credit, amount, pending_id, user_data_128], user_data_64, ..) = row;
        let (_, _, [user_data_32, timeout, ledger], [code, flags], timestamp, encrypted) = row;
        events.push(Transfer {
            id: TransferId(id),
            debit_account_id: AccountId(debit),
            credit_account_id: AccountId(credit),
            amount: Amount(amount),
            pending_id: TransferId(pending_id),
            user_data_128,
            user_data_64,
            user_data_32,
            timeout,
            ledger: LedgerId(ledger),
            code: Code(code),
            flags: TransferFlags::from_bits_retain(flags),
            timestamp: TimestampNs(timestamp),
        });
        if let Some(encrypted) = encrypted {
            let sealed = BASE64
                .decode(encrypted.as_bytes())
                .map_err(D::Error::custom)?
                .into();
            metadata.push(EventMetadata { index, sealed });
        }
    }
    Ok(Events { events, metadata })
}
