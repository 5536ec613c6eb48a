//! The settlements of a book, by number. They are packed and kept outside memory.
//! The packed form never outlives the process.

use super::record::{Leg, Rule, Source, TransferId};
use super::settlements::Settlement;
use spill::SpillMap;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SettlementTable {
    /// Every settlement in force. The value of a decision is empty.
    packed: SpillMap<8>,
    /// The settlements that people made. Each proof reads them all.
    decisions: SpillMap<8>,
    resolution_count: usize,
}

impl SettlementTable {
    pub(super) fn insert(&mut self, id: u64, settlement: Settlement) {
        let mut bytes = Vec::new();
        pack(&settlement, &mut bytes);
        if settlement.rule.is_none() {
            self.decisions.insert(id.to_be_bytes(), &bytes);
            bytes.clear();
        }
        self.packed.insert(id.to_be_bytes(), &bytes);
        self.resolution_count += usize::from(settlement.is_resolution());
    }

    fn unpack(&self, id: u64, bytes: &[u8]) -> Settlement {
        if !bytes.is_empty() {
            return Unpacker(bytes).settlement();
        }
        let decision = self
            .decisions
            .get(id.to_be_bytes())
            .expect("an empty value stands for a decision");
        Unpacker(&decision).settlement()
    }

    pub(super) fn get(&self, id: u64) -> Option<Settlement> {
        Some(self.unpack(id, &self.packed.get(id.to_be_bytes())?))
    }

    pub(super) fn remove(&mut self, id: u64) -> Option<Settlement> {
        let bytes = self.packed.remove(id.to_be_bytes())?;
        let settlement = self.unpack(id, &bytes);
        self.decisions.remove(id.to_be_bytes());
        self.resolution_count -= usize::from(settlement.is_resolution());
        Some(settlement)
    }

    /// In ascending order.
    pub(super) fn ids(&self) -> impl Iterator<Item = u64> {
        self.packed.iter().map(|(key, _)| u64::from_be_bytes(key))
    }

    /// The wanted settlements. A refusal is always passed on, so that a long search stops with its request.
    pub(super) fn search(
        &self,
        is_wanted: impl Fn(&Settlement) -> bool,
    ) -> impl Iterator<Item = Result<(u64, Settlement), budget::Refusal>> {
        self.iter().filter_map(move |(id, it)| {
            budget::checkpoint()
                .map(|()| is_wanted(&it).then_some((id, it)))
                .transpose()
        })
    }

    fn iter(&self) -> impl Iterator<Item = (u64, Settlement)> {
        self.packed.iter().map(move |(key, bytes)| {
            let id = u64::from_be_bytes(key);
            (id, self.unpack(id, &bytes))
        })
    }

    pub(super) fn decisions(&self) -> impl Iterator<Item = Settlement> {
        self.decisions
            .iter()
            .map(|(_, bytes)| Unpacker(&bytes).settlement())
    }

    pub(super) fn resolution_count(&self) -> usize {
        self.resolution_count
    }

    pub(super) fn manual_count(&self) -> usize {
        self.decisions.size() - self.resolution_count
    }

    pub(super) fn automatic_count(&self) -> usize {
        self.packed.size() - self.decisions.size()
    }
}

fn put_varint(out: &mut Vec<u8>, mut number: u128) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn put_sizes(out: &mut Vec<u8>, sizes: &[usize]) {
    for size in sizes {
        put_varint(out, *size as u128);
    }
}

/// An automatic match has no findings and no note.
fn pack(settlement: &Settlement, out: &mut Vec<u8>) {
    let rule = match settlement.rule {
        Some(Rule::Reference) => 0,
        Some(Rule::Batch) => 1,
        Some(Rule::Amount) => 2,
        None => 3,
    };
    put_sizes(out, &[rule, settlement.legs.len()]);
    for leg in &settlement.legs {
        match leg.source {
            Source::Transfer(id) => {
                out.push(0);
                put_varint(out, id.0);
            }
            Source::Entry(statement, position) => put_sizes(out, &[1, statement, position]),
            Source::Statement(statement) => put_sizes(out, &[2, statement]),
            Source::Gap(before, after) => put_sizes(out, &[3, before, after]),
        }
        put_varint(out, ((leg.debit << 1) ^ (leg.debit >> 127)) as u128);
        out.extend(leg.date.year().to_le_bytes());
        out.extend([leg.date.month() as u8, leg.date.day() as u8]);
    }
    let outline = settlement
        .outline
        .as_ref()
        .map(|it| serde_json::to_vec(it).expect("an outline serializes to JSON"))
        .unwrap_or_default();
    put_sizes(out, &[outline.len()]);
    out.extend(outline);
    if settlement.rule.is_none() {
        serde_json::to_writer(out, &(&settlement.findings, &settlement.note))
            .expect("findings serialize to JSON");
    }
}

