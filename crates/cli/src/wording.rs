//! Puts prose into the user's terms: the names that they typed in place of IDs, and commands in place of API actions.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use cetcd_core::shell::quote;

/// Passages that name actions or parameters, and what a user of the command line reads instead.
const PASSAGES: &[(&str, &str)] = &[
    (" (RecoverEtcdInstance with DryRun)", ""),
    ("（即 RecoverEtcdInstance 的 DryRun）", ""),
    (" (ModifyEtcdAttribute with Password)", ""),
    ("（即 ModifyEtcdAttribute 的 Password）", ""),
    (" (WakeEtcdInstance)", ""),
    ("（WakeEtcdInstance）", ""),
    (" or call DescribeEtcdHealth", ""),
    ("或调用 DescribeEtcdHealth ", ""),
    (" or call DowngradeEtcdInstance", ""),
    (" 或调用 DowngradeEtcdInstance", ""),
    ("call DisableEtcdAuth or run ", "run "),
    ("使用 DisableEtcdAuth 或 ", "执行 "),
    ("password, call ModifyEtcdAttribute", "password, run `cetcd auth password {id}`"),
    ("密码，请调用 ModifyEtcdAttribute", "密码，请执行 `cetcd auth password {id}`"),
    ("call ModifyEtcdAttribute with `EnableAuth` and `Password`", "run `cetcd auth enable {id}`"),
    ("通过 ModifyEtcdAttribute 设置 `EnableAuth` 与 `Password`", "执行 `cetcd auth enable {id}`"),
    ("ModifyEtcdAttribute or DisableEtcdAuth", "`cetcd auth enable {id}` or DisableEtcdAuth"),
    ("ModifyEtcdAttribute 或 DisableEtcdAuth", "`cetcd auth enable {id}` 或 DisableEtcdAuth"),
    ("`EnableAuth` requires", "Authentication requires"),
    ("Set `Password` in the same request", "Set CETCD_ROOT_PASSWORD, or use --password-stdin"),
    ("`EndOverlap` of RotateEtcdCredentials", "`cetcd credentials rotate {id} --end-overlap`"),
    ("RotateEtcdCredentials 的 `EndOverlap`", "`cetcd credentials rotate {id} --end-overlap`"),
    (
        "call ModifyEtcdConfiguration with an empty or different `ExistedPrometheusInstanceId`",
        "run `cetcd prometheus detach ID`",
    ),
    (
        "ModifyEtcdConfiguration 解除关联（`ExistedPrometheusInstanceId` 传空或其他实例）",
        "`cetcd prometheus detach ID` 解除关联",
    ),
    ("call ModifyEtcdConfiguration with `ChargeType` PREPAID", "set `ChargeType: PREPAID` in a file for `cetcd apply`"),
    (
        "调用 ModifyEtcdConfiguration 并将 `ChargeType` 设为 PREPAID",
        "在 `cetcd apply` 的文件中设置 `ChargeType: PREPAID`",
    ),
];

/// The commands for the actions that messages recommend.
const COMMANDS: &[(&str, &str)] = &[
    ("DeleteEtcdInstance", "delete {id}"),
    ("DeleteEtcdPrometheus", "prometheus delete ID"),
    ("DeleteEtcdSnapshot", "snapshot delete {id} NAME"),
    ("DescribeEtcdBackups", "snapshot list {id}"),
    ("DescribeEtcdCertificates", "credentials list {id}"),
    ("DescribeEtcdCreatingProgress", "status {id}"),
    ("DescribeEtcdInstances", "list"),
    ("DescribeEtcdPrometheus", "prometheus list"),
    ("DescribeEtcdTasks", "tasks"),
    ("DisableEtcdAuth", "auth disable {id}"),
    ("DisableEtcdInstanceDeletionProtection", "protect {id} --off"),
    ("DisableEtcdInternet", "internet disable {id}"),
    ("EnableEtcdInternet", "internet enable {id} --allow CIDR"),
    ("ImportEtcdSnapshot", "import FILE --new NAME"),
    ("ModifyEtcdSnapshotPolicy", "backup-policy modify {id} NAME"),
    ("ReleaseEtcdInstance", "release {id} --write DIR"),
    ("RenewEtcdInstance", "renew {id}"),
    ("RotateEtcdCredentials", "credentials rotate {id}"),
    ("SetEtcdRole", "auth role set {id} NAME"),
];

