//! The errors of policy documents, with advice in English and Chinese.

use std::fmt;

use cetcd_text::{Text, text};

/// How many characters of the document an error repeats.
const MAX_EXCERPT_CHARS: usize = 128;

/// A policy document that cannot be used as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Error {
    /// The document is too long.
    TooLong {
        /// The maximum size in bytes.
        most: usize,
    },
    /// The document is not a JSON object.
    NotJson {
        /// The parser's message.
        reason: String,
    },
    /// A value has the wrong type or form.
    WrongKind {
        /// The path in the document, such as `statement[0].effect`.
        place: String,
        /// What it must be, with an example, in English and in Chinese.
        wanted: Text<&'static str>,
    },
    /// A required element is missing.
    Missing {
        /// The path in the document.
        place: String,
        /// What it must be, with an example, in English and in Chinese.
        wanted: Text<&'static str>,
    },
    /// A name that is not supported in this position.
    Unknown {
        /// The path in the document.
        place: String,
        /// The name.
        name: String,
        /// The supported names.
        known: String,
    },
    /// An object has a duplicate key.
    Twice {
        /// The path of the key.
        place: String,
    },
    /// An action that does not exist, or a pattern that matches none.
    NoSuchAction {
        /// The path in the document.
        place: String,
        /// The action.
        action: String,
    },
    /// An invalid resource name.
    Resource {
        /// The path in the document.
        place: String,
        /// The resource.
        resource: String,
    },
    /// A resource whose last part matches no possible ID, such as the name of an instance.
    NotAnId {
        /// The path in the document.
        place: String,
        /// The resource.
        resource: String,
    },
    /// A value that cannot match because of its letter case or stray characters.
    Misspelt {
        /// The path in the document.
        place: String,
        /// The value.
        value: String,
    },
    /// A value that no request can match.
    NeverMatches {
        /// The path in the document.
        place: String,
        /// The value.
        value: String,
        /// The reason and the correction, in English and in Chinese.
        advice: Text,
    },
    /// A condition operator without a key. It restricts nothing.
    EmptyOperator {
        /// The path in the document, which ends with the operator.
        place: String,
    },
    /// Conditions that no request can meet.
    Contradiction {
        /// The path in the document.
        place: String,
        /// The condition key, such as `qcs:ip`.
        key: &'static str,
    },
    /// A resource of another account.
    OtherAccount {
        /// The account that the policy belongs to.
        account: String,
        /// The resource.
        resource: String,
    },
}

fn excerpt(text: &str) -> String {
    cetcd_text::reveal_invisible(&text.chars().take(MAX_EXCERPT_CHARS).collect::<String>())
}

impl Error {
    pub(crate) fn never_matches(place: &str, value: &str, advice: impl Into<Text>) -> Self {
        Self::NeverMatches { place: place.to_owned(), value: value.to_owned(), advice: advice.into() }
    }