/// Reads what [`pack`] wrote.
struct Unpacker<'a>(&'a [u8]);

impl Unpacker<'_> {
    fn byte(&mut self) -> u8 {
        let byte = self.0[0];
        self.0 = &self.0[1..];
        byte
    }

    fn varint(&mut self) -> u128 {
        let (mut number, mut shift) = (0_u128, 0_u32);
        loop {
            let byte = self.byte();
            number |= u128::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return number;
            }
            shift += 7;
        }
    }

    fn size(&mut self) -> usize {
        self.varint() as usize
    }

    fn leg(&mut self) -> Leg {
        let source = match self.byte() {
            0 => Source::Transfer(TransferId(self.varint())),
            1 => Source::Entry(self.size(), self.size()),
            2 => Source::Statement(self.size()),
            _ => Source::Gap(self.size(), self.size()),
        };
        let zigzag = self.varint();
        let year = i16::from_le_bytes([self.byte(), self.byte()]);
        Leg {
            source,
            debit: ((zigzag >> 1) ^ (zigzag & 1).wrapping_neg()) as i128,
            date: jiff::civil::date(year, self.byte() as i8, self.byte() as i8),
        }
    }

    fn settlement(mut self) -> Settlement {
        let rule = [Some(Rule::Reference), Some(Rule::Batch), Some(Rule::Amount), None][self.size()];
        let leg_count = self.size();
        let legs = (0..leg_count).map(|_| self.leg()).collect();
        let outline_bytes = self.size();
        let (outline, decision) = self.0.split_at(outline_bytes);
        let outline =
            (!outline.is_empty()).then(|| serde_json::from_slice(outline).expect("`pack` wrote an outline"));
        let (findings, note) = match rule {
            Some(_) => (Vec::new(), String::new()),
            None => serde_json::from_slice(decision).expect("`pack` wrote a decision"),
        };
        Settlement {
            rule,
            legs,
            outline,
            findings,
            note,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::book::record::Outline;
    use std::collections::BTreeMap;

    fn settlement(number: usize) -> Settlement {
        let leg = |source, debit| Leg {
            source,
            debit,
            date: jiff::civil::date(2026, 12, 31),
        };
        let legs = [
            leg(Source::Entry(number, 70_000), -12_345),
            leg(Source::Transfer(TransferId(u128::MAX)), i128::MAX),
            leg(Source::Statement(usize::MAX), i128::MIN),
            leg(Source::Gap(1, 2), 0),
        ];
        let outline = Box::new(Outline {
            bank_reference: Some(number.to_string().into()),
            ..Outline::default()
        });
        Settlement {
            rule: [None, Some(Rule::Reference), Some(Rule::Batch), Some(Rule::Amount)][number % 4],
            legs: legs[..number % 5].to_vec(),
            outline: number.is_multiple_of(3).then_some(outline),
            findings: Vec::new(),
            note: String::new(),
        }
    }

    #[test]
    fn packed_settlements_agree_with_a_map() {
        let (mut table, mut model) = (SettlementTable::default(), BTreeMap::<u64, Settlement>::new());
        for id in 1..300_u64 {
            table.insert(id, settlement(id as usize));
            model.insert(id, settlement(id as usize));
        }
        for id in [0, 1, 4, 63, 64, 64, 299, 300, u64::MAX] {
            assert_eq!(table.remove(id), model.remove(&id));
        }
        assert_eq!(
            table.automatic_count(),
            model.values().filter(|it| it.rule.is_some()).count()
        );
        assert!(table.iter().eq(model));
    }
}
