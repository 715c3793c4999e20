//! The part of the protobuf encoding that etcd's files use. Values are borrowed, and unknown fields can be copied.

use std::io::{self, ErrorKind};

/// The value of a field.
#[derive(Clone, Copy)]
pub enum Value<'a> {
    /// A varint.
    Number(u64),
    /// Bytes, a string or a nested message.
    Bytes(&'a [u8]),
}

/// The bytes of a field's first occurrence.
pub fn bytes(message: &[u8], wanted: u64) -> Option<&[u8]> {
    fields(message).find_map(|field| match field {
        Ok((field, Value::Bytes(bytes))) if field == wanted => Some(bytes),
        _ => None,
    })
}

/// The number of a field; 0 if it is absent.
pub fn number(message: &[u8], wanted: u64) -> io::Result<u64> {
    let mut found = 0;
    for field in fields(message) {
        if let (field, Value::Number(number)) = field?
            && field == wanted
        {
            found = number;
        }
    }
    Ok(found)
}

/// The fields of a message in the encoding of protocol buffers, as far as etcd's logs use it.
pub fn fields(mut rest: &[u8]) -> impl Iterator<Item = io::Result<(u64, Value<'_>)>> {
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let field = next_field(&mut rest);
        if field.is_err() {
            rest = &[];
        }
        Some(field)
    })
}

fn next_field<'a>(rest: &mut &'a [u8]) -> io::Result<(u64, Value<'a>)> {
    let tag = varint(rest)?;
    let value = match tag & 7 {
        0 => Value::Number(varint(rest)?),
        2 => {
            let length = usize::try_from(varint(rest)?).map_err(|_| broken())?;
            let (bytes, after) = rest.split_at_checked(length).ok_or_else(broken)?;
            *rest = after;
            Value::Bytes(bytes)
        }
        _ => return Err(broken()),
    };
    Ok((tag >> 3, value))
}

fn varint(rest: &mut &[u8]) -> io::Result<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let (byte, after) = rest.split_first().ok_or_else(broken)?;
        *rest = after;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok(value);
        }
    }
    Err(broken())
}

/// Encodes a message whose fields 1, 2, … are these numbers.
pub fn numbers(values: &[u64]) -> Vec<u8> {
    let mut message = Vec::new();
    for (value, field) in values.iter().zip(1..) {
        put_field(&mut message, field, &Value::Number(*value));
    }
    message
}

/// Appends a field to a message.
pub fn put_field(to: &mut Vec<u8>, field: u64, value: &Value<'_>) {
    match value {
        Value::Number(number) => {
            put_varint(to, field << 3);
            put_varint(to, *number);
        }
        Value::Bytes(bytes) => {
            put_varint(to, field << 3 | 2);
            put_varint(to, bytes.len() as u64);
            to.extend_from_slice(bytes);
        }
    }
}

fn put_varint(to: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        to.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    to.push(number.to_le_bytes()[0]);
}

fn broken() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "a protobuf message is corrupt")
}
