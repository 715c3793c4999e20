//! Tests of accounts, users and key pairs, on an in-memory store.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use super::Numbers;
use crate::{
    Accounts, Credentials, Error, Rights,
    accounts::{
        ROOT_ACCOUNT, Refusal, Sources, keys, policies,
        session::{self, SessionParams},
        users,
    },
};
use cetcd_store::seal::{MasterKey, Sealer};
use cetcd_store::{Store, Txn, memory::MemoryStore};
use jiff::Timestamp;
use secrecy::ExposeSecret;
use tokio_util::sync::CancellationToken;

static NUMBERS: Numbers = Numbers::starting_at(0);
const NOW: Timestamp = Timestamp::UNIX_EPOCH;
const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

fn sealer() -> Sealer {
    Sealer::new(&MasterKey::from_bytes([7; 32]))
}

/// Waits until `seen` is true. The view follows the store asynchronously.
async fn eventually(mut seen: impl FnMut() -> bool) {
    let waiting = async {
        while !seen() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(10), waiting).await.unwrap();
}

#[tokio::test]
async fn the_first_start_makes_a_root_key_and_the_next_ones_do_not() {
    let store = MemoryStore::default();
    let key = keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap().unwrap();
    assert_eq!((key.account.as_str(), key.user.as_str()), (ROOT_ACCOUNT, ROOT_ACCOUNT));
    assert!(key.secret_id.starts_with("AKID") && key.secret_id.len() == 36);
    assert!(key.secret_id.bytes().all(|byte| byte.is_ascii_alphanumeric()));
    assert_eq!(key.secret_key.expose_secret().len(), 32);
    assert!(keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap().is_none());
    assert_eq!(keys::list_keys(&store).await.unwrap().len(), 1);
}

#[tokio::test]
async fn the_secret_is_in_the_store_sealed_and_in_no_debug_output() {
    let store = MemoryStore::default();
    let key = keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap().unwrap();
    let secret = key.secret_key.expose_secret();
    for entry in store.range("").await.unwrap().entries {
        assert!(!String::from_utf8_lossy(&entry.value).contains(secret), "{}", entry.key);
    }
    assert!(!format!("{key:?}").contains(secret));
    let accounts = Accounts::open(Arc::new(store), sealer(), CancellationToken::new()).await.unwrap();
    let pair = accounts.find(&key.secret_id).unwrap();
    assert_eq!(pair.secret_key.expose_secret(), secret);
    assert!(!format!("{pair:?}{accounts:?}").contains(secret));
}

#[tokio::test]
async fn a_user_has_at_most_two_key_pairs() {
    let store = MemoryStore::default();
    let first = keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap().unwrap();
    let create = async || keys::create_key(&store, &NUMBERS, &sealer(), ROOT_ACCOUNT, ROOT_ACCOUNT, NOW).await;
    create().await.unwrap();
    let error = create().await.unwrap_err();
    assert!(
        matches!(&error, Error::TooManyKeys { user, secret_ids } if user == ROOT_ACCOUNT && secret_ids.contains(&first.secret_id))
    );
    keys::delete_key(&store, &first.secret_id).await.unwrap();
    create().await.unwrap();
}

#[tokio::test]
async fn two_pairs_hold_even_when_many_are_made_at_once() {
    let store = MemoryStore::default();
    keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap();
    let user = users::create_user(&store, &NUMBERS, ROOT_ACCOUNT, "ci", "", NOW).await.unwrap().user;
    let sealer = sealer();
    let attempts = (0..8).map(|_| keys::create_key(&store, &NUMBERS, &sealer, ROOT_ACCOUNT, &user, NOW));
    let made = futures::future::join_all(attempts).await.into_iter().flatten().count();
    assert_eq!(made, 2);
    let of_user = keys::list_keys(&store).await.unwrap().into_iter().filter(|key| key.user == user).count();
    assert_eq!(of_user, 2);
}

