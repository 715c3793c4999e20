//! Everything that keeps the container from starting, in one message with the lines for the Compose file.
//!
//! Each refusal costs its user an edit and another `up`, so no check stops at the first problem.

use std::{fmt, path::Path};

use anyhow::Result;
use cetcd_server::{
    command::password::{self, ROOT_PASSWORD_VARIABLE},
    settings::{ContainerAuth, Settings},
};
use rustix::fs::Access;

use super::{
    key_copy::KeyCopy,
    old_data::{self, OldData},
    variables::VariableReview,
    volume,
};

/// The host's directory for a project's keys and backups, as in `deploy/compose/compose.yaml`.
const HOST_DIR: &str = "~/.cetcd-compose/${COMPOSE_PROJECT_NAME:?}";
const IMPORT_VARIABLE: &str = "CETCD_CONTAINER_IMPORT";

/// Problems, and the lines of the Compose service that solve them.
#[derive(Debug, Default)]
pub struct StartupProblems {
    service: String,
    problems: Vec<String>,
    environment: Vec<(String, String)>,
    mounts: Vec<String>,
    needs_root: bool,
    needs_volume: bool,
}

impl StartupProblems {
    /// The missing mounts, which stop every start.
    pub fn check_mounts(settings: &Settings) -> Result<Self> {
        let mut found = Self { service: settings.container.name.clone().unwrap_or_default(), ..Self::default() };

        if let Some(error) = KeyCopy::from_settings(settings).and_then(|key| key.require_mounted().err()) {
            found.add_missing_mount(error.to_string(), "key", &settings.container.key_dir);
        }
        if let Some(folder) = volume::backup_folder(settings)?.filter(|folder| !folder.is_dir()) {
            let problem = format!(
                "{} is not mounted, so backups would be lost with the container. Mount a folder of the host there, or \
                 set CETCD_BACKUP_URL to a bucket",
                folder.display()
            );
            found.add_missing_mount(problem, "backups", &folder);
        }
        Ok(found)
    }

    /// Adds the problems that block only the first start, which creates the instance.
    pub fn with_first_start_checks(mut self, settings: &Settings, review: &VariableReview) -> Result<Self> {
        self.needs_volume = !self.mounts.is_empty();
        self.problems.extend(review.dangers.iter().map(|(_, problem)| problem.clone()));
        if !review.lacks_password {
            self.problems.extend(password_problem(settings.container.client_auth)?.map(str::to_owned));
        }

        if settings.container.import.is_none()
            && let Some(old) = old_data::find(settings, review.data_dir.as_deref())
        {
            self.add_old_data_problem(&old);
        }

        let folders = [Some(settings.container.key_dir.clone()), volume::backup_folder(settings)?];
        for folder in folders.into_iter().flatten() {
            if rustix::fs::access(&folder, Access::WRITE_OK) == Err(rustix::io::Errno::ACCESS) {
                self.problems.push(format!("the container's user cannot write to {}", folder.display()));
                self.needs_root = true;
            }
        }
        Ok(self)
    }

    /// Puts a problem before the others.
    pub fn prepend_problem(&mut self, problem: String) {
        self.problems.insert(0, problem);
    }

    /// Adds an environment variable to the suggested lines.
    pub fn suggest_variable(&mut self, name: &str, value: &str) {
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// Fails if there is a problem.
    pub fn require_none(self) -> Result<()> {
        anyhow::ensure!(self.problems.is_empty(), "the container cannot start.\n{self}");
        Ok(())
    }

    fn add_missing_mount(&mut self, problem: String, purpose: &str, target: &Path) {
        self.problems.push(problem);
        self.mounts.push(format!("{HOST_DIR}/{}-{purpose}:{}", self.service, target.display()));
        // Docker creates the folder with root as its owner.
        self.needs_root = true;
    }

    fn add_old_data_problem(&mut self, old: &OldData) {
        let path = old.path.display();
        // The old files usually belong to another user.
        self.needs_root = true;

        if old.is_in_own_volume {
            self.problems.push(format!(
                "{path} has the data of an etcd, and cetcd would start empty beside it. cetcd needs a volume of its own. \
                 To import the data, change the target of the old mount to /old:ro"
            ));
            self.suggest_variable(IMPORT_VARIABLE, "/old");
            self.needs_volume = true;
        } else {
            self.problems.push(format!(
                "{path} has the data of an etcd, and cetcd would start empty beside it. Set {IMPORT_VARIABLE} to import it, which \
                 does not change it. To start empty, remove that mount"
            ));
            self.suggest_variable(IMPORT_VARIABLE, &old.path.to_string_lossy());
        }
    }
}

impl fmt::Display for StartupProblems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines: Vec<String> = self.problems.iter().map(|problem| format!("- {problem}.")).collect();
        let mut service = Vec::new();

        if self.needs_root && !rustix::process::geteuid().is_root() {
            service.push("    user: \"0:0\"".to_owned());
        }
        if !self.environment.is_empty() {
            service.push("    environment:".to_owned());
            service.extend(
                self.environment.iter().map(|(name, value)| format!("      {name}: {}", quote_for_compose(value))),
            );
        }
        if self.needs_volume || !self.mounts.is_empty() {
            service.push("    volumes:".to_owned());
            service.extend(self.needs_volume.then(|| "      - cetcd-data:/var/lib/cetcd".to_owned()));
            service.extend(self.mounts.iter().map(|mount| format!("      - {mount}")));
        }
        if self.needs_volume {
            service.extend(["    stop_grace_period: 1m", "volumes:", "  cetcd-data:"].map(str::to_owned));
        }

        if !service.is_empty() {
            lines.push(format!("The Compose file needs these lines:\nservices:\n  {}:", self.service));
            lines.extend(service);
        }
        f.write_str(&lines.join("\n"))
    }
}

/// Quotes a string for a Compose file. Compose expands variables even within quotes, so `$` is doubled.
fn quote_for_compose(value: &str) -> String {
    serde_json::Value::from(value.replace('$', "$$")).to_string()
}

fn password_problem(client_auth: ContainerAuth) -> Result<Option<&'static str>> {
    let has_password = password::from_variable(ROOT_PASSWORD_VARIABLE)?.is_some_and(|password| !password.is_empty());
    Ok(match (client_auth, has_password) {
        (ContainerAuth::Password, false) => Some(
            "set CETCD_ROOT_PASSWORD to the password of etcd's user root. To let clients in private networks connect \
             without one, set CETCD_CONTAINER_CLIENT_AUTH to `none`. You can add a password later, but not remove it",
        ),
        (ContainerAuth::None, true) => {
            Some("CETCD_ROOT_PASSWORD is set, but CETCD_CONTAINER_CLIENT_AUTH is `none`. Remove one of them")
        }
        _ => None,
    })
}
