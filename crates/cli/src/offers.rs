//! `cetcd versions`, `subnets` and `quota`: what a new instance can have.

use std::path::PathBuf;

use anyhow::{Context, Result};
use cetcd_api::{
    actions::{
        DescribeEtcdAvailableVersionsRequest, DescribeEtcdInstancesRequest, DescribeEtcdQuotaRequest,
        DescribeEtcdSubnetsRequest,
    },
    structures::VersionInstance,
};
use cetcd_client::Reply;
use cetcd_core::EtcdVersion;
use cetcd_etcd::Installer;
use serde_json::json;

use super::{
    Global,
    client::Client,
    output::{Format, cells, inform, print, print_items},
};
use cetcd_server::{bundle, serve};

/// Lists versions, or carries them to another host.
#[derive(Debug, clap::Args)]
pub struct Versions {
    #[command(subcommand)]
    bundle: Option<Bundle>,
    /// The server's configuration file, which may set the directory of etcd versions
    #[arg(long, value_name = "FILE", global = true)]
    config: Option<PathBuf>,
}

#[derive(Debug, clap::Subcommand)]
enum Bundle {
    /// Pack etcd versions into a bundle for an offline host
    Export {
        /// The .tar.gz file to write
        file: PathBuf,
        /// Versions to include. Missing ones are downloaded [default: all installed versions]
        versions: Vec<EtcdVersion>,
        /// Extra file to add to the offline bundle, such as the cetcd package or Prometheus (repeatable)
        #[arg(long, value_name = "FILE")]
        with: Vec<PathBuf>,
    },
    /// Verify a bundle and install its etcd versions (run on the server)
    Import {
        /// The bundle file
        file: PathBuf,
    },
}

/// Prints the versions of etcd that are on offer, were packed or were installed.
pub fn versions(global: &Global, command: &Versions) -> Result<()> {
    let Some(bundle) = &command.bundle else {
        let answer = Client::open(global)?.call(&DescribeEtcdAvailableVersionsRequest {})?;
        let row = |one: &Reply<VersionInstance>| cells!(one; version, remark);
        return print_items(global.output, &answer, |f| f.versions, ["Version", "Remark"], row);
    };
    global.require_own_files()?;
    let settings = global.settings(command.config.as_deref())?;
    let versions = match bundle {
        Bundle::Import { file } => {
            let dir = settings.etcd.dir()?;
            super::permissions::create_for_service(&dir, &settings.data_dir)?;
            let new = bundle::import(file, &dir)?;
            inform!(
                "New versions installed in {}: {}. The service loads the new advisories when it next starts.",
                dir.display(),
                new.len()
            );
            new
        }
        Bundle::Export { file, versions, with } => {
            let installer = serve::versions(&settings)?;
            let mut versions = if versions.is_empty() { installer.installed() } else { versions.clone() };
            versions.sort();
            versions.dedup();
            versions
                .first()
                .context("no etcd version is installed on this machine. Name one from the list in `cetcd versions`")?;
            let runtime = tokio::runtime::Builder::new_current_thread().build()?;
            let found =
                versions.iter().map(|version| Ok((version.clone(), runtime.block_on(installer.install(version))?)));
            inform!("packing {}", file.display());
            bundle::export(file, &found.collect::<Result<Vec<_>>>()?, with)?;
            versions
        }
    };
    print(
        global.output,
        &json!(versions),
        &["version"],
        versions.iter().map(|version| vec![version.to_string()]).collect(),
    )
}

/// Prints how many instances the account has in the region, and may have.
pub fn quota(client: &Client, format: Format) -> Result<()> {
    let limit = client.call(&DescribeEtcdQuotaRequest {})?.quota_limit;
    let used = client.call(&DescribeEtcdInstancesRequest { limit: Some(1), ..Default::default() })?.total_count;
    print(
        format,
        &json!({ "Instances": used, "QuotaLimit": limit }),
        &["instances", "limit"],
        vec![vec![used.to_string(), limit.to_string()]],
    )
}

/// Prints the subnets that members can be in.
pub fn subnets(client: &Client, format: Format) -> Result<()> {
    let (answer, headings) = (client.call(&DescribeEtcdSubnetsRequest {})?, ["VpcId", "SubnetId", "Zone"]);
    print_items(format, &answer, |f| f.subnets, headings, |one| cells!(one; vpc_id, subnet_id, zone))
}
