//! Starting, watching, stopping and removing members.

use std::os::unix::fs::PermissionsExt;

use super::*;

#[tokio::test]
async fn a_member_is_started_once_however_often_it_is_asked_for() {
    let fixture = Fixture::new(RUNS).await;
    let spec = spec();
    let ensure = || fixture.members.ensure(&spec);
    let (first, second, third) = tokio::join!(ensure(), ensure(), ensure());
    for done in [first, second, third] {
        done.unwrap();
    }
    let pid = fixture.pid();
    fixture.ensure().await;
    assert_eq!(fixture.pid(), pid);
    assert_eq!(fixture.view().await.process, Process::Running);
    assert_eq!(fixture.left().await, BTreeSet::from([instance()]));
}

#[tokio::test]
async fn a_process_that_does_not_end_when_asked_is_killed_after_the_grace() {
    let fixture = Fixture::with(IGNORES_SIGTERM, |options| options.grace = Duration::from_millis(100)).await;
    fixture.ensure().await;
    fixture.ready().await;
    fixture.members.stop(&instance(), 0, Stop::Gracefully).await.unwrap();
    assert!(matches!(fixture.view().await.process, Process::Exited { quick_exits: 0, .. }));
    assert_eq!(Fixture::pids(&fixture.member_dir()), [] as [i32; 0]);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_member_that_has_closed_its_ports_is_not_waited_for() {
    let lingers = this_program("tests::acts_as_a_member_that_lingers", &[]);
    let script = format!("exec '{}' {}", lingers.program.display(), lingers.arguments.join(" "));
    let fixture = Fixture::with(Script(script.leak()), |options| options.grace = Duration::MAX).await;
    fixture.ensure().await;
    fixture.ready().await;
    let id = instance();
    let stopped = fixture.members.stop(&id, 0, Stop::Gracefully);
    tokio::time::timeout(TIMEOUT, stopped).await.unwrap().unwrap();
    assert!(matches!(fixture.view().await.process, Process::Exited { quick_exits: 0, .. }));
}

#[tokio::test]
async fn a_stopped_member_runs_again_when_asked_for() {
    let fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    let first = fixture.pid();
    fixture.members.stop(&instance(), 0, Stop::Gracefully).await.unwrap();
    fixture.ensure().await;
    assert_ne!(fixture.pid(), first);
    assert_eq!(fixture.view().await.process, Process::Running);
}

#[tokio::test]
async fn a_member_is_started_and_found_again_though_its_process_cannot_be_recorded() {
    let mut fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    fixture.members.stop(&instance(), 0, Stop::Gracefully).await.unwrap();
    // Put a directory in the record's place, so that writes fail as on a full disk.
    fs::remove_file(fixture.record()).unwrap();
    fs::create_dir_all(fixture.record().join("in the way")).unwrap();
    fixture.ensure().await;
    let pid = fixture.pid();
    fixture.reopen().await;
    fixture.ensure().await;
    assert_eq!((fixture.pid(), fixture.view().await.process), (pid, Process::Running));
    fs::remove_dir_all(fixture.record()).unwrap();
}

#[tokio::test]
async fn a_member_is_not_removed_while_it_runs_and_leaves_nothing_after() {
    let fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    let refused = fixture.members.remove(&instance(), 0).await;
    assert!(matches!(refused, Err(Error::StillRunning { member }) if member == "etcd-abcd1234-etcd-0"));
    fixture.members.stop(&instance(), 0, Stop::Gracefully).await.unwrap();
    fixture.members.remove(&instance(), 0).await.unwrap();
    let left = fixture.members.observe(&instance()).await.unwrap();
    assert_eq!((left.members, left.quarantine.names), (Vec::new(), Some(Vec::new())));
    assert!(fixture.left().await.is_empty());
    assert_eq!(fs::read_dir(fixture.options.root.join("members")).unwrap().count(), 0);
    fixture.members.remove(&instance(), 0).await.unwrap();
    fixture.members.stop(&instance(), 0, Stop::Gracefully).await.unwrap();
}

#[cfg(target_os = "linux")]
#[cfg(target_os = "linux")]
#[tokio::test]
async fn files_and_folders_are_private_and_certificates_are_replaced() {
    let fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    let mut renewed = spec();
    renewed.certificates.peer = KeyPair { cert: "renewed".to_owned(), key: "renewed key".to_owned() };
    renewed.certificates.server = KeyPair::default();
    fixture.members.ensure(&renewed).await.unwrap();
    let paths = member::paths(&fixture.member_dir());
    assert_eq!(fs::read_to_string(&paths.peer_cert).unwrap(), "renewed");
    assert_eq!(fs::read_to_string(&paths.peer_key).unwrap(), "renewed key");
    assert!(!paths.server_key.exists() && !paths.server_cert.exists());
    let mut folders = vec![fixture.options.root.clone()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let (path, metadata) = entry.map(|entry| (entry.path(), entry.metadata().unwrap())).unwrap();
            let expected = if metadata.is_dir() { 0o700 } else { 0o600 };
            assert_eq!(metadata.permissions().mode() & 0o777, expected, "{}", path.display());
            if metadata.is_dir() {
                folders.push(path);
            }
        }
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_member_gets_none_of_our_environment_but_what_is_listed() {
    let fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    fixture.ready().await;
    let marker = format!("{MARKER_VARIABLE}={}", fixture.member_dir().display());
    let mut environment = String::new();
    // The environment is briefly unreadable while the shell execs.
    until(async || {
        environment = fs::read_to_string(format!("/proc/{}/environ", fixture.pid())).unwrap();
        environment.contains(&marker)
    })
    .await;
    // Our own environment has Cargo's variables. The shell sets PWD and OLDPWD itself.
    assert!(std::env::vars().any(|(name, _)| name.starts_with("CARGO")));
    assert!(!environment.contains("CARGO"), "{environment}");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn with_the_wrapper_a_member_leads_a_session_of_its_own() {
    /// A launcher without flags. The session wrapper here is the test binary, which rejects arguments that start with a
    /// dash.
    struct Plain;
    impl Launcher for Plain {
        fn command(&self, _: &MemberSpec, _: &MemberPaths) -> Result<CommandLine, crate::LaunchError> {
            Ok(CommandLine { program: "/bin/sleep".into(), arguments: vec!["1000".to_owned()] })
        }
    }
    let wrapper = this_program("tests::acts_as_the_session_wrapper", &["session"]);
    let fixture = Fixture::with(Plain, |options| options.session_wrapper = Some(wrapper)).await;
    fixture.ensure().await;
    let pid = fixture.pid();
    let name = || fs::read_to_string(format!("/proc/{pid}/comm")).unwrap();
    until(async || name().trim() == "sleep").await;
    let session = rustix::process::getsid(Pid::from_raw(pid)).unwrap();
    assert_eq!(session.as_raw_nonzero().get(), pid);
    assert_eq!(fixture.pid(), pid);
    assert_eq!(fixture.view().await.process, Process::Running);
}

#[tokio::test]
async fn a_program_that_is_not_there_is_named() {
    struct Missing;
    impl Launcher for Missing {
        fn command(&self, _: &MemberSpec, _: &MemberPaths) -> Result<CommandLine, crate::LaunchError> {
            Ok(CommandLine { program: "/nowhere/etcd".into(), arguments: vec![] })
        }
    }
    let fixture = Fixture::new(Missing).await;
    let error = fixture.members.ensure(&spec()).await.unwrap_err();
    assert!(error.to_string().contains("/nowhere/etcd"), "{error}");
    assert_eq!(fixture.view().await.process, Process::Absent);
}

#[tokio::test]
async fn limits_that_cannot_be_enforced_are_reported_only_where_they_were_asked_for() {
    let fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    assert_eq!(fixture.view().await.unlimited, None);
    let mut limited = MemberSpec { ordinal: 1, ..spec() };
    limited.run.resources = Some(Resources::from_cores_and_gib(1, 1));
    fixture.members.ensure(&limited).await.unwrap();
    let view = fixture.members.observe(&instance()).await.unwrap();
    assert!(view.members[1].unlimited.is_some());
    assert_eq!(view.members[1].process, Process::Running);
}

#[tokio::test]
async fn the_disk_that_the_data_takes_is_measured() {
    let fixture = Fixture::new(RUNS).await;
    let data = member::paths(&fixture.member_dir()).data.join("member/snap");
    fs::create_dir_all(&data).unwrap();
    fs::write(data.join("db"), vec![1; 100_000]).unwrap();
    fixture.ensure().await;
    let bytes = fixture.view().await.disk_bytes;
    assert!((100_000..1_000_000).contains(&bytes), "{bytes}");
}

#[tokio::test]
async fn a_running_member_is_given_other_certificates_and_goes_on() {
    let fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    fixture.ready().await;
    let pid = fixture.pid();
    let mut wanted = spec().certificates;
    "renewed".clone_into(&mut wanted.server.cert);
    "another CA".clone_into(&mut wanted.ca);
    let print = Fingerprint::from_certificates(&wanted);
    let presents = async || fixture.view().await.presents.unwrap().compare(&print);
    assert_eq!(presents().await, CertificateFileState::OtherCertificates);
    fixture.members.put_certificates(&instance(), 0, &wanted).await.unwrap();
    assert_eq!(presents().await, CertificateFileState::Same);
    assert_eq!(fixture.pid(), pid);
    let ca = fs::read_to_string(member::paths(&fixture.member_dir()).ca).unwrap();
    assert_eq!(ca, spec().certificates.ca, "etcd reads the CA at its start only");
}

#[tokio::test]
async fn a_member_that_left_nothing_is_given_no_certificates() {
    let fixture = Fixture::new(RUNS).await;
    fixture.members.put_certificates(&instance(), 0, &spec().certificates).await.unwrap();
    assert!(fixture.left().await.is_empty());
}

#[tokio::test]
async fn data_that_cannot_be_seen_is_not_taken_for_absent() {
    let fixture = Fixture::new(RUNS).await;
    let data = member::paths(&fixture.member_dir()).data;
    fixture.ensure().await;
    fixture.members.stop(&instance(), 0, Stop::AtOnce).await.unwrap();
    let seen = async || fixture.view().await.data;
    assert_eq!(seen().await, Presence::Absent, "it never made any");
    fs::create_dir(data.join("member")).unwrap();
    assert_eq!(seen().await, Presence::Present);
    let away = data.with_file_name("away");
    fs::rename(&data, &away).unwrap();
    assert_eq!(seen().await, Presence::Absent);
    let unseen = async |error: &str| {
        let seen = seen().await;
        assert!(
            seen.doubt().is_some_and(|doubt| doubt.to_string().contains(error)),
            "{seen:?} says nothing of {error}"
        );
        // It is not started either, because it might start without its data.
        let existing = MemberSpec { start: Start::Existing, ..spec() };
        let refused = fixture.members.ensure(&existing).await;
        assert!(matches!(refused, Err(Error::Unreadable { .. })), "{refused:?}");
    };
    std::os::unix::fs::symlink(&data, &data).unwrap();
    unseen("os error 40").await;
    fs::remove_file(&data).unwrap();
    std::os::unix::fs::symlink("/nowhere/that/was/mounted", &data).unwrap();
    unseen("os error 2").await;
    fs::remove_file(&data).unwrap();
    fs::write(&data, "no folder").unwrap();
    unseen("os error 20").await;
    fs::remove_file(&data).unwrap();
    fs::rename(&away, &data).unwrap();
    assert_eq!(seen().await, Presence::Present);
}

#[tokio::test]
async fn while_the_folder_of_an_instance_cannot_be_read_its_members_are_not_taken_for_absent() {
    let mut fixture = Fixture::new(RUNS).await;
    fixture.ensure().await;
    fixture.members.stop(&instance(), 0, Stop::AtOnce).await.unwrap();
    let folder = fixture.member_dir().parent().unwrap().to_owned();
    let away = fixture.dir.path().join("away");
    fs::rename(&folder, &away).unwrap();
    std::os::unix::fs::symlink(&folder, &folder).unwrap();
    fixture.reopen().await;
    let seen = fixture.members.observe(&instance()).await.unwrap();
    assert!(seen.members.is_empty() && seen.unlisted.is_some(), "{seen:?}");
    fs::remove_file(&folder).unwrap();
    fs::rename(&away, &folder).unwrap();
    let seen = fixture.members.observe(&instance()).await.unwrap();
    assert!(seen.members.len() == 1 && seen.unlisted.is_none(), "{seen:?}");
}
