//! Tests of managing users and roles on real clusters. Needs etcd binaries: run `make versions`.

use crate::support::{Member, versions};
use cetcd_cluster::{
    ClusterAdmin, ClusterClient, ClusterReader, DataWriter, Error, Login,
    client::Options,
    users::{Access, Change, DesiredUser, PageRequest, Permission, Role, User},
};
use cetcd_core::EtcdVersion;
use cetcd_etcd::Installer;

const ALL: PageRequest = PageRequest { offset: 0, limit: 100 };

fn role(name: &str, permissions: &[(Access, &str, &str)]) -> Role {
    let permission = |(access, from, to): &(Access, &str, &str)| Permission {
        access: *access,
        from: from.as_bytes().to_vec(),
        to: to.as_bytes().to_vec(),
    };
    Role { name: name.to_owned(), permissions: permissions.iter().map(permission).collect() }
}

fn user(name: &str, password: Option<&str>, roles: Option<&[&str]>) -> Change {
    Change::SetUser(DesiredUser {
        name: name.to_owned(),
        password: password.map(|password| password.to_owned().into()),
        unknown_password: "told to no one".to_owned().into(),
        roles: roles.map(|roles| roles.iter().map(|role| (*role).to_owned()).collect()),
    })
}

#[tokio::test]
async fn users_and_roles_become_what_is_wanted_and_stay_so_when_it_is_asked_for_again() {
    // Test one patch of each minor version, because their responses differ.
    let mut chosen: Vec<EtcdVersion> = versions().installed();
    chosen.dedup_by_key(|version| version.minor);
    let running: Vec<_> = chosen.into_iter().map(|version| (version.clone(), tokio::spawn(manage(version)))).collect();
    for (version, test) in running {
        test.await.unwrap_or_else(|error| panic!("{version}: {error}"));
    }
}

async fn manage(version: EtcdVersion) {
    let admin = ClusterClient::new(Options { timeout: std::time::Duration::from_secs(5) });
    let mut member = Member::start(&version, true);
    member.serving(&admin).await;
    let through = [member.target.clone()];
    admin.enable_auth(&through, "secret").await.unwrap();

    let app = role("app", &[(Access::ReadWrite, "/app/", "/app0"), (Access::Read, "/shared", "")]);
    let missing = admin.change_users(&through, &user("ann", None, Some(&["app"]))).await.unwrap_err();
    assert!(matches!(&missing, Error::NoSuchRole { name } if name == "app"), "{missing}");
    for _ in 0..2 {
        admin.change_users(&through, &Change::SetRole(app.clone())).await.unwrap();
        admin.change_users(&through, &user("ann", Some("one"), Some(&["app"]))).await.unwrap();
        admin.change_users(&through, &user("bob", None, None)).await.unwrap();
    }
    let users = admin.users(&through, ALL).await.unwrap();
    let found: Vec<_> = users.items.iter().map(|User { name, roles }| (name.as_str(), roles.len())).collect();
    assert_eq!((found, users.total), (vec![("ann", 1), ("bob", 0), ("root", 1)], 3));
    let first = admin.users(&through, PageRequest { offset: 1, limit: 1 }).await.unwrap();
    assert_eq!((first.items[0].name.as_str(), first.total), ("bob", 3));
    assert_eq!(admin.roles(&through, ALL).await.unwrap().items[0], app);
    let is = async |user: &str, password: &str| {
        let login = Login { user: user.to_owned(), password: password.to_owned().into() };
        admin.check_password(&through, &login).await.unwrap()
    };
    assert_eq!((is("ann", "one").await, is("bob", "").await), (Some(true), Some(false)));

    // Reduce the access to one range, and add another range.
    let narrower = role("app", &[(Access::Read, "/app/", "/app0"), (Access::Write, "/z", "\0")]);
    admin.change_users(&through, &Change::SetRole(narrower.clone())).await.unwrap();
    assert_eq!(admin.roles(&through, ALL).await.unwrap().items[0], narrower);
    admin.change_users(&through, &user("ann", None, Some(&[]))).await.unwrap();
    assert_eq!(admin.users(&through, ALL).await.unwrap().items[0].roles, [""; 0]);
    assert_eq!(is("ann", "one").await, Some(true), "what was left out stayed");

    for _ in 0..2 {
        admin.change_users(&through, &Change::DeleteUser("ann".to_owned())).await.unwrap();
        admin.change_users(&through, &Change::DeleteRole("app".to_owned())).await.unwrap();
    }
    assert_eq!(admin.users(&through, ALL).await.unwrap().total, 2);
}
