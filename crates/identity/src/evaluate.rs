//! Evaluates policies for a request, and reports what decided the result.

use std::fmt;
use std::sync::Arc;

use cetcd_text::Text;

use crate::condition::Facts;
use crate::policy::Effect;
use crate::{Policy, Resource};

/// A policy with its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedPolicy {
    name: String,
    policy: Option<Policy>,
}

impl NamedPolicy {
    /// Pass `None` for a policy that cannot be read, such as one from a newer release. It denies everything, because
    /// its denies are unknown.
    pub fn new(name: impl Into<String>, policy: Option<Policy>) -> Self {
        Self { name: name.into(), policy }
    }

    /// The name.
    pub fn name(&self) -> &str {
        &self.name
    }
}

/// The action to authorize. The resource is passed separately.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The service of the action, such as `cetcd`.
    pub service: &'a str,
    /// The action, such as `DescribeEtcdInstances`.
    pub action: &'a str,
    /// The facts that conditions test.
    pub facts: Facts<'a>,
}

/// The reason for a decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DecisionReason {
    /// The caller is the account's root user.
    Root,
    /// The action needs no permission.
    Everyone,
    /// This statement of a policy.
    Statement {
        /// The policy's name.
        policy: String,
        /// The statement's position in the policy, from 1.
        number: usize,
    },
    /// A policy that cannot be read.
    Unreadable {
        /// The policy's name.
        policy: String,
    },
    /// No statement allows it.
    Nothing,
}

impl DecisionReason {
    /// The text in English, as the end of a sentence.
    pub fn english(&self) -> String {
        match self {
            Self::Root => "the root user has all permissions".to_owned(),
            Self::Everyone => "this action is allowed for every user".to_owned(),
            Self::Statement { policy, number } => {
                format!("the request matches statement {number} of the policy `{policy}`")
            }
            Self::Unreadable { policy } => {
                format!(
                    "the policy `{policy}` cannot be read by this cetcd release, so it denies all requests until it is saved again"
                )
            }
            Self::Nothing => "no policy allows it".to_owned(),
        }
    }

    /// The text in both languages.
    pub fn text(&self) -> Text {
        Text::new(self.english(), self.chinese())
    }

    /// The text in Chinese, as the end of a sentence.
    pub fn chinese(&self) -> String {
        match self {
            Self::Root => "主账号拥有全部权限".to_owned(),
            Self::Everyone => "所有用户均可执行".to_owned(),
            Self::Statement { policy, number } => format!("请求匹配策略 `{policy}` 的第 {number} 条语句"),
            Self::Unreadable { policy } => {
                format!("当前版本的 cetcd 无法读取策略 `{policy}`，在重新保存之前该策略拒绝全部请求")
            }
            Self::Nothing => "没有策略允许此操作".to_owned(),
        }
    }
}

impl fmt::Display for DecisionReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.english())
    }
}

/// The result of an authorization, with its reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// The request is allowed.
    Allowed(DecisionReason),
    /// The request is denied.
    Denied(DecisionReason),
}

impl Decision {
    /// Whether the request is allowed.
    pub const fn is_allowed(&self) -> bool {
        matches!(self, Self::Allowed(_))
    }

    /// The reason for the decision.
    pub const fn reason(&self) -> &DecisionReason {
        match self {
            Self::Allowed(because) | Self::Denied(because) => because,
        }
    }
}

/// Decides whether `policies` allow the request on `resource`. A deny wins over every allow, and the default is to
/// deny.
pub fn decide(policies: &[Arc<NamedPolicy>], request: &Request<'_>, resource: &Resource) -> Decision {
    apply_policies(policies, request, |_, statement| statement.matches_resource(resource))
}

/// Like [`decide`], but an allow counts only if it names the action without a wildcard. Every deny counts.
pub fn decide_by_name(policies: &[Arc<NamedPolicy>], request: &Request<'_>, resource: &Resource) -> Decision {
    apply_policies(policies, request, |effect, statement| {
        statement.matches_resource(resource) && (effect == Effect::Deny || statement.names_action(request))
    })
}

/// Decides whether `policies` may allow the request on some resource. This authorizes a list, whose items are then
/// checked one by one.
pub fn decide_for_any_resource(policies: &[Arc<NamedPolicy>], request: &Request<'_>) -> Decision {
    apply_policies(policies, request, |effect, statement| effect == Effect::Allow || statement.matches_all_resources())
}

fn apply_policies(
    policies: &[Arc<NamedPolicy>],
    request: &Request<'_>,
    is_meant: impl Fn(Effect, &crate::policy::Statement) -> bool,
) -> Decision {
    let mut allowed = None;
    for NamedPolicy { name, policy } in policies.iter().map(AsRef::as_ref) {
        let Some(policy) = policy else {
            return Decision::Denied(DecisionReason::Unreadable { policy: name.clone() });
        };
        for (index, statement) in policy.statements.iter().enumerate() {
            if !(statement.matches_action_and_conditions(request) && is_meant(statement.effect, statement)) {
                continue;
            }
            let because = || DecisionReason::Statement { policy: name.clone(), number: index + 1 };
            match statement.effect {
                Effect::Deny => return Decision::Denied(because()),
                Effect::Allow => allowed = allowed.or_else(|| Some(because())),
            }
        }
    }
    allowed.map_or(Decision::Denied(DecisionReason::Nothing), Decision::Allowed)
}