#[tokio::test]
async fn the_view_follows_what_the_command_line_changes() {
    let store = MemoryStore::default();
    let first = keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap().unwrap();
    let accounts = Accounts::open(Arc::new(store.clone()), sealer(), CancellationToken::new()).await.unwrap();
    assert!(accounts.find(&first.secret_id).is_some_and(|pair| pair.enabled));

    let user = users::create_user(&store, &NUMBERS, ROOT_ACCOUNT, "ci", "", NOW).await.unwrap().user;
    let second = keys::create_key(&store, &NUMBERS, &sealer(), ROOT_ACCOUNT, &user, NOW).await.unwrap();
    eventually(|| accounts.find(&second.secret_id).is_some_and(|pair| *pair.user == *user)).await;
    keys::set_enabled(&store, &second.secret_id, false).await.unwrap();
    eventually(|| accounts.find(&second.secret_id).is_some_and(|pair| !pair.enabled)).await;
    keys::set_enabled(&store, &second.secret_id, true).await.unwrap();
    eventually(|| accounts.find(&second.secret_id).is_some_and(|pair| pair.enabled)).await;
    keys::delete_key(&store, &second.secret_id).await.unwrap();
    eventually(|| accounts.find(&second.secret_id).is_none()).await;
    assert!(accounts.find(&first.secret_id).is_some());
}

#[tokio::test]
async fn sub_user_cannot_pass_for_root_or_a_role() {
    let store = MemoryStore::default();
    keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap();
    let ci = users::create_user(&store, &NUMBERS, ROOT_ACCOUNT, "ci", "", NOW).await.unwrap().user;
    let namesake = users::create_user(&store, &NUMBERS, ROOT_ACCOUNT, "root", "", NOW).await.unwrap().user;
    let like_role = users::create_user(&store, &NUMBERS, ROOT_ACCOUNT, "role/a:b", "", NOW).await.unwrap().user;
    let accounts = Accounts::open(Arc::new(store), sealer(), CancellationToken::new()).await.unwrap();
    let name = |user: &str| accounts.user_name(ROOT_ACCOUNT, user).unwrap();
    assert_eq!([name(ROOT_ACCOUNT), name(&ci), name(&namesake)], ["root", "ci", "user/root"]);
    assert_eq!(name(&like_role), "user/role/a:b");
}

#[tokio::test]
async fn a_record_that_cannot_be_opened_takes_its_key_out_of_use() {
    let store = MemoryStore::default();
    let key = keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap().unwrap();
    let accounts = Accounts::open(Arc::new(store.clone()), sealer(), CancellationToken::new()).await.unwrap();
    let record = format!("auth/keys/{}", key.secret_id);
    store.txn(Txn::new().put(record, "{}")).await.unwrap();
    eventually(|| accounts.find(&key.secret_id).is_none()).await;

    let other = Sealer::new(&MasterKey::from_bytes([8; 32]));
    let store = MemoryStore::default();
    let key = keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap().unwrap();
    let accounts = Accounts::open(Arc::new(store), other, CancellationToken::new()).await.unwrap();
    assert!(accounts.find(&key.secret_id).is_none());
}

#[tokio::test]
async fn what_does_not_exist_is_named() {
    let store = MemoryStore::default();
    let text = |error: Error| error.to_string();
    for secret_id in ["AKIDnobody", "", "../accounts/1"] {
        let missing = format!("the key pair `{secret_id}` does not exist");
        assert!(text(keys::delete_key(&store, secret_id).await.unwrap_err()).contains(&missing));
        assert!(text(keys::set_enabled(&store, secret_id, true).await.unwrap_err()).contains(&missing));
    }
    assert_eq!(
        text(users::create_user(&store, &NUMBERS, "1", "ci", "", NOW).await.unwrap_err()),
        "the account `1` does not exist"
    );
    let error = keys::create_key(&store, &NUMBERS, &sealer(), ROOT_ACCOUNT, "2", NOW).await.unwrap_err();
    assert_eq!(text(error), "the user `2` does not exist in the account `100000000001`");
}

