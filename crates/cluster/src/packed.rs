//! Encodes many keys compactly, as the field `kvs` of etcd's own `RangeResponse`.

use prost::Message;

use crate::{browse::FoundKey, messages::KeyValuePair};

#[derive(Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    kvs: Vec<KeyValuePair>,
}

/// Encodes keys with their values and revisions.
pub fn pack(keys: Vec<FoundKey>) -> Vec<u8> {
    RangeResponse { kvs: keys.into_iter().map(to_pair).collect() }.encode_to_vec()
}

/// Decodes the result of [`pack`]. Returns `None` if it is malformed.
pub fn unpack(packed: &[u8]) -> Option<Vec<FoundKey>> {
    let response = RangeResponse::decode(packed).ok()?;
    Some(response.kvs.into_iter().map(FoundKey::from).collect())
}

fn to_pair(FoundKey { key, value, version, create_revision, mod_revision, lease }: FoundKey) -> KeyValuePair {
    KeyValuePair { key, create_revision, mod_revision, version, value, lease }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_keys_are_read_back_exactly() {
        let found =
            FoundKey { key: vec![0xff], value: vec![0, 1], version: 1, create_revision: 2, mod_revision: 3, lease: -4 };
        let packed = pack(vec![found.clone(); 2]);
        assert_eq!(unpack(&packed), Some(vec![found; 2]));
        assert_eq!(unpack(&packed[..packed.len() - 1]), None);
    }
}