    /// The text in both languages.
    pub fn text(&self) -> Text {
        match self {
            Self::TooLong { most } => text!(
                "The policy document exceeds the limit of {kib} KiB. Split it into several policies.",
                "策略文档超过 {kib} KiB 的上限，请拆分为多个策略。",
                kib = most / 1024
            ),
            Self::NotJson { reason } => text!(
                "The policy document is not a JSON object ({reason}). Expected the form {{\"version\":\"2.0\",\"statement\":[…]}}.",
                "策略文档不是 JSON 对象（{reason}），正确形式如 {{\"version\":\"2.0\",\"statement\":[…]}}。"
            ),
            Self::WrongKind { place, wanted } => text!(
                [wanted],
                "`{place}` in the policy document must be {wanted}.",
                "策略文档中的 `{place}` 不正确，应为：{wanted}。"
            ),
            Self::Missing { place, wanted } => text!(
                [wanted],
                "`{place}` is missing from the policy document. Expected {wanted}.",
                "策略文档缺少 `{place}`，应为：{wanted}。"
            ),
            Self::Unknown { place, name, known } => text!(
                "`{name}` is not supported in `{place}` of the policy document. Use one of: {known}.",
                "策略文档的 `{place}` 中不支持 `{name}`，可用：{known}。",
                name = excerpt(name)
            ),
            Self::Twice { place } => text!(
                "`{place}` appears twice in the policy document. Remove one of them.",
                "策略文档中 `{place}` 重复出现，请删除其中一个。",
                place = excerpt(place)
            ),
            Self::NoSuchAction { place, action } => text!(
                "`{action}` in `{place}` of the policy document matches no action. Use a form such as `cetcd:DescribeEtcdInstances`, `cetcd:Describe*` or `*`. List the actions with `cetcd api actions`.",
                "策略文档 `{place}` 中的 `{action}` 不匹配任何接口。请写作 `cetcd:DescribeEtcdInstances`、`cetcd:Describe*` 或 `*`，可通过 `cetcd api actions` 查看全部接口。",
                action = excerpt(action)
            ),
            Self::Resource { place, resource } => text!(
                "`{resource}` in `{place}` of the policy document is not a valid resource. Use `*` or a name such as `qcs::cetcd:ap-guangzhou:uin/100000000001:instance/etcd-abcd1234` or `qcs::cam::uin/100000000001:roleName/deployer`. The region and account may be empty, and `*` is a wildcard.",
                "策略文档 `{place}` 中的 `{resource}` 不是有效资源。请写作 `*`，或形如 `qcs::cetcd:ap-guangzhou:uin/100000000001:instance/etcd-abcd1234`、`qcs::cam::uin/100000000001:roleName/deployer` 的六段式描述，其中地域和账号可留空，`*` 为通配符。",
                resource = excerpt(resource)
            ),
            Self::NotAnId { place, resource } => text!(
                "`{resource}` in `{place}` of the policy document can never match. A resource names an instance by its ID, not by its name, as in `qcs::cetcd:::instance/etcd-abcd1234` or `qcs::cetcd:::prometheus/prom-abcd1234`. Look up the ID with `cetcd list`.",
                "策略文档 `{place}` 中的 `{resource}` 无法匹配任何资源。资源须用实例 ID 而非名称指定，如 `qcs::cetcd:::instance/etcd-abcd1234` 或 `qcs::cetcd:::prometheus/prom-abcd1234`。可通过 `cetcd list` 查看实例 ID。",
                resource = excerpt(resource)
            ),
            Self::Misspelt { place, value } => text!(
                "`{value}` in `{place}` of the policy document can never match. Check its letter case, and remove spaces and invisible characters.",
                "策略文档 `{place}` 中的 `{value}` 永远不会匹配。请检查大小写，并删除空格和不可见字符。",
                value = excerpt(value)
            ),
            Self::NeverMatches { place, value, advice } => text!(
                [advice],
                "`{value}` in `{place}` of the policy document can never match. {advice}",
                "策略文档 `{place}` 中的 `{value}` 永远不会匹配。{advice}",
                value = excerpt(value)
            ),
            Self::EmptyOperator { place } => text!(
                "`{place}` in the policy document is empty, so it restricts nothing. Write a condition such as {{\"ip_equal\":{{\"qcs:ip\":\"10.0.0.0/8\"}}}}, or remove the operator.",
                "策略文档中的 `{place}` 为空，起不到任何限制作用。请写成 {{\"ip_equal\":{{\"qcs:ip\":\"10.0.0.0/8\"}}}} 这样的条件，或删除该运算符。",
                place = excerpt(place)
            ),
            Self::Contradiction { place, key } => text!(
                "`{place}` in the policy document can never match, because no value of `{key}` satisfies the whole statement. All conditions of a statement must be true at once. Use separate statements for alternatives.",
                "策略文档中的 `{place}` 永远不会匹配，因为 `{key}` 的任何取值都无法满足整条语句。同一条语句的所有条件必须同时成立；如需表示“或”，请分成多条语句。"
            ),
            Self::OtherAccount { account, resource } => text!(
                "`{resource}` belongs to another account, so the policy would have no effect on it. Use `uin/{account}`, or leave the account empty.",
                "`{resource}` 属于其他账号，策略对其无效。请写作 `uin/{account}`，或将账号留空。",
                resource = excerpt(resource)
            ),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text().en)
    }
}

impl std::error::Error for Error {}