#[tokio::test]
async fn a_user_of_an_earlier_release_goes_on_doing_everything_and_a_new_one_may_nothing() {
    let store = MemoryStore::default();
    keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap();
    let old = r#"{"account":"100000000001","user":"100000000011","secret_ids":[],"created_at":"2026-01-01T00:00:00Z"}"#;
    store.txn(Txn::new().put("auth/users/100000000001/100000000011", old)).await.unwrap();
    let before = keys::create_key(&store, &NUMBERS, &sealer(), ROOT_ACCOUNT, "100000000011", NOW).await.unwrap();
    let new = users::create_user(&store, &NUMBERS, ROOT_ACCOUNT, "ci", "", NOW).await.unwrap();
    let after = keys::create_key(&store, &NUMBERS, &sealer(), ROOT_ACCOUNT, &new.user, NOW).await.unwrap();
    let accounts = Accounts::open(Arc::new(store.clone()), sealer(), CancellationToken::new()).await.unwrap();
    let names = |secret_id: &str| match accounts.rights(&accounts.find(secret_id).unwrap(), HERE) {
        Rights::Policies(policies) => policies.iter().map(|policy| policy.name().to_owned()).collect::<Vec<_>>(),
        other => panic!("{other:?}"),
    };
    assert_eq!(names(&before.secret_id), ["AdministratorAccess"]);
    assert_eq!(names(&after.secret_id), [""; 0]);
    // Once the user has a profile, a later start does not make it an administrator again.
    policies::detach(&store, ROOT_ACCOUNT, "100000000011", 1).await.unwrap();
    let accounts = Accounts::open(Arc::new(store), sealer(), CancellationToken::new()).await.unwrap();
    let rights = accounts.rights(&accounts.find(&before.secret_id).unwrap(), HERE);
    assert!(matches!(rights, Rights::Policies(none) if none.is_empty()));
}

#[tokio::test]
async fn accounts_are_made_disabled_and_enabled_and_the_first_one_stays() {
    let store = MemoryStore::default();
    keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap();
    let accounts = Accounts::open(Arc::new(store.clone()), sealer(), CancellationToken::new()).await.unwrap();
    let new = users::create_account(&store, &NUMBERS, &sealer(), "team", NOW).await.unwrap();
    assert_eq!(new.account, new.user);
    eventually(|| accounts.find(&new.secret_id).is_some()).await;
    let pair = accounts.find(&new.secret_id).unwrap();
    eventually(|| matches!(accounts.rights(&pair, HERE), Rights::Root)).await;
    users::set_account_enabled(&store, &new.account, false).await.unwrap();
    eventually(|| matches!(accounts.rights(&pair, HERE), Rights::Refused(Refusal::Disabled))).await;
    let listed = users::list_accounts(&store).await.unwrap();
    assert!(listed.iter().any(|account| account.name == "team" && !account.enabled));
    users::set_account_enabled(&store, &new.account, true).await.unwrap();
    eventually(|| matches!(accounts.rights(&pair, HERE), Rights::Root)).await;
    let refused = users::set_account_enabled(&store, ROOT_ACCOUNT, false).await.unwrap_err();
    assert!(refused.to_string().contains("cannot be disabled"));
}

#[tokio::test]
async fn an_accounts_keys_are_used_only_from_where_it_says() {
    let store = MemoryStore::default();
    keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap();
    let accounts = Accounts::open(Arc::new(store.clone()), sealer(), CancellationToken::new()).await.unwrap();
    let new = users::create_account(&store, &NUMBERS, &sealer(), "team", NOW).await.unwrap();
    let office = Sources { allowed: vec!["10.0.0.0/8".parse().unwrap()], denied: vec![] };
    users::set_sources(&store, &new.account, &office).await.unwrap();
    accounts.refresh().await.unwrap();
    let pair = accounts.find(&new.secret_id).unwrap();
    assert!(matches!(accounts.rights(&pair, [10, 1, 2, 3].into()), Rights::Root));
    assert!(matches!(accounts.rights(&pair, HERE), Rights::Refused(Refusal::NotAllowed(HERE))));
    let listed = users::list_accounts(&store).await.unwrap();
    assert!(listed.iter().any(|account| account.account == new.account && account.sources == office));
    users::set_sources(&store, &new.account, &Sources::default()).await.unwrap();
    accounts.refresh().await.unwrap();
    assert!(matches!(accounts.rights(&pair, HERE), Rights::Root));
}

