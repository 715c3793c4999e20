//! Parameters that a user wrote as JSON.

use std::{fmt, marker::PhantomData};

use cetcd_api::{Action, Field, Record, RequestOf};
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

/// The parameters of the action `A`, sent as they are. The server validates them, so they may include parameters that
/// this release does not know.
pub struct Document<A> {
    parameters: Map<String, Value>,
    action: PhantomData<A>,
}

impl<A: Action> Document<A> {
    /// Wraps the parameters.
    pub fn new(parameters: Map<String, Value>) -> Self {
        Self { parameters, action: PhantomData }
    }

    /// A parameter, or null if it is left out.
    pub fn get<T>(&self, field: impl FnOnce(Fields<A>) -> Field<A::Request, T>) -> &Value {
        self.parameters.get(field(A::Request::FIELD).name).unwrap_or(&Value::Null)
    }

    /// Sets a parameter.
    pub fn set<T>(&mut self, field: impl FnOnce(Fields<A>) -> Field<A::Request, T>, value: impl Into<Value>) {
        self.parameters.insert(field(A::Request::FIELD).name.to_owned(), value.into());
    }

    /// Sets a parameter unless the document has it already, or `value` is null.
    pub fn set_default<T>(&mut self, field: impl FnOnce(Fields<A>) -> Field<A::Request, T>, value: impl Into<Value>) {
        let value = value.into();
        if !value.is_null() {
            self.parameters.entry(field(A::Request::FIELD).name).or_insert(value);
        }
    }
}

type Fields<A> = <<A as Action>::Request as Record>::Fields;

impl<A: Action> RequestOf<A> for Document<A> {}

impl<A> Serialize for Document<A> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.parameters.serialize(serializer)
    }
}

impl<A: Action> fmt::Debug for Document<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        cetcd_api::redacted(A::INFO.request, self).fmt(f)
    }
}
