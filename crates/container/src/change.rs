//! A setting of the instance that one of etcd's variables asks for.

use cetcd_core::desired::options::QUOTA;

/// The disk size of a new instance, which cannot be reduced.
const DEFAULT_DISK_GB: u64 = 20;

/// A change that `cetcd settings` can make.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SettingChange {
    /// A limit or a timer.
    Number {
        /// Its flag, without the dashes.
        flag: String,
        /// Its parameter in the API.
        parameter: &'static str,
        /// The new value.
        value: u64,
    },
    /// A value of `--keep-history`.
    History(String),
    /// A quota above the default, in bytes.
    Quota(u64),
    /// One of etcd's options.
    Option {
        /// Its name.
        name: String,
        /// The new value.
        value: String,
    },
}

impl SettingChange {
    /// The flags of `cetcd settings` that make this change. `cetcd import` also accepts the flags for a quota.
    pub fn flags(&self) -> Vec<String> {
        match self {
            Self::Number { flag, value, .. } => vec![format!("--{flag}={value}")],
            Self::History(kept) => vec![format!("--keep-history={kept}")],
            Self::Quota(bytes) => {
                let disk_gb = (bytes * 2).div_ceil(1_000_000_000).max(DEFAULT_DISK_GB);
                vec![format!("--disk-size={disk_gb}"), format!("--option={QUOTA}={bytes}")]
            }
            Self::Option { name, value } => vec![format!("--option={name}={value}")],
        }
    }

    /// The value, if this changes the parameter `wanted`.
    pub fn value_for_parameter(&self, wanted: &str) -> Option<u64> {
        match self {
            Self::Number { parameter, value, .. } if *parameter == wanted => Some(*value),
            _ => None,
        }
    }
}
