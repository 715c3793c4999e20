//! Responses as typed values, with the JSON that they were read from.

use std::{fmt, ops::Deref};

use cetcd_api::{Field, FieldInfo, REQUEST_ID, Record, WireType};
use serde::{Serialize, Serializer};
use serde_json::Value;

/// A response, or a part of one.
///
/// It dereferences to the typed value. It serializes as the server's JSON, including fields that this release does not
/// know. `Debug` shows only the typed value, whose secrets are redacted.
#[derive(Clone, PartialEq)]
pub struct Reply<T> {
    pub(crate) value: T,
    pub(crate) json: Value,
}

impl<T: Record> Reply<T> {
    /// Reads the JSON of a server of any release. In the typed value, a field has its default if it is missing, null, or
    /// an enum value that this release does not know. Returns `None` if a field has the wrong type.
    pub fn from_json(json: Value) -> Option<Self> {
        let mut known = json.clone();
        drop_unknown_values(T::TABLE, &mut known);
        let value = if known.is_null() { T::default() } else { serde_json::from_value(known).ok()? };
        Some(Self { value, json })
    }

    /// The JSON of a field, or null if the server did not send it.
    pub fn json_of<U>(&self, field: impl FnOnce(T::Fields) -> Field<T, U>) -> &Value {
        &self.json[field(T::FIELD).name]
    }

    /// The name of a field on the wire.
    pub fn name_of<U>(&self, field: impl FnOnce(T::Fields) -> Field<T, U>) -> &'static str {
        field(T::FIELD).name
    }

    /// A field with its JSON.
    pub fn part<U: Clone>(&self, field: impl FnOnce(T::Fields) -> Field<T, U>) -> Reply<U> {
        let field = field(T::FIELD);
        Reply { value: (field.get)(&self.value).clone(), json: self.json[field.name].clone() }
    }

    /// The items of a list, each with its JSON.
    pub fn items<L: List>(&self, field: impl FnOnce(T::Fields) -> Field<T, L>) -> Vec<Reply<L::Item>> {
        let field = field(T::FIELD);
        let pairs = (field.get)(&self.value).items().iter().zip(self.json[field.name].as_array().into_iter().flatten());
        pairs.map(|(value, json)| Reply { value: value.clone(), json: json.clone() }).collect()
    }
}

impl<T> Reply<T> {
    /// The JSON as the server sent it. It may contain secrets.
    pub fn json(&self) -> &Value {
        &self.json
    }

    /// The ID of the request. It is empty for a part of a response.
    pub fn request_id(&self) -> &str {
        self.json[REQUEST_ID.name].as_str().unwrap_or_default()
    }
}

impl<T> Deref for Reply<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: fmt::Debug> fmt::Debug for Reply<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

impl<T> Serialize for Reply<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

/// A list in a response. A null list has no items.
pub trait List {
    /// The type of the items.
    type Item: Clone;

    /// The items.
    fn items(&self) -> &[Self::Item];
}

impl<T: Clone> List for Vec<T> {
    type Item = T;

    fn items(&self) -> &[T] {
        self
    }
}

impl<T: Clone> List for Option<Vec<T>> {
    type Item = T;

    fn items(&self) -> &[T] {
        self.as_deref().unwrap_or_default()
    }
}

/// Removes the values that the Rust types cannot represent.
fn drop_unknown_values(table: &[FieldInfo], json: &mut Value) {
    match json {
        Value::Array(items) => items.iter_mut().for_each(|item| drop_unknown_values(table, item)),
        Value::Object(object) => object.retain(|name, value| {
            let Some(field) = table.iter().find(|field| field.name == name) else { return false };
            if let Some(nested) = field.nested {
                drop_unknown_values(nested.fields, value);
            }
            if field.wire == WireType::Array(&WireType::Double) {
                // JSON has null for a number that is not finite.
                let numbers = value.as_array_mut().into_iter().flatten();
                numbers.filter(|number| number.is_null()).for_each(|number| *number = 0.into());
            }
            match value {
                Value::Null => false,
                Value::String(text) if field.is_enum => field.values.contains(&text.as_str()),
                _ => true,
            }
        }),
        _ => {}
    }
}
