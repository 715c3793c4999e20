#![allow(clippy::unwrap_used)]

use cetcd_core::{
    base::log_end::LogEnd,
    security::users::{Bcrypt, StoredPermission},
};
use proptest::prelude::*;

use super::*;

fn copy(ordinal: u32, index: u64, revision: i64, has_unapplied_writes: bool) -> (u32, StoredData) {
    let log_end = LogEnd { term: 1, index };
    (ordinal, StoredData { cluster_id: 1, log_end, revision, has_unapplied_writes, users: UserTable::default() })
}

#[test]
fn late_writes_are_in_the_longest_log_of_a_majority() {
    let found = |copies: &[(u32, StoredData)]| late_writes(copies, 3, 10);
    assert_eq!(found(&[copy(0, 30, 10, false), copy(1, 20, 7, true)]), None);
    assert_eq!(found(&[copy(0, 30, 10, false), copy(1, 31, 11, false)]), Some(LateWrites::In { ordinal: 1 }));
    assert_eq!(found(&[copy(0, 32, 10, true), copy(1, 31, 11, false)]), Some(LateWrites::In { ordinal: 0 }));
    assert_eq!(found(&[copy(0, 30, 10, false)]), Some(LateWrites::Unknown));
}

/// Applies a step as etcd does, and panics if etcd would refuse it.
fn apply(table: &mut UserTable, step: &UserStep, takes_hashes: bool) {
    let hashed = |password: &Plain| Bcrypt(format!("hash of {}", password.0));
    match step {
        UserStep::DeleteUser(name) | UserStep::DeleteRole(name) if name == ROOT && table.auth_enabled => {
            panic!("etcd refuses {step:?}")
        }
        UserStep::DeleteUser(name) => drop(table.users.remove(name)),
        UserStep::DeleteRole(name) => {
            table.roles.remove(name);
            table.users.values_mut().for_each(|user| user.roles.retain(|role| role != name));
        }
        UserStep::SetRole { name, permissions } => drop(table.roles.insert(name.clone(), permissions.clone())),
        UserStep::AddUser { name, password } => {
            let user = StoredUser { password: password.as_ref().map(hashed), roles: Vec::new() };
            assert_eq!(table.users.insert(name.clone(), user), None);
        }
        UserStep::SetPassword { name, password } => {
            *table.users.get_mut(name).unwrap().password.as_mut().unwrap() = hashed(password);
        }
        UserStep::SetHash { name, hash } => {
            assert!(takes_hashes, "the password would be empty");
            *table.users.get_mut(name).unwrap().password.as_mut().unwrap() = hash.clone();
        }
        UserStep::SetRoles { name, roles } => {
            assert!(roles.iter().all(|role| role == ROOT || table.roles.contains_key(role)));
            table.users.get_mut(name).unwrap().roles.clone_from(roles);
        }
        UserStep::EnableAuth => table.auth_enabled = true,
    }
    assert!(!table.auth_enabled || table.users[ROOT].roles.iter().any(|role| role == ROOT));
}

fn tables() -> impl Strategy<Value = UserTable> {
    let role_names = || prop_oneof![Just("a".to_owned()), Just("b".to_owned()), Just(ROOT.to_owned())];
    let permission = |writes| vec![StoredPermission { from: vec![1], to: Vec::new(), reads: true, writes }];
    let roles = prop::collection::btree_map(role_names(), any::<bool>().prop_map(permission), 0..3);
    let user = (prop::option::of("[xy]"), prop::collection::btree_set(role_names(), 0..3));
    let users = prop::collection::btree_map(role_names(), user, 0..3);
    (any::<bool>(), roles, users, "[xy]").prop_map(|(auth_enabled, roles, users, root_password)| {
        let mut table = UserTable { auth_enabled, roles, ..UserTable::default() };
        for (name, (password, roles)) in users {
            let roles = roles.into_iter().filter(|role| table.roles.contains_key(role)).collect();
            table.users.insert(name, StoredUser { password: password.map(Bcrypt), roles });
        }
        if auth_enabled {
            let root = StoredUser { password: Some(Bcrypt(root_password)), roles: vec![ROOT.to_owned()] };
            table.users.insert(ROOT.to_owned(), root);
        }
        table
    })
}

proptest! {
    #[test]
    fn interrupted_plan_still_ends_with_the_kept_users(
        restored in tables(), kept in tables(), takes_hashes: bool, interrupted_at in 0..12_usize,
    ) {
        let passwords = PasswordSources { takes_hashes, root: None, random: &|| "random".to_owned() };
        let mut table = restored.clone();
        for step in plan_users(&table, &kept, &passwords).steps.iter().take(interrupted_at) {
            apply(&mut table, step, takes_hashes);
        }
        let plan = plan_users(&table, &kept, &passwords);
        for step in &plan.steps {
            apply(&mut table, step, takes_hashes);
        }

        let mut expected = kept.clone();
        expected.auth_enabled |= restored.auth_enabled;
        for name in &plan.lost_passwords {
            prop_assert!(!takes_hashes);
            expected.users.get_mut(name).unwrap().password = Some(Bcrypt("hash of random".to_owned()));
        }
        if restored.auth_enabled && !kept.auth_enabled {
            prop_assert_eq!(&table.users[ROOT], &restored.users[ROOT]);
            expected.users.insert(ROOT.to_owned(), restored.users[ROOT].clone());
        }
        if restored.auth_enabled && !kept.roles.contains_key(ROOT) {
            table.roles.remove(ROOT);
        }
        // The permissions of the role root have no effect.
        for one in [&mut table, &mut expected] {
            one.roles.entry(ROOT.to_owned()).and_modify(Vec::clear);
        }
        prop_assert_eq!(table, expected);
    }
}
