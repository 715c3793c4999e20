//! `cetcd serve`: runs the service.

use std::{
    io::{self, IsTerminal},
    net::SocketAddr,
    os::unix::process::CommandExt,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use anyhow::Result;
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::Notify,
};
use tokio_util::sync::CancellationToken;

use super::container;
use crate::{
    Global,
    declaration::{Common, Examples, OnHost},
    ignored::{Ignores, ONE_FORMAT},
    signals::stop_signal,
};
use cetcd_server::{
    log, serve,
    settings::{
        Flags, RecoveryPolicy, Settings,
        start::{Start, last_config},
    },
};

/// How long a stopped service waits for blocking work, such as indexing a large revision. That work is repeated after a
/// start.
const BLOCKING_WORK_GRACE: Duration = Duration::from_secs(5);

/// The settings that most installations need.
const SAMPLE_CONFIG: &str = r#"  [backup]
  # For MinIO and others, add &endpoint=http://HOST:9000 to the URL.
  url = "s3://my-bucket/cetcd?region=us-east-1"
  access_key_id = "ID"
  secret_access_key = "SECRET"

  [alerts]
  # A problem is reported here once it has lasted for 30 seconds.
  webhooks = ["https://alerts.example.com/cetcd"]"#;

fn configuration_help() -> String {
    format!(
        "A configuration file that sends backups to S3 and alerts to a webhook:\n{SAMPLE_CONFIG}\n\n\
         Restart the server after a change. Then `cetcd doctor` checks the bucket, and\n\
         `cetcd doctor --test-alert` sends an alert."
    )
}

/// Run the cetcd server
#[derive(Debug, clap::Args)]
#[command(add = Common(1))]
#[command(add = Examples(&[
    ("Run the server, with its data in ./.cetcd", "serve"),
    ("Run it with a configuration file", "serve --config cetcd.toml"),
]))]
#[command(after_help = configuration_help())]
#[command(add = OnHost)]
#[command(add = Ignores(vec![ONE_FORMAT]))]
pub struct Serve {
    /// Address to listen on. Addresses other than loopback require HTTPS [default: 127.0.0.1:8379]
    #[arg(long)]
    listen: Option<SocketAddr>,
    /// The server's configuration file, or /dev/null for none [default: the file of the last start]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// How recovery starts after a cluster loses quorum [default: manual]
    #[arg(long, value_enum, value_name = "POLICY")]
    recovery_policy: Option<RecoveryPolicy>,
    /// In container mode: start nothing, and check that the instance serves a read
    #[arg(long)]
    health_check: bool,
    #[command(flatten)]
    store: cetcd_server::settings::Store,
}

/// glibc raises its malloc thresholds whenever a large block is freed, and then keeps up to 64 MiB in each arena.
/// Without `unsafe`, only environment variables can pin the thresholds, so the process re-executes itself once with
/// them. Values that the user has set take precedence.
fn restart_with_fixed_malloc_thresholds() {
    // glibc removes its own variables for a program with capabilities, so they cannot show that this was done.
    const RESTARTED_MARKER: &str = "_CETCD_MALLOC";
    const MALLOC_VARIABLES: [(&str, &str); 3] =
        [(RESTARTED_MARKER, "1"), ("MALLOC_MMAP_THRESHOLD_", "1048576"), ("MALLOC_TRIM_THRESHOLD_", "2097152")];
    let mut arguments = std::env::args_os();
    if cfg!(target_env = "gnu")
        && std::env::var_os(RESTARTED_MARKER).is_none()
        && let (Ok(program), Some(name)) = (std::env::current_exe(), arguments.next())
    {
        let unset = MALLOC_VARIABLES.into_iter().filter(|(name, _)| std::env::var_os(name).is_none());
        // If this fails, the service only keeps more memory.
        let _ = std::process::Command::new(program).arg0(name).args(arguments).envs(unset).exec();
    }
}

/// Runs the service until SIGTERM or SIGINT, or until its terminal is closed.
pub fn run(global: &Global, wanted: &Serve) -> Result<()> {
    global.reject_api_only_options()?;
    let dir = global.data_dir.clone().unwrap_or_else(|| Settings::default().data_dir);
    let recorded = if wanted.config.is_none() { last_config(&dir)? } else { None };
    let config = wanted.config.as_deref().or(recorded.as_deref());

    let flags = Flags {
        // The recorded file must not select another directory than the one that names it.
        data_dir: if recorded.is_some() { Some(dir) } else { global.data_dir.clone() },
        listen: wanted.listen,
        recovery_policy: wanted.recovery_policy,
        store: wanted.store.clone(),
    };

    if wanted.health_check {
        return container::check_health(&serve::load_settings(config, flags)?);
    }
    restart_with_fixed_malloc_thresholds();
    let start = Start::of_process(config, &flags);
    let settings = serve::load_settings(config, flags)?;
    if cetcd_container::is_supervisor(&settings) {
        return container::run(global, &settings);
    }
    cetcd_container::conversion::warn_if_off(&global.ui, &settings);

    let _log = log::start(&settings.log)?;
    if let Some(file) = &recorded {
        tracing::info!(file = %file.display(), "using the settings file of the last start");
    }

    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().thread_name("cetcd").build()?;
    let result = runtime.block_on(async {
        let (stop, reload) = (CancellationToken::new(), Arc::new(Notify::new()));
        let (asked, renewed) = (stop.clone(), Arc::clone(&reload));
        let signalled = stop_signal()?;
        let mut hangup = signal(SignalKind::hangup())?;
        let had_terminal = io::stdin().is_terminal();
        cetcd_driver::spawn(async move {
            let hangup = async {
                // SIGHUP asks for a reload, unless it was sent because the terminal was closed.
                while hangup.recv().await.is_some() && (!had_terminal || io::stdin().is_terminal()) {
                    renewed.notify_one();
                }
            };
            tokio::select! {
                () = signalled => {}
                () = hangup => {}
            }
            asked.cancel();
        });
        cetcd_driver::spawn(log::rotate_stderr_file(settings.log.rotate_mib));
        Box::pin(serve::serve(settings, start, reload, stop)).await
    });
    runtime.shutdown_timeout(BLOCKING_WORK_GRACE);
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_in_the_help_is_a_valid_configuration() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("cetcd.toml");
        std::fs::write(&file, SAMPLE_CONFIG).unwrap();

        let flags = Flags { data_dir: Some(dir.path().to_owned()), ..Flags::default() };
        let settings = serve::load_settings(Some(&file), flags).unwrap();
        cetcd_server::storage::location(&settings, dir.path()).unwrap();
        assert_eq!(settings.alerts.webhooks.len(), 1);
    }
}
