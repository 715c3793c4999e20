//! Inferred effects, against a model of etcd that refuses requests at random.

use std::collections::BTreeMap;

use super::*;

struct Random(u64);

impl Random {
    fn below(&mut self, end: u8) -> u8 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        self.0.to_be_bytes()[0] % end
    }
}

/// Keys, values and leases are single bytes.
#[derive(Clone, Copy)]
enum Operation {
    Put(u8, u8, u8),
    Delete(u8, u8),
    Revoke(u8),
}

fn number(field: u32, value: u8) -> Vec<u8> {
    let mut message = Vec::new();
    put_field(&mut message, field, &Value::Number(value.into()));
    message
}

impl Operation {
    fn draw(random: &mut Random) -> Self {
        let key = 1 + random.below(4);
        match random.below(3) {
            0 => Self::Delete(key, key + 1 + random.below(2)),
            _ => Self::Put(key, random.below(2), random.below(3)),
        }
    }

    /// `put` is the field number of a put. A deletion has the next number.
    fn encode(self, put: u32) -> Vec<u8> {
        match self {
            Self::Put(key, value, lease) => {
                field(put, &[field(1, &[key]), field(2, &[value]), number(3, lease)].concat())
            }
            Self::Delete(key, end) => field(put + 1, &[field(1, &[key]), field(2, &[end])].concat()),
            Self::Revoke(lease) => field(9, &number(1, lease)),
        }
    }
}

#[derive(Default)]
struct Model {
    keys: BTreeMap<u8, (u8, u8)>,
    /// The revision, the entry and the key of each change, and whether it is a put.
    changes: Vec<(u64, Option<u64>, u8, bool)>,
}

impl Model {
    fn revision(&self) -> u64 {
        self.changes.last().map_or(0, |change| change.0)
    }

    /// Returns a request, and the operation that it runs.
    fn draw(&self, random: &mut Random) -> (Vec<u8>, Option<Operation>) {
        let (kind, operation) = (random.below(7), Operation::draw(random));
        if kind < 4 {
            let operation = if kind == 0 { Operation::Revoke(1 + random.below(2)) } else { operation };
            return (operation.encode(4), Some(operation));
        }
        let (key, value, other) = (1 + random.below(4), random.below(2), (kind == 6).then(|| Operation::draw(random)));
        let compare = [number(2, 3), field(3, &[key]), field(7, &[value])].concat();
        let failure = other.map_or_default(|other| field(3, &other.encode(2)));
        let txn = [field(1, &compare), field(2, &operation.encode(2)), failure].concat();
        (field(6, &txn), if self.keys.get(&key).is_some_and(|own| own.0 == value) { Some(operation) } else { other })
    }

    fn apply(&mut self, operation: Operation, index: u64) {
        let revision = self.revision() + 1;
        if let Operation::Put(key, value, lease) = operation {
            self.keys.insert(key, (value, lease));
            self.changes.push((revision, Some(index), key, true));
        }
        self.keys.retain(|key, (_, lease)| {
            let is_deleted = match operation {
                Operation::Put(..) => false,
                Operation::Delete(first, end) => (first..end).contains(key),
                Operation::Revoke(revoked) => *lease == revoked,
            };
            self.changes.extend(is_deleted.then_some((revision, Some(index), *key, false)));
            !is_deleted
        });
    }
}

#[test]
fn inferred_changes_are_true_whatever_etcd_refused() {
    let ((_dir, index), mut complete) = (open(u64::MAX), 0);
    for seed in 0..1500 {
        let (mut random, mut model) = (Random(seed), Model::default());
        let part = LogPart { timeline: seed.to_string(), ..part(0, 99) };
        index.register_parts(std::slice::from_ref(&part)).unwrap();
        index.load_heads_with(&part, |_| Ok(())).unwrap();
        let (mut attribution, mut entries, mut marks) =
            (Attribution::with_inference(part.from), Vec::new(), Vec::new());
        for at in 1..=10 {
            let (data, operation) = model.draw(&mut random);
            if let Some(operation) = operation.filter(|_| random.below(8) > 0) {
                model.apply(operation, at);
            }
            entries.push(Entry { index: at, data, ..Entry::default() });
            let (revision, slack) = (model.revision(), u64::from(at < 10 && random.below(2) == 0));
            let (min_revision, max_revision) = (revision.saturating_sub(slack), revision + slack);
            let mark = Mark { time: timestamp_from_millis(1), index: at, min_revision, max_revision };
            marks.extend((at == 10 || random.below(2) == 0).then_some(mark));
            if at % 5 == 0 {
                let mut appender = index.appender(&part).unwrap();
                attribution.add(&std::mem::take(&mut entries), &std::mem::take(&mut marks), &mut appender).unwrap();
                appender.commit(attribution.resume_point()).unwrap();
            }
        }
        let row = |Change { effect, origin, .. }| (effect.revision, origin.index, effect.key[0], effect.size.is_some());
        model
            .changes
            .retain(|change| !attribution.is_inference_uncertain() || change.0 <= attribution.resume_point().revision);
        assert_eq!(all(&index).into_iter().rev().map(row).collect::<Vec<_>>(), model.changes, "seed {seed}");
        complete += u32::from(!attribution.is_inference_uncertain());
    }
    assert!(complete > 100, "only {complete} logs needed no help");
}
