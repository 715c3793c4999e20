//! Why options are refused, in English and in Chinese.

use cetcd_text::{Text, text};

use super::{ALLOWED_SUITES, CIPHER_SUITES, Definition, OPTIONS, QUOTA, TLS_MIN_VERSION, ValueKind, format_duration};
use crate::EtcdVersion;

/// Why options cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// No option has this name.
    Unknown(String),
    /// A request names this option twice.
    Repeated(&'static str),
    /// The option does not accept this value.
    Value(&'static Definition, String),
    /// A version lacks an option.
    Version {
        /// The option.
        name: &'static str,
        /// The version that lacks it.
        version: EtcdVersion,
        /// The next release that has it.
        needs: EtcdVersion,
    },
    /// etcd exits if it gets cipher suites although only TLS 1.3 is allowed.
    SuitesWithTls13,
    /// The members could not serve with these cipher suites.
    UnusableSuites,
    /// The quota is more than half of the disk.
    SmallDisk {
        /// The quota in bytes.
        quota: u64,
    },
}

impl ValueKind {
    /// Describes the accepted values.
    fn describe_accepted_values(self) -> Text {
        match self {
            Self::Choice(words) => {
                Text::new(format!("one of {}", words.join(", ")), format!("{} 之一", words.join("、")))
            }
            Self::Suites => Text::new(
                format!("a comma-separated list of these suites: {}", ALLOWED_SUITES.join(", ")),
                format!("以逗号分隔的下列套件：{}", ALLOWED_SUITES.join("、")),
            ),
            Self::Count(least, most) => {
                text!("a number from {least} to {most}", "{least} 到 {most} 的整数")
            }
            Self::Bytes(least, most) => {
                let (least, most) = (least >> 30, most >> 30);
                text!("a size from {least}GiB to {most}GiB", "{least}GiB 到 {most}GiB 的大小")
            }
            Self::Duration(least, most) => {
                let (least, most) = (format_duration(least), format_duration(most));
                text!("a duration from {least} to {most}", "{least} 到 {most} 的时长")
            }
        }
    }
}

impl Refusal {
    /// The problem and the next step.
    pub fn text(&self) -> Text {
        match self {
            Self::Unknown(name) => {
                let known = OPTIONS.iter().map(|option| option.name).collect::<Vec<_>>().join(", ");
                text!(
                    "`{name}` is not an option that can be set. The options are {known}.",
                    "`{name}` 不是可设置的选项。可设置的选项有：{known}。"
                )
            }
            Self::Repeated(name) => text!(
                "The option `{name}` appears more than once. Give each option once.",
                "选项 `{name}` 重复，每个选项只能出现一次。"
            ),
            Self::Value(Definition { name, kind, .. }, value) => {
                let accepted = kind.describe_accepted_values();
                text!(
                    [accepted],
                    "The option `{name}` must be {accepted} (got `{value}`).",
                    "选项 `{name}` 的值应为{accepted}（实际为 `{value}`）。"
                )
            }
            Self::Version { name, version, needs } => text!(
                "etcd {version} does not have the option `{name}`, which needs {needs} or later. Use such a version, or remove the option with `--option {name}=`.",
                "etcd {version} 没有选项 `{name}`，该选项需要 {needs} 或更高版本。请改用这些版本，或用 `--option {name}=` 移除该选项。"
            ),
            Self::SuitesWithTls13 => text!(
                "`{CIPHER_SUITES}` cannot be combined with `{TLS_MIN_VERSION}=TLS1.3`, because the suites of TLS 1.3 are fixed. Remove it with `--option {CIPHER_SUITES}=`.",
                "`{CIPHER_SUITES}` 不能与 `{TLS_MIN_VERSION}=TLS1.3` 同时使用，因为 TLS 1.3 的套件是固定的。请用 `--option {CIPHER_SUITES}=` 移除它。"
            ),
            Self::UnusableSuites => {
                let suite = ALLOWED_SUITES[0];
                text!(
                    "`{CIPHER_SUITES}` needs an ECDSA suite for the members' keys, and an AES_128_GCM suite for HTTP/2. Add {suite}.",
                    "`{CIPHER_SUITES}` 必须包含适用于成员密钥的 ECDSA 套件，以及 HTTP/2 所需的 AES_128_GCM 套件。请加上 {suite}。"
                )
            }
            Self::SmallDisk { quota } => {
                let gb = (2 * quota).div_ceil(1_000_000_000);
                text!(
                    "`{QUOTA}` may be at most half of the disk. For {quota} bytes, set `DiskSize` to {gb} or more.",
                    "`{QUOTA}` 最多为磁盘容量的一半。配额为 {quota} 字节时，请将 `DiskSize` 设为 {gb} 或更大。"
                )
            }
        }
    }
}
