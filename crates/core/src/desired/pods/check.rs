//! Validates pod settings by Kubernetes' rules, so that a mistake is reported before any pod is created.

use std::collections::BTreeMap;

use cetcd_text::{Text, text};

use super::{InvalidPodSettings, MAX_BYTES, PodSettings, Toleration};

/// The maximum number of entries in each list and map.
const MAX_ENTRIES: usize = 32;

type CheckResult = Result<(), InvalidPodSettings>;

pub(super) fn require(is_valid: bool, field: &str, got: &str, rule: impl Into<Text>) -> CheckResult {
    if is_valid {
        return Ok(());
    }
    let rule: Text = rule.into();
    let got: String = got.chars().take(100).collect();
    Err(InvalidPodSettings(text!([rule], "`{field}`: {rule} (got {got:?})", "`{field}`：{rule}（实际为 {got:?}）")))
}

pub(super) fn size(bytes: usize) -> CheckResult {
    if bytes <= MAX_BYTES {
        return Ok(());
    }
    Err(InvalidPodSettings(text!(
        "pod settings can have at most {MAX_BYTES} bytes as JSON (got {bytes})",
        "Pod 设置的 JSON 最多 {MAX_BYTES} 字节（实际为 {bytes}）"
    )))
}

pub(super) fn one_of(field: &str, got: &str, allowed: &[&str]) -> CheckResult {
    let list = allowed.join(", ");
    require(allowed.contains(&got), field, got, text!("expected one of {list}", "应为 {list} 之一"))
}

/// Whether `text` starts and ends with a letter or digit, and has only those and `inner` in between.
fn is_word(text: &str, inner: &str) -> bool {
    let is_alphanumeric = |character: char| character.is_ascii_alphanumeric();
    text.starts_with(is_alphanumeric)
        && text.ends_with(is_alphanumeric)
        && text.chars().all(|character| is_alphanumeric(character) || inner.contains(character))
}

/// Whether `name` can name a Kubernetes object such as a Secret or a storage class.
pub fn is_object_name(name: &str) -> bool {
    name.len() <= 253
        && !name.contains(|character: char| character.is_ascii_uppercase())
        && name.split('.').all(|part| is_word(part, "-"))
}

fn is_label_word(text: &str) -> bool {
    text.len() <= 63 && is_word(text, "-_.")
}

pub(super) fn object_name(field: &str, name: &str) -> CheckResult {
    let rule = Text::new(
        "a name must have 1 to 253 lowercase letters, digits, `-` or `.`",
        "名称必须由 1 到 253 个小写字母、数字、`-` 或 `.` 组成",
    );
    require(is_object_name(name), field, name, rule)
}

pub(super) fn key(field: &str, key: &str) -> CheckResult {
    let is_valid = match key.split_once('/') {
        Some((prefix, name)) => is_object_name(prefix) && is_label_word(name),
        None => is_label_word(key),
    };
    let rule = Text::new(
        "a key must have 1 to 63 letters, digits, `-`, `_` or `.`, after an optional prefix such as `example.com/`",
        "键必须由 1 到 63 个字母、数字、`-`、`_` 或 `.` 组成，可带 `example.com/` 这样的前缀",
    );
    require(is_valid, field, key, rule)
}

fn label_value(field: &str, value: &str) -> CheckResult {
    let rule = Text::new(
        "a value can have up to 63 letters, digits, `-`, `_` or `.`, and must start and end with a letter or digit",
        "值最多由 63 个字母、数字、`-`、`_` 或 `.` 组成，且必须以字母或数字开头和结尾",
    );
    require(value.is_empty() || is_label_word(value), field, value, rule)
}

pub(super) fn labels(field: &str, labels: &BTreeMap<String, String>) -> CheckResult {
    labels.iter().try_for_each(|(name, value)| key(field, name).and_then(|()| label_value(field, value)))
}

/// Refuses the keys that cetcd's selectors and network policies rely on. For example, the label `client.cetcd/ID` would
/// give the pod access to another instance.
fn not_reserved(field: &str, key: &str) -> CheckResult {
    let prefix = key.split_once('/').map_or("", |(prefix, _)| prefix);
    let is_reserved = prefix.rsplit('.').next() == Some("cetcd") || key == "app.kubernetes.io/managed-by";
    require(!is_reserved, field, key, Text::new("this key is reserved for cetcd", "该键由 cetcd 保留"))
}

pub(super) fn annotations(field: &str, annotations: &BTreeMap<String, String>) -> CheckResult {
    annotations.keys().try_for_each(|name| key(field, name).and(not_reserved(field, name)))
}

pub(super) fn entry_count(field: &str, count: usize) -> CheckResult {
    let rule = text!("at most {MAX_ENTRIES} entries are allowed", "最多 {MAX_ENTRIES} 项");
    require(count <= MAX_ENTRIES, field, &count.to_string(), rule)
}

impl PodSettings {
    pub(super) fn check(&self) -> CheckResult {
        size(self.to_json().len())?;
        for (field, count) in [
            ("tolerations", self.tolerations.len()),
            ("nodeSelector", self.node_selector.len()),
            ("imagePullSecrets", self.image_pull_secrets.len()),
            ("labels", self.labels.len()),
            ("annotations", self.annotations.len()),
        ] {
            entry_count(field, count)?;
        }
        self.tolerations.iter().try_for_each(Toleration::check)?;
        labels("nodeSelector", &self.node_selector)?;
        self.affinity.check()?;
        if !self.priority_class_name.is_empty() {
            object_name("priorityClassName", &self.priority_class_name)?;
        }
        self.image_pull_secrets.iter().try_for_each(|secret| object_name("imagePullSecrets", &secret.name))?;
        labels("labels", &self.labels)?;
        self.labels.keys().try_for_each(|name| not_reserved("labels", name))?;
        annotations("annotations", &self.annotations)
    }
}

impl Toleration {
    fn check(&self) -> CheckResult {
        const FIELD: &str = "tolerations";
        if !self.operator.is_empty() {
            one_of(FIELD, &self.operator, &["Equal", "Exists"])?;
        }
        if !self.effect.is_empty() {
            one_of(FIELD, &self.effect, &["NoSchedule", "PreferNoSchedule", "NoExecute"])?;
        }
        let matches_any_value = self.operator == "Exists";
        if !(matches_any_value && self.key.is_empty()) {
            key(FIELD, &self.key)?;
        }
        label_value(FIELD, &self.value)?;
        let rule = Text::new("the operator Exists takes no value", "运算符 Exists 不能带值");
        require(!matches_any_value || self.value.is_empty(), FIELD, &self.value, rule)?;
        let rule =
            Text::new("`tolerationSeconds` needs the effect NoExecute", "`tolerationSeconds` 要求 effect 为 NoExecute");
        require(self.seconds.is_none() || self.effect == "NoExecute", FIELD, &self.effect, rule)
    }
}
