use super::*;
use crate::security::users::{Bcrypt, StoredUser};

fn branch(number: u64) -> Branch {
    Branch { number, id: format!("branch-{number}"), ..Branch::default() }
}

fn data(number: u64, index: u64) -> RestoredData {
    RestoredData { end: Place::new(Some(&branch(number)), 5, index), shared_revision: None }
}

fn prefix(from: &str, to: &str) -> StoredPermission {
    StoredPermission { from: from.into(), to: to.into(), reads: true, writes: true }
}

fn user(name: &str, before: Option<&[&str]>, after: Option<&[&str]>) -> AccessChange {
    let owned = |roles: &[&str]| roles.iter().map(|role| (*role).to_owned()).collect();
    let transition =
        Transition { name: name.to_owned(), before: before.map(owned), after: after.map(owned), sets_password: false };
    AccessChange { users: vec![transition], roles: Vec::new() }
}

/// Makes the changes on the first branch, at the indexes 10, 20 and so on.
fn record_of(changes: &[AccessChange]) -> AccessChanges {
    let mut record = AccessChanges::default();
    for (change, step) in changes.iter().zip(1..) {
        if record.begin(change) {
            record.confirm(record.last_number(), &data(1, step * 10).end);
        }
    }
    record
}

fn backup() -> UserTable {
    let stored =
        StoredUser { password: Some(Bcrypt("hash".to_owned())), roles: vec!["app".to_owned(), "ops".to_owned()] };
    UserTable {
        users: [("app".to_owned(), stored.clone()), (ROOT.to_owned(), stored)].into(),
        roles: [("app".to_owned(), vec![prefix("/app/", "/app0")])].into(),
        ..UserTable::default()
    }
}

fn has_app(record: &AccessChanges, data: &RestoredData) -> bool {
    record.limit(data, &backup()).users.contains_key("app")
}

#[test]
fn deleted_user_stays_deleted_unless_the_backup_is_later() {
    let record = record_of(&[user("app", Some(&["app"]), None), user(ROOT, Some(&[]), None)]);
    assert!(!has_app(&record, &data(1, 9)));
    assert!(has_app(&record, &data(1, 10)));
    assert!(!has_app(&record, &data(2, 99)));
    assert!(record.limit(&data(1, 9), &backup()).users.contains_key(ROOT));
}

#[test]
fn change_during_an_unnoticed_rollback_is_in_no_backup() {
    let record = record_of(&[user("app", None, None)]);
    assert!(!has_app(&record, &RestoredData { shared_revision: Some(5), ..data(1, 99) }));
    assert!(has_app(&record, &RestoredData { shared_revision: Some(6), ..data(1, 99) }));
}

#[test]
fn unconfirmed_deletion_counts() {
    let mut record = AccessChanges::default();
    assert!(record.begin(&user("app", Some(&[]), None)));
    assert!(!has_app(&record, &data(1, 99)));
}

#[test]
fn user_that_was_given_back_gets_only_its_new_roles() {
    let record = record_of(&[user("app", Some(&["app", "ops"]), None), user("app", None, Some(&["app"]))]);
    assert_eq!(record.limit(&data(1, 9), &backup()).users["app"].roles, ["app"]);
    let [users, _] = record.missing_from(&data(1, 15));
    assert_eq!(users, Missing { widened: vec!["app".to_owned()], ..Missing::default() });
}

#[test]
fn password_of_a_deleted_user_does_not_pass_to_its_namesake() {
    let record = record_of(&[user("app", Some(&["app"]), None), user("app", None, Some(&["app"]))]);
    let hash_after_restore = |index| record.limit(&data(1, index), &backup()).users["app"].password.clone();
    assert_eq!(hash_after_restore(9), Some(Bcrypt(String::new())));
    assert_eq!(hash_after_restore(20), backup().users["app"].password);
}

#[test]
fn narrowed_role_keeps_what_it_had_and_still_has() {
    let after = vec![prefix("/app/public/", "/app/public0"), prefix("/new/", "/new0")];
    let before = Some(vec![prefix("/app/", "/app0")]);
    let role = Transition { name: "app".to_owned(), before, after: Some(after.clone()), sets_password: false };
    let record = record_of(&[AccessChange { users: Vec::new(), roles: vec![role] }]);
    assert_eq!(record.limit(&data(1, 9), &backup()).roles["app"], after[..1]);
}

#[test]
fn repeated_change_records_nothing() {
    let mut record = record_of(&[user("app", None, Some(&["app"])), user("gone", Some(&[]), None)]);
    assert!(!record.begin(&user("app", Some(&["app"]), Some(&["app"]))));
    assert!(!record.begin(&user("gone", None, None)));
    assert!(!record.begin(&user("other", Some(&["app"]), Some(&["app"]))));
}

#[test]
fn only_restoring_the_backups_users_gives_access_back() {
    for (users, is_given_back) in [(UsersAfterRestore::Limited, false), (UsersAfterRestore::OfBackup, true)] {
        let mut record = record_of(&[user("app", Some(&[]), None)]);
        record.settle(&data(1, 9), &branch(2), users);
        assert_eq!(has_app(&record, &data(1, 9)), is_given_back);
        assert!(has_app(&record, &data(2, 1)));
    }
}

#[test]
fn grants_are_forgotten_before_deletions() {
    let mut record = record_of(&[user("app", Some(&[]), None), user("new", None, Some(&[]))]);
    assert!(record.drop_oldest() && !record.is_incomplete && !has_app(&record, &data(1, 9)));
    assert!(record.drop_oldest() && record.is_incomplete);
    assert!(!record.drop_oldest());
}
