//! Fuzz targets for the formats that nodes store, or send to each other. Each target's first seed must parse, so that
//! its mutations get past the first check.

use super::Target;
use super::seeds::{NOW, sanctions_lists, transfer};
use controls_state::compliance::Counters;
use ledger::ActorId;
use node::replay::{Effect, Origin, Proof, Step};
use serde_json::json;
use shards::{Chain, Conditions, Placement, Prefix, ShardId, Shards};

type Seeds = fn() -> Vec<Vec<u8>>;
/// Returns whether the input was accepted.
type Parser = fn(&[u8]) -> bool;

/// The first byte of an input chooses the row.
const FORMATS: [(Seeds, Parser); 14] = [
    (records_snapshots, |bytes| records::Records::decode(bytes).is_ok()),
    (controls_commands, |bytes| {
        controls_state::Command::decode(bytes, &[]).is_some()
    }),
    (controls_snapshots, |bytes| {
        controls_state::Controls::decode(bytes).is_ok()
    }),
    (|| vec![vec![0; 56]], |bytes| Counters::decode(bytes, 100).is_ok()),
    (shard_commands, |bytes| shards::Command::decode(bytes).is_ok()),
    (
        || vec![placement().encode()],
        |bytes| Placement::decode(bytes).is_ok(),
    ),
    (shard_snapshots, |bytes| Shards::decode(bytes).is_ok()),
    (stored_lists, |bytes| screening::List::decode(bytes).is_ok()),
    (
        || vec![b"7 1 h1\n".to_vec()],
        |bytes| audit::Batch::decode(bytes).is_some(),
    ),
    (
        || vec![vec![0; 96]],
        |bytes| account_keys::Header::parse(bytes).is_some(),
    ),
    (key_files, |bytes| {
        storage::KeyFile::parse(&String::from_utf8_lossy(bytes)).is_ok()
    }),
    (region_records, read_region_record),
    (incident_events, read_incident_events),
    (replay_proofs, |bytes| {
        shards::codec::decode::<Proof>(bytes).is_ok()
    }),
];

pub(super) const TARGET: Target = Target {
    name: "stored-formats",
    seeds: || {
        let with_row = |(row, (seeds, _)): (u8, (Seeds, Parser))| {
            seeds().into_iter().map(move |seed| [vec![row], seed].concat())
        };
        (0..).zip(FORMATS).flat_map(with_row).collect()
    },
    dictionary: &[b"18446744073709551615", b"null", b"[]", b"{}"],
    parse: |bytes| {
        if let Some((row, input)) = bytes.split_first() {
            FORMATS[usize::from(*row) % FORMATS.len()].1(input);
        }
    },
};

fn records_snapshots() -> Vec<Vec<u8>> {
    let document = |key| records::PutDocument {
        collection: records::Collection::Webhooks,
        key,
        value: vec![7; 40].into(),
        attachment: Default::default(),
    };
    let (mut records, actor, documents) = (
        records::Records::default(),
        ActorId(1),
        (1..4).map(document).collect(),
    );
    records.apply(NOW, &records::Command { actor, documents });
    vec![records.encode()]
}

fn observation() -> controls_state::Command {
    let action = controls_state::Action::Observe {
        subject: controls_state::ExternalSubject::LiveSettings,
        value: "log.level = \"debug\"".to_owned(),
    };
    controls_state::Command::new(0, action)
}

fn controls_commands() -> Vec<Vec<u8>> {
    let rejection = json!({ "actor": 3, "action": { "reject": { "proposal": 1, "reason": "No." } } });
    vec![observation().encode(), rejection.to_string().into()]
}

fn controls_snapshots() -> Vec<Vec<u8>> {
    let mut controls = controls_state::Controls::default();
    controls.apply(&access_state::Access::default(), NOW, &observation());
    vec![controls.encode()]
}

fn placement() -> Placement {
    Placement::new(Prefix::new(1 << 39).expect("the first bit is set"))
}

fn shard_commands() -> Vec<Vec<u8>> {
    let chain = Chain {
        origin: None,
        actor: ActorId(7),
        is_refund: false,
        events: fixtures::events((1..=9).map(transfer).collect()),
        conditions: Conditions::default(),
    };
    let commands = [
        shards::Command::Begin(chain),
        shards::Command::SetWeights(vec![1, 2]),
    ];
    commands.iter().map(shards::Command::encode).collect()
}

fn replay_proofs() -> Vec<Vec<u8>> {
    let chain = fixtures::events((1..=3).map(transfer).collect());
    let step = Step {
        origin: Origin {
            shard: ShardId::FIRST,
            at: NOW,
        },
        maker: 7,
        markers: None,
        effect: Effect::Transfers {
            chain,
            is_refund: false,
        },
    };
    let proof = Proof {
        timeline: "a/b".to_owned(),
        shown_sha256: vec![1; 32],
        maker: Some("till".to_owned()),
        stopped_by: Some(step.clone()),
        step,
        decided_later: vec![2],
    };
    vec![shards::codec::encode(&proof)]
}

fn shard_snapshots() -> Vec<Vec<u8>> {
    Shards::new(ShardId::FIRST, placement())
        .iter()
        .map(Shards::encode)
        .collect()
}

fn stored_lists() -> Vec<Vec<u8>> {
    let read = |file: &Vec<u8>| Some(screening::read_list(&[file]).ok()?.encode());
    sanctions_lists().iter().filter_map(read).collect()
}

fn key_files() -> Vec<Vec<u8>> {
    vec![format!("1 {}\n2 {}\n", "ab".repeat(32), "cd".repeat(32)).into()]
}

fn region_records() -> Vec<Vec<u8>> {
    vec![json!(regions::Record::first("east", 1)).to_string().into()]
}

fn read_region_record(bytes: &[u8]) -> bool {
    let record = serde_json::from_slice::<regions::Record>(bytes);
    record.map(|it| it.check_candidate("west", 1)).is_ok()
}

fn incident_events() -> Vec<Vec<u8>> {
    let events = json!([
        { "at": "2027-01-01T00:00:00Z", "key": "a", "kind": "records_begin" },
        { "at": "2027-01-01T00:01:00Z", "key": "b", "kind": "failover", "text": "h2 became the writer", "opens": null },
    ]);
    vec![events.to_string().into()]
}

fn read_incident_events(bytes: &[u8]) -> bool {
    let events = serde_json::from_slice::<Vec<incidents::Event>>(bytes);
    events.map(|it| incidents::Records::from_events(&it)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_seed_of_every_format_parses() {
        let rejected = (0..)
            .zip(FORMATS)
            .filter(|(_, (seeds, parse))| !parse(&seeds()[0]));
        assert_eq!(rejected.map(|(row, _)| row).collect::<Vec<u8>>(), [0; 0]);
    }
}
