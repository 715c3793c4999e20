//! The spec fields that both controllers and people write: a workload's replicas and a Node's automatic taints.

use prost::Message;

use super::{
    ENVELOPE_TYPE_FIELD, Field, FieldId, Parts, RawFields, insert_nested_message, join_json, payload, split_json,
    split_message,
};
use crate::{content::is_automatic_taint, value::TypeMeta};

const SPEC: Field = (2, "spec");
const REPLICAS: Field = (1, "replicas");
const TAINTS: FieldId = FieldId::Number(5);

/// The encoded taints of a `NodeSpec`.
#[derive(Message)]
struct Taints {
    #[prost(bytes = "vec", repeated, tag = "5")]
    all: Vec<Vec<u8>>,
}

#[derive(Message)]
struct Taint {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

/// Returns the automatic taints of a spec, and the others.
fn partition_taints(spec: &RawFields) -> Option<[Vec<Vec<u8>>; 2]> {
    let encoded = spec.get(&TAINTS).map_or_default(Vec::as_slice);
    let is_automatic = |taint: &Vec<u8>| Taint::decode(taint.as_slice()).is_ok_and(|one| is_automatic_taint(&one.key));
    let (automatic, others) = Taints::decode(encoded).ok()?.all.into_iter().partition(is_automatic);
    Some([automatic, others])
}

fn copy_field(field: FieldId, from: &RawFields, to: &mut RawFields) {
    to.remove(&field);
    to.extend(from.get(&field).map(|bytes| (field, bytes.clone())));
}

/// Keeps the order of either list if possible, because a different order counts as different content.
fn copy_automatic_taints(from: &RawFields, to: &mut RawFields) -> Option<()> {
    let [automatic, others] = partition_taints(from)?;
    let [own_automatic, own_others] = partition_taints(to)?;

    if own_others == others {
        copy_field(TAINTS, from, to);
    } else if own_automatic != automatic {
        to.insert(TAINTS, Taints { all: [own_others, automatic].concat() }.encode_to_vec());
    }
    Some(())
}

impl Parts {
    fn spec(&self) -> Option<RawFields> {
        let spec = self.body.get(&self.field_id(SPEC))?;
        if self.envelope.is_some() { split_message(payload(spec)?) } else { split_json(spec) }
    }

    /// Takes the controlled fields from `other`. Returns `None` if this kind has none.
    pub fn with_controlled_fields_of(mut self, other: &Self) -> Option<Self> {
        let theirs = other.spec().filter(|_| self.has_same_type(other))?;
        let original = self.spec()?;
        let built_in = match &self.envelope {
            Some(envelope) => Some(TypeMeta::decode(payload(envelope.get(&ENVELOPE_TYPE_FIELD)?)?).ok()?.kind),
            None => None,
        };

        let mut spec = original.clone();
        match built_in.as_deref() {
            // An autoscaler can also scale a custom resource.
            None | Some("Deployment" | "StatefulSet" | "ReplicaSet" | "ReplicationController") => {
                copy_field(self.field_id(REPLICAS), &theirs, &mut spec);
            }
            Some("Node") => copy_automatic_taints(&theirs, &mut spec)?,
            Some(_) => return None,
        }

        let field = self.field_id(SPEC);
        if spec == theirs {
            copy_field(field, &other.body, &mut self.body);
        } else if built_in.is_some() {
            insert_nested_message(&mut self.body, SPEC.0, spec);
        } else if spec != original {
            self.body.insert(field, join_json(spec));
        }
        Some(self)
    }
}