#[tokio::test]
async fn a_policy_that_cannot_be_read_is_kept_in_force_and_denies() {
    let store = MemoryStore::default();
    keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap();
    let user = users::create_user(&store, &NUMBERS, ROOT_ACCOUNT, "ci", "", NOW).await.unwrap().user;
    let key = keys::create_key(&store, &NUMBERS, &sealer(), ROOT_ACCOUNT, &user, NOW).await.unwrap();
    let all = r#"{"version":"2.0","statement":{"effect":"allow","action":"*","resource":"*"}}"#;
    let id = policies::create(&store, &NUMBERS, ROOT_ACCOUNT, "all", "", all, NOW).await.unwrap();
    policies::attach(&store, ROOT_ACCOUNT, &user, id, NOW).await.unwrap();
    store.txn(Txn::new().put(format!("auth/policies/{ROOT_ACCOUNT}/{id}"), "{}")).await.unwrap();
    let accounts = Accounts::open(Arc::new(store), sealer(), CancellationToken::new()).await.unwrap();
    let Rights::Policies(attached) = accounts.rights(&accounts.find(&key.secret_id).unwrap(), HERE) else { panic!() };
    let facts = cetcd_identity::Facts { ip: [10, 0, 0, 1].into(), now: NOW, region: "" };
    let request = cetcd_identity::Request { service: "cetcd", action: "DescribeEtcdRegions", facts };
    assert!(!cetcd_identity::decide_for_any_resource(&attached, &request).is_allowed());
}

#[tokio::test]
async fn of_many_users_made_at_once_with_one_name_there_is_one() {
    let store = MemoryStore::default();
    keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap();
    let attempts = (0..8).map(|_| users::create_user(&store, &NUMBERS, ROOT_ACCOUNT, "ci", "", NOW));
    let made = futures::future::join_all(attempts).await.into_iter().flatten().count();
    assert_eq!((made, users::list_users(&store, ROOT_ACCOUNT).await.unwrap().len()), (1, 1));
}

#[tokio::test]
async fn a_temporary_key_pair_is_good_with_its_own_token_and_ends_with_the_one_that_asked_for_it() {
    let store = MemoryStore::default();
    let root = keys::ensure_root(&store, &NUMBERS, &sealer(), NOW).await.unwrap().unwrap();
    let accounts = Accounts::open(Arc::new(store.clone()), sealer(), CancellationToken::new()).await.unwrap();
    let all = r#"{"version":"2.0","statement":{"effect":"allow","action":"*","resource":"*"}}"#;
    let [one, other] = ["one", "other"].map(|name| {
        let policy = Some(all.to_owned());
        session::issue(
            &sealer(),
            &NUMBERS,
            Some(&root.secret_id),
            SessionParams { name: name.to_owned(), role: None, policy, expires: NOW },
        )
    });
    let pair = accounts.find_temporary(&one.secret_id, one.token.expose_secret()).unwrap();
    assert_eq!(pair.secret_key.expose_secret(), one.secret_key.expose_secret());
    assert_eq!((&*pair.user, pair.session.as_ref().unwrap().name.as_str()), (ROOT_ACCOUNT, "one"));
    assert!(!format!("{pair:?}{one:?}").contains(one.secret_key.expose_secret()));
    assert!(accounts.find_temporary(&one.secret_id, other.token.expose_secret()).is_none());
    assert!(accounts.find_temporary(&root.secret_id, one.token.expose_secret()).is_none());
    assert!(accounts.find_temporary(&one.secret_id, "AAAA").is_none() && accounts.find(&one.secret_id).is_none());

    keys::create_key(&store, &NUMBERS, &sealer(), ROOT_ACCOUNT, ROOT_ACCOUNT, NOW).await.unwrap();
    keys::set_enabled(&store, &root.secret_id, false).await.unwrap();
    accounts.refresh().await.unwrap();
    assert!(!accounts.find_temporary(&one.secret_id, one.token.expose_secret()).unwrap().enabled);
    keys::delete_key(&store, &root.secret_id).await.unwrap();
    accounts.refresh().await.unwrap();
    assert!(accounts.find_temporary(&one.secret_id, one.token.expose_secret()).is_none());
}
