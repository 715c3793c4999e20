//! The values that facts contain, and their formatting in English and in Chinese.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{Fact, Holder, Reason};
use crate::{EtcdVersion, base::presence::Doubt};

/// A value that can appear in the text of a fact.
pub(super) trait Value {
    fn english(&self) -> String;
    fn chinese(&self) -> String;

    /// The times that its text contains.
    fn times(&self) -> Vec<Timestamp> {
        Vec::new()
    }
}

/// Takes a field out of a stored fact. A missing field counts as null.
pub(super) fn take<T: DeserializeOwned>(fields: &mut serde_json::Value, name: &str) -> Option<T> {
    T::deserialize(fields.get_mut(name).map_or_default(serde_json::Value::take)).ok()
}

/// Implements `Value` for types that are formatted the same in both languages.
macro_rules! same_in_both {
    ($($type:ty),+) => {
        $(impl Value for $type {
            fn english(&self) -> String {
                self.to_string()
            }

            fn chinese(&self) -> String {
                self.to_string()
            }
        })+
    };
}

same_in_both!(u32, u64, i64, usize, String, EtcdVersion);

/// In whole seconds. It is truncated, not rounded, so that "everything before this time is kept" stays true.
impl Value for Timestamp {
    fn english(&self) -> String {
        format!("{self:.0}")
    }

    fn chinese(&self) -> String {
        self.english()
    }

    fn times(&self) -> Vec<Timestamp> {
        vec![*self]
    }
}

/// A folder, and what is kept on its file system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Folder {
    /// The folder.
    pub path: String,
    /// [`crate::report::disk::Disk::holds`].
    pub holds: String,
}

impl Value for Folder {
    fn english(&self) -> String {
        format!("{} ({})", self.path, self.holds)
    }

    fn chinese(&self) -> String {
        let translated = |held| match held {
            "data" => "数据",
            "versions of etcd" => "etcd 版本",
            "backups" => "备份",
            other => other,
        };
        format!("{}（{}）", self.path, self.holds.split(", ").map(translated).collect::<Vec<_>>().join("、"))
    }
}

/// Ordinals of members. The English text includes the noun, because it has a plural: `member 1`, `members 1 and 2`.
impl Value for Vec<u32> {
    fn english(&self) -> String {
        match self.as_slice() {
            [] => "no member".to_owned(),
            [only] => format!("member {only}"),
            [others @ .., last] => {
                let others: Vec<String> = others.iter().map(ToString::to_string).collect();
                format!("members {} and {last}", others.join(", "))
            }
        }
    }

    fn chinese(&self) -> String {
        self.iter().map(ToString::to_string).collect::<Vec<_>>().join("、")
    }
}

impl Value for Reason {
    fn english(&self) -> String {
        Self::english(self)
    }

    fn chinese(&self) -> String {
        Self::chinese(self)
    }

    fn times(&self) -> Vec<Timestamp> {
        self.facts().iter().flat_map(Fact::times).collect()
    }
}

impl Value for Holder {
    fn english(&self) -> String {
        match self {
            Self::Client => "the client certificate".to_owned(),
            Self::Server(ordinal) => format!("the server certificate of member {ordinal}"),
            Self::Peer(ordinal) => format!("the peer certificate of member {ordinal}"),
        }
    }

    fn chinese(&self) -> String {
        match self {
            Self::Client => "客户端证书".to_owned(),
            Self::Server(ordinal) => format!("成员 {ordinal} 的服务端证书"),
            Self::Peer(ordinal) => format!("成员 {ordinal} 的 peer 证书"),
        }
    }
}

impl Value for Doubt {
    fn times(&self) -> Vec<Timestamp> {
        match self {
            Self::Unobserved { since, .. } | Self::Terminating { since } => vec![*since],
            Self::Unreadable { .. } | Self::Unconfirmed | Self::Displaced { .. } => Vec::new(),
        }
    }

    fn english(&self) -> String {
        self.to_string()
    }

    fn chinese(&self) -> String {
        match self {
            Self::Unreadable { path, error } => format!("无法读取 {}：{error}", path.display()),
            Self::Unobserved { since, error } => format!("自 {since:.0} 起无法获取状态：{error}"),
            Self::Terminating { since } => format!("其 Pod 自 {since:.0} 起处于终止过程中"),
            Self::Unconfirmed => "未找到数据，正在再次检查".to_owned(),
            Self::Displaced { path } => format!(
                "{} 已被替换或被挂载覆盖，而该成员仍在写入原来的文件。请在其主机上执行 `cetcd shutdown`，然后重新复制这些文件",
                path.display()
            ),
        }
    }
}

/// A voter that cannot come back.
///
/// It is stored as text, for compatibility with an earlier release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum LostVoter {
    /// A recorded member, by ordinal.
    Member(u32),
    /// A member without a record, by its peer URLs.
    Unrecorded(String),
}

/// The prefix of a recorded member's text.
const MEMBER: &str = "member ";

impl From<String> for LostVoter {
    fn from(text: String) -> Self {
        let ordinal = text.strip_prefix(MEMBER).and_then(|ordinal| ordinal.parse().ok());
        ordinal.map_or(Self::Unrecorded(text), Self::Member)
    }
}

impl From<LostVoter> for String {
    fn from(voter: LostVoter) -> Self {
        match voter {
            LostVoter::Member(ordinal) => format!("{MEMBER}{ordinal}"),
            LostVoter::Unrecorded(urls) => urls,
        }
    }
}

impl fmt::Display for LostVoter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.english())
    }
}

impl Value for LostVoter {
    fn english(&self) -> String {
        match self {
            Self::Member(ordinal) => format!("member {ordinal}"),
            Self::Unrecorded(urls) => format!("the manually added member at {urls}"),
        }
    }

    fn chinese(&self) -> String {
        match self {
            Self::Member(ordinal) => format!("成员 {ordinal}"),
            Self::Unrecorded(urls) => format!("手动添加的成员 {urls}"),
        }
    }
}