/// The typed names by the IDs of their instances. `None` once a name may no longer lead to its instance.
fn typed() -> MutexGuard<'static, Option<BTreeMap<String, String>>> {
    static TYPED: Mutex<Option<BTreeMap<String, String>>> = Mutex::new(Some(BTreeMap::new()));
    TYPED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Makes messages call the instance `id` by `name`, which no other instance may have.
pub fn use_name(id: &str, name: &str) {
    if let Some(names) = typed().as_mut().filter(|_| !name.starts_with('-')) {
        names.insert(id.to_owned(), quote(name));
    }
}

/// Makes all later messages keep their IDs, as they must after a deletion, a renaming or the reuse of a name.
pub fn keep_ids() {
    *typed() = None;
}

/// Replaces the IDs of the instances that the user named.
pub fn with_names(text: &str) -> String {
    typed().iter().flatten().fold(text.to_owned(), |text, (id, name)| replace_id(&text, id, name))
}

/// Replaces `id` if it is a word of its own. It stays in `NAME (ID)`, in a member's name, in a path and as a flag's value.
fn replace_id(text: &str, id: &str, name: &str) -> String {
    replace_words(text, id, name, |before, after| {
        let previous = before.trim_end().rsplit(' ').next().unwrap_or_default();
        let starts = before.is_empty() || before.ends_with([' ', '\n', '`']);
        starts && !after.starts_with(['-', '/', '_']) && !previous.starts_with("--") && previous != name
    })
}

/// Replaces each `word` that no letter follows, if `is_meant` accepts the text before and after it.
fn replace_words(text: &str, word: &str, by: &str, is_meant: impl Fn(&str, &str) -> bool) -> String {
    let (mut result, mut done) = (String::new(), 0);
    for (at, _) in text.match_indices(word) {
        let after = &text[at + word.len()..];
        if !after.starts_with(|c: char| c.is_ascii_alphanumeric()) && is_meant(&text[..at], after) {
            result.extend([&text[done..at], by]);
            done = at + word.len();
        }
    }
    result + &text[done..]
}

/// Replaces the actions that a message of the server recommends with their commands for `instance`.
pub fn with_commands(message: &str, instance: Option<&str>) -> String {
    let id = instance.map_or_else(|| "ID".to_owned(), quote);
    let message =
        PASSAGES.iter().fold(message.to_owned(), |text, (api, cli)| text.replace(api, &cli.replace("{id}", &id)));
    // Backticks enclose a value that the user gave.
    let is_prose = |before: &str, _: &str| before.ends_with(' ') && before.matches('`').count().is_multiple_of(2);
    let message = COMMANDS.iter().fold(message, |text, (action, command)| {
        replace_words(&text, action, &format!("`cetcd {}`", command.replace("{id}", &id)), is_prose)
    });
    message
        .replace("call `cetcd", "run `cetcd")
        .replace("Call `cetcd", "Run `cetcd")
        .replace("调用 `cetcd", "执行 `cetcd")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_id_that_stands_alone_becomes_the_name() {
        let named = |text| replace_id(text, "etcd-a", "orders");
        assert_eq!(
            named("etcd-a: `etcd-a` is down. Run `cetcd wake etcd-a`."),
            "orders: `orders` is down. Run `cetcd wake orders`."
        );
        for kept in
            ["orders (etcd-a)", "etcd-a-etcd-0", "/backups/etcd-a", "etcd-ab", "--prefix etcd-a", "undo orders etcd-a"]
        {
            assert_eq!(named(kept), kept);
        }
    }

    #[test]
    fn recommended_actions_become_valid_commands() {
        for (action, _) in COMMANDS {
            assert!(cetcd_api::find(action).is_some(), "{action}");
            let message = with_commands(&format!("First call {action}."), Some("orders"));
            let command = message.strip_prefix("First run `").and_then(|rest| rest.strip_suffix("`.")).unwrap();
            crate::help::command().try_get_matches_from(command.replace("CIDR", "10.0.0.0/8").split(' ')).unwrap();
        }
    }

    #[test]
    fn values_and_longer_names_are_not_taken_for_actions() {
        for kept in ["The name `my SetEtcdRole` is taken.", "See DescribeEtcdTasksX.", "It denies cetcd:SetEtcdRole."] {
            assert_eq!(with_commands(kept, None), kept);
        }
    }
}
