//! The policies that every account has, made from the class that each action declares.

use cetcd_api::{
    Action, ActionInfo, Class, Effect, Product, Text,
    actions::{DescribeEtcdKeys, DescribeEtcdLeases},
};
use serde_json::json;

/// The ID of the preset that allows everything.
pub const ADMINISTRATOR_PRESET_ID: u64 = 1;

/// The ID of the preset that allows reading keys.
const KEY_READER_PRESET_ID: u64 = 104;

/// The name of the preset that allows reading keys.
pub const KEY_READER_PRESET_NAME: &str = "QcloudCetcdKeyReadOnlyAccess";

/// Whether the action shows keys, their values or their history, and changes nothing.
pub fn reads_keys(action: &ActionInfo) -> bool {
    let shows_names = action.effects.iter().any(|declared| declared.effect == Effect::READS_KEY_NAMES);
    !action.changes
        && (shows_names || [DescribeEtcdKeys::INFO.name, DescribeEtcdLeases::INFO.name].contains(&action.name))
}

/// A built-in policy, which cannot be changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preset {
    /// Its ID, the same in every account.
    pub id: u64,
    /// Its name.
    pub name: &'static str,
    /// Its purpose.
    pub description: Text<&'static str>,
    /// Its document, as JSON.
    pub document: String,
}

/// Returns all presets, ordered by ID.
pub fn presets() -> Vec<Preset> {
    let allow = |actions: Vec<String>| {
        json!({ "version": "2.0", "statement": [{ "effect": "allow", "action": actions, "resource": "*" }] })
            .to_string()
    };
    let of = |is_wanted: fn(&ActionInfo) -> bool| {
        let all = cetcd_api::actions().iter();
        let wanted = all.filter(|info| info.product == Product::Cetcd && is_wanted(info));
        allow(wanted.map(|info| format!("{}:{}", info.product.name(), info.name)).collect())
    };
    vec![
        Preset {
            id: ADMINISTRATOR_PRESET_ID,
            name: "AdministratorAccess",
            description: Text::new(
                "Full access, including the account's users and policies.",
                "完全访问权限，包括管理账号的用户和策略。",
            ),
            document: allow(vec!["*".to_owned()]),
        },
        Preset {
            id: 101,
            name: "QcloudCetcdFullAccess",
            description: Text::new("Full access to etcd instances.", "对 etcd 实例的完全访问权限。"),
            document: allow(vec!["cetcd:*".to_owned()]),
        },
        Preset {
            id: 102,
            name: "QcloudCetcdReadOnlyAccess",
            description: Text::new(
                "Read-only access to etcd instances and their status. No access to credentials or stored keys.",
                "只读访问 etcd 实例及其状态，不能访问凭证和存储的键。",
            ),
            document: of(|info| info.class == Class::Read),
        },
        Preset {
            id: 103,
            name: "QcloudCetcdOperatorAccess",
            description: Text::new(
                "View and change etcd instances. No access to data or credentials, and no deletion of instances or backups.",
                "查看和变更 etcd 实例，不能访问数据和凭证，也不能删除实例或备份。",
            ),
            document: of(|info| matches!(info.class, Class::Read | Class::Write)),
        },
        Preset {
            id: KEY_READER_PRESET_ID,
            name: KEY_READER_PRESET_NAME,
            description: Text::new(
                "Read-only access to etcd instances, their keys and their history. No access to credentials.",
                "只读访问 etcd 实例及其键和历史，不能访问凭证。",
            ),
            document: of(|info| info.class == Class::Read || reads_keys(info)),
        },
    ]
}
