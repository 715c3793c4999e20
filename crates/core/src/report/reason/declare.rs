//! The macro that turns the table of facts into the enum [`Fact`](super::Fact).

macro_rules! facts {
    ($($name:ident $({ $($field:ident: $type:ty $(as $unit:ident)?),+ })? $english:literal / $chinese:literal,)+) => {
        /// A fact about an instance. Its fields hold its subject and its evidence, and its texts explain them.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize)]
        #[allow(missing_docs, clippy::doc_markdown, reason = "a fact is documented by its text")]
        pub enum Fact {
            $(#[doc = $english] $name $({ $($field: $type),+ })?,)+
        }

        impl Fact {
            /// Reads a stored fact. Returns `None` for one that only a newer release knows.
            pub(super) fn from_json(name: &str, fields: &mut serde_json::Value) -> Option<Self> {
                match name {
                    $(stringify!($name) => Some(Self::$name $({ $($field: take(fields, stringify!($field))?),+ })?),)+
                    _ => None,
                }
            }

            /// Its name.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$name $({ $($field: _),+ })? => stringify!($name),)+
                }
            }

            /// The times that its text contains, apart from those in quotes from other programs.
            #[allow(clippy::match_same_arms, reason = "each fact has its own arm")]
            pub fn times(&self) -> Vec<jiff::Timestamp> {
                let values: Vec<&dyn Value> = match self {
                    $(Self::$name $({ $($field),+ })? => vec![$($($field as &dyn Value),+)?],)+
                };
                values.into_iter().flat_map(Value::times).collect()
            }

            /// Its text in English.
            pub fn english(&self) -> String {
                match self {
                    $(Self::$name $({ $($field),+ })? => {
                        $($(
                            $(let $field = &$unit(*$field);)?
                            let $field = Value::english($field);
                        )+)?
                        format!($english)
                    })+
                }
            }

            /// Its text in Chinese.
            pub fn chinese(&self) -> String {
                match self {
                    $(Self::$name $({ $($field),+ })? => {
                        $($(
                            $(let $field = &$unit(*$field);)?
                            let $field = Value::chinese($field);
                        )+)?
                        format!($chinese)
                    })+
                }
            }
        }
    };
}
