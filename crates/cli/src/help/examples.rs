//! The examples on the help pages.

/// A purpose, and the command line after `cetcd`.
type Example = (&'static str, &'static str);

/// The examples of a command, such as `kv put`.
pub fn of(path: &str) -> &'static [Example] {
    ALL.iter().find(|(command, _)| *command == path).map_or(&[], |(_, examples)| examples)
}

const ALL: &[(&str, &[Example])] = &[
    (
        "serve",
        &[
            ("Run the server, with its data in ./.cetcd", "serve"),
            ("Run it with a configuration file", "serve --config cetcd.toml"),
        ],
    ),
    (
        "login",
        &[
            ("Sign in with a key pair", "login https://cetcd.example.com:8379"),
            ("Sign in through your identity provider", "login https://cetcd.example.com:8379 --browser"),
        ],
    ),
    ("console", &[("Print the link instead of opening a browser", "console --no-open")]),
    (
        "create",
        &[
            ("Three members, for clients on this host", "create shop"),
            ("Open to a network, with every moment restorable", "create shop --allow 10.0.0.0/8 --archive"),
            ("One member, for a program that takes only a password", "create dev --size 1 --client-auth password"),
        ],
    ),
    ("list", &[("List the instances", "list"), ("List the deleted ones that can be restored", "list --deleted")]),
    (
        "status",
        &[("All instances, worst first", "status"), ("The health, endpoint, size and backups of one", "status shop")],
    ),
    ("wait", &[("Wait until the instance is healthy", "wait shop --timeout 2m")]),
    ("credentials", &[("Save the certificates for a program, and print the endpoint", "credentials shop --write tls")]),
    (
        "credentials issue",
        &[("A certificate for the etcd user app", "credentials issue shop --user app --days 90 --write tls")],
    ),
    (
        "credentials rotate",
        &[("Replace the CA, and accept the old certificates for a week", "credentials rotate shop --overlap 7d")],
    ),
    (
        "kv",
        &[
            ("Write a key", "kv put shop /config/mode fast"),
            ("Read it", "kv get shop /config/mode"),
            ("List a folder", "kv ls shop /config/"),
        ],
    ),
    (
        "kv put",
        &[
            ("Write a key", "kv put shop /config/mode fast"),
            ("Write the content of a file", "kv put shop /config/app < app.yaml"),
            ("Write a key that expires", "kv put shop /flags/sale on --ttl 1h"),
        ],
    ),
    (
        "kv get",
        &[
            ("Print a value", "kv get shop /config/mode"),
            ("Print all keys with a prefix, and their values", "kv get shop /config/ --prefix"),
        ],
    ),
    ("kv ls", &[("List a folder", "kv ls shop /config/"), ("List every key", "kv ls shop --recursive")]),
    (
        "kv del",
        &[
            ("Delete a key", "kv del shop /config/mode"),
            ("Delete all keys with a prefix", "kv del shop /config/ --prefix"),
        ],
    ),
    ("kv watch", &[("Print the changes in a folder", "kv watch shop /config/ --prefix")]),
    ("kv export", &[("Save a folder to a file", "kv export shop /config/ > config.json")]),
    ("kv import", &[("Write the keys of that file to another instance", "kv import staging config.json")]),
    ("ctl", &[("Everything after -- goes to etcdctl", "ctl shop -- member list")]),
    (
        "history",
        &[
            ("List the recent changes", "history shop"),
            ("Show who wrote a key, and its values", "history shop /config/mode --values"),
            ("Show the differences of one change", "history shop --change /config/@4"),
        ],
    ),
    (
        "undo",
        &[
            ("Choose one of the recent changes", "undo shop"),
            ("Put back a deleted key", "undo shop /config/mode --deleted"),
            ("Put a folder back as it was (needs the archive)", "undo shop /config/ --prefix --to '10 minutes ago'"),
        ],
    ),
    ("backup", &[("Take a snapshot", "backup shop"), ("Take one with a name", "backup shop before-release")]),
    (
        "restore",
        &[
            ("Choose from the data that can be restored", "restore shop"),
            ("Restore the newest data into a new instance", "restore shop --at latest --new shop-copy"),
            ("Replace the instance's data with a snapshot", "restore shop before-release --replace"),
        ],
    ),
    ("snapshot", &[("Take a snapshot", "snapshot create shop"), ("List the snapshots", "snapshot list shop")]),
    (
        "snapshot create",
        &[
            ("Take a snapshot", "snapshot create shop before-release"),
            ("Build one from the archive", "snapshot create shop earlier --at '2 hours ago'"),
        ],
    ),
    (
        "snapshot restore",
        &[
            ("Restore the newest data into a new instance", "snapshot restore shop --at latest --new shop-copy"),
            (
                "Return to an earlier moment (needs the archive)",
                "snapshot restore shop --at '10 minutes ago' --replace",
            ),
        ],
    ),
    ("snapshot diff", &[("List the keys that differ", "snapshot diff shop monday tuesday --prefix /config/")]),
    ("snapshot download", &[("Save a snapshot for etcdutl", "snapshot download shop before-release --to shop.db")]),
    ("archive enable", &[("Keep every moment of two weeks restorable", "archive enable shop --retention-days 14")]),
    (
        "backup-policy create",
        &[("A backup every day, kept for a month", "backup-policy create shop nightly --interval 24h --keep 30")],
    ),
    (
        "backup-policy modify",
        &[("Back up more often", "backup-policy modify shop default-backup-policy --interval 15m")],
    ),
    ("resize", &[("Grow or shrink to five members", "resize shop 5")]),
    (
        "upgrade",
        &[
            ("Upgrade to the newest installed version that can follow", "upgrade shop"),
            ("Upgrade to etcd 3.6", "upgrade shop 3.6"),
        ],
    ),
    ("downgrade", &[("Go back from 3.6", "downgrade shop v3.5.26")]),
    (
        "settings",
        &[
            ("Show the settings", "settings shop"),
            ("Keep the history of two days", "settings shop --keep-history 2d"),
            ("Limit each member", "settings shop --limits cpu=2,memory=4Gi"),
        ],
    ),
    ("recover", &[("Show what a recovery would keep", "recover shop"), ("Run it", "recover shop --yes")]),
    (
        "delete",
        &[
            ("Delete an instance", "delete shop"),
            ("In a script, with a final snapshot", "delete shop --final-snapshot --yes"),
        ],
    ),
    ("events", &[("The problems of the last day", "events shop --level warning --since 24h")]),
    ("logs", &[("Follow the logs of all members", "logs shop --follow")]),
    (
        "top",
        &[("The resource usage of all members", "top"), ("The busiest clients of an instance", "top shop --clients")],
    ),
    (
        "analyze",
        &[
            ("Show what takes the space", "analyze shop"),
            ("Analyze a snapshot file, without a server", "analyze --file snapshot.db"),
        ],
    ),
    ("apply", &[("Create or update the instances in a file", "apply -f instances.yaml")]),
    ("import", &[("Create an instance from a snapshot of etcdctl", "import snapshot.db --new shop")]),
    (
        "attach",
        &[
            ("A cluster without TLS", "attach prod --endpoints http://10.0.0.5:2379"),
            (
                "A cluster that needs a client certificate",
                "attach prod --endpoints https://10.0.0.5:2379 \\\n    --cacert ca.crt --cert client.crt --key client.key",
            ),
        ],
    ),
    (
        "migrate start",
        &[(
            "Check whether a cluster can be migrated",
            "migrate start prod --peer-ca ca.crt --peer-ca-key ca.key \\\n    --default-limits --check",
        )],
    ),
    ("internet enable", &[("Accept clients from a network", "internet enable shop --allow 10.0.0.0/8")]),
    (
        "auth grant",
        &[(
            "A certificate that may only use the keys in /app/",
            "auth grant shop app --write-prefix /app/ --out app-tls",
        )],
    ),
    ("auth role set", &[("A role that may read a folder", "auth role set shop viewer --prefix read=/config/")]),
    ("auth user set", &[("A user with that role", "auth user set shop ann --role viewer")]),
    (
        "silence add",
        &[("Silence the alerts during maintenance", "silence add shop --for 2h --note 'disk replacement'")],
    ),
    (
        "access user create",
        &[("A colleague with full access", "access user create ann --policy QcloudCetcdFullAccess")],
    ),
    ("access test", &[("Check whether a user may call an action", "access test ann DescribeEtcdInstances")]),
    ("versions add", &[("Install a version of etcd", "versions add v3.6.18")]),
    (
        "api call",
        &[("Call an action with its parameters", "api call DescribeEtcdHealth --json '{\"InstanceId\":\"shop\"}'")],
    ),
    ("completions", &[("Install the completions for bash", "completions bash > /etc/bash_completion.d/cetcd")]),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::help;

    /// Splits a line as a shell does, up to a redirection.
    fn words(line: &str) -> Vec<&str> {
        let command = line.split(['<', '>']).next().unwrap();
        let parts = command.split('\'').enumerate();
        let words =
            parts.flat_map(|(at, part)| if at % 2 == 1 { vec![part] } else { part.split_whitespace().collect() });
        words.filter(|word| *word != "\\").collect()
    }

    #[test]
    fn every_example_is_a_valid_use_of_its_command() {
        let mut root = help::command();
        for (path, examples) in ALL {
            assert!((1..=3).contains(&examples.len()), "{path}");
            for (purpose, line) in *examples {
                assert!(format!("{line} ").starts_with(&format!("{path} ")), "{line}");
                let matches = root.try_get_matches_from_mut([vec!["cetcd"], words(line)].concat());
                crate::ignored::check(&matches.unwrap_or_else(|error| panic!("{line}: {error}"))).unwrap();
                assert!(format!("  # {purpose}\n  cetcd {line}").lines().all(|shown| shown.len() <= 80), "{line}");
            }
        }
    }

    #[test]
    fn every_common_command_has_an_example() {
        for name in help::COMMON {
            assert!(!of(name).is_empty(), "{name}");
        }
    }
}
