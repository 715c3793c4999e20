//! `cetcd migrate`: replaces the members of an attached cluster with hosted ones.

use std::{
    net::IpAddr,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use cetcd_api::{
    actions::{
        AbortEtcdMigrationRequest, DescribeEtcdMigrationRequest, DescribeEtcdMigrationResponse,
        FinishEtcdMigrationRequest, StartEtcdMigrationRequest,
    },
    structures::{EtcdMigrationMember, EtcdPeerCredentials},
};
use cetcd_client::Reply;
use cetcd_core::desired::tuning::Tuning;
use cetcd_text::{command, read_pem};

use crate::{
    Global,
    ca_files::CaFiles,
    change::{PriorTasks, Wait, await_tasks, change_or_join},
    client::Client,
    confirm,
    declaration::{Examples, InstanceName, Parameters, Rare},
    exit::UsageError,
    ignored::{Ignores, With, refuse, warn},
    options::OptionFlags,
    output::{Format, inform, one_line, say},
};

/// Move an attached cluster to members that cetcd hosts, without downtime
#[derive(Debug, clap::Subcommand)]
pub enum Migrate {
    /// Check the attached cluster, then join it with hosted members. It keeps the voting majority
    #[command(add = Examples(&[
        (
            "Check whether a cluster can be migrated",
            "migrate start prod --peer-ca ca.crt --peer-ca-key ca.key \\\n    --default-limits --check",
        ),
    ]))]
    #[command(add = Ignores(vec![
        refuse(&["peer_key"], With("peer_ca_key"), "it is the key of --peer-cert, and --peer-ca-key is given instead"),
        warn(&["peer_key"], With("plain_peers"), "plain peers use no certificates"),
    ]))]
    Start(Box<Start>),
    /// Show the members of both sides and the next steps
    Status {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
    },
    /// Remove the source's members from the cluster. This cannot be undone
    Finish {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// Finish although the migration is not ready, such as when a member of the source is lost. Implies --ignore-clients
        #[arg(long)]
        force: bool,
        /// Finish although clients may still use the source. Those that know only the source are cut off
        #[arg(long, conflicts_with = "refuse_if_clients")]
        ignore_clients: bool,
        /// Refuse if the source has open watch or lease streams, or if they cannot be counted [default: refuse, unless
        /// you add --ignore-clients or confirm at a terminal]
        #[arg(long)]
        refuse_if_clients: bool,
        /// Finish although the source has v2 data, which hosted members do not serve
        #[arg(long, add = Rare)]
        discard_v2_data: bool,
        #[command(flatten)]
        wait: Wait,
    },
    /// Remove the hosted members, and leave the source as it was
    Abort {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// Delete the hosted members even if the source has lost data or is unreachable. An unreachable source keeps them in its member list
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        wait: Wait,
    },
}

/// Starts a migration.
#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "command-line flags")]
pub struct Start {
    /// Name or ID of the attached instance
    #[arg(add = InstanceName)]
    id: String,
    /// PEM file with the CA of the source's peer certificates. Required unless you pass --plain-peers
    #[arg(long, value_name = "FILE", add = Parameters(&["PeerCredentials", "PeerCredentials.Ca"]))]
    peer_ca: Option<PathBuf>,
    /// PEM file with the key of that CA, with which cetcd issues peer certificates
    #[arg(long, value_name = "FILE", conflicts_with = "peer_cert")]
    peer_ca_key: Option<PathBuf>,
    /// PEM file with a peer certificate for --peer-address, instead of the CA's key
    #[arg(long, value_name = "FILE", requires = "peer_key", requires = "peer_address")]
    #[arg(add = Parameters(&["PeerCredentials.Certificate"]))]
    peer_cert: Option<PathBuf>,
    /// PEM file with the key of --peer-cert
    #[arg(long, value_name = "FILE", requires = "peer_cert")]
    peer_key: Option<PathBuf>,
    /// IP address of the cetcd server that the source's members can connect to. Not used on Kubernetes
    #[arg(long, value_name = "IP")]
    peer_address: Option<IpAddr>,
    /// Join a source whose peers use plain HTTP. Peer traffic is unencrypted and unauthenticated until the finish
    #[arg(long, conflicts_with_all = ["peer_ca", "peer_ca_key", "peer_cert"])]
    plain_peers: bool,
    /// With --plain-peers: address or network that the source connects from, besides its peer URLs (repeatable)
    #[arg(long, value_name = "CIDR", value_delimiter = ',', conflicts_with = "peer_ca")]
    #[arg(add = Parameters(&["PeerAllowedCidrs"]))]
    peer_allow: Vec<String>,
    /// PEM file with the key that signs the source's JWT tokens, so that they are valid on both sides
    #[arg(long, value_name = "FILE")]
    jwt_key: Option<PathBuf>,
    /// Comma-separated URLs of the members' metrics, if their client ports serve none [default: ports 2381 and 2382]
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    metrics_urls: Vec<String>,
    /// The source's --quota-backend-bytes, if its metrics cannot be read
    #[arg(long, value_name = "BYTES")]
    source_quota_bytes: Option<u64>,
    /// Keep no hosted learner in the cluster before the finish, so that other members can join
    #[arg(long)]
    no_waiting_learner: bool,
    /// The source's --max-request-bytes, which cannot be read from it
    #[arg(long, value_name = "BYTES", add = Rare)]
    max_request_bytes: Option<u64>,
    /// The source's --max-txn-ops, which cannot be read from it
    #[arg(long, value_name = "COUNT", add = Rare)]
    max_txn_ops: Option<u64>,
    /// Confirm that the source uses etcd's defaults for the limits that are not given
    #[arg(long)]
    default_limits: bool,
    /// The source's --heartbeat-interval [default: 100]
    #[arg(long, value_name = "MS", value_parser = crate::duration::millis, add = Rare)]
    heartbeat_interval: Option<u64>,
    /// The source's --election-timeout [default: 1000]
    #[arg(long, value_name = "MS", value_parser = crate::duration::millis, add = Rare)]
    election_timeout: Option<u64>,
    /// Number of hosted members after the migration: 1, 3, 5, 7 or 9 [default: 3]
    #[arg(long)]
    size: Option<u64>,
    /// etcd version of the hosted members [default: the source's if authentication is on, else the newest installed patch]
    #[arg(long, add = Parameters(&["EtcdVersion"]))]
    version: Option<String>,
    /// ID of the VPC [default: the first VPC]
    #[arg(long, add = Rare, add = Parameters(&["VpcId"]))]
    vpc: Option<String>,
    /// Subnet for the members (repeatable) [default: all subnets of the VPC]
    #[arg(long = "subnet", add = Rare, add = Parameters(&["ServiceSubnetId", "SubnetIds"]))]
    subnets: Vec<String>,
    /// Disk size per member in GB
    #[arg(long)]
    disk_size: Option<u64>,
    #[command(flatten)]
    client_ca: CaFiles,
    #[command(flatten)]
    options: OptionFlags,
    /// Run only the preflight check, and print its warnings
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    wait: Wait,
}

/// Sends the request, waits for its task, and prints the next steps.
pub fn run(global: &Global, command: &Migrate) -> Result<()> {
    let client = &Client::open(global)?;
    match command {
        Migrate::Start(arguments) => start(client, arguments),
        Migrate::Status { id } => status(client, id),
        Migrate::Finish { id, force, ignore_clients, discard_v2_data, refuse_if_clients, wait } => {
            // Only a person at the prompt reads the warnings in time.
            let is_accepted = *force || *ignore_clients || confirm::should_prompt(client.is_confirmed());
            let refuse_if_clients = *refuse_if_clients || !is_accepted;

            // Print the warnings before the prompt, and also in a dry run. A policy may refuse the lookup.
            if !refuse_if_clients && let Ok(reply) = fetch_migration(client, id, true) {
                for warning in reply.warnings.iter().flatten() {
                    inform!(global.ui, "warning: {}", one_line(warning));
                }
            }
            let request = FinishEtcdMigrationRequest {
                instance_id: id.clone(),
                force: Some(*force),
                refuse_if_clients: Some(refuse_if_clients),
                discard_v2_data: discard_v2_data.then_some(true),
            };
            report_next_steps(client, id, change_or_join(client, id, "finish_migration", &request, wait))
        }
        Migrate::Abort { id, force, wait } => {
            let request = AbortEtcdMigrationRequest { instance_id: id.clone(), force: Some(*force) };
            report_next_steps(client, id, change_or_join(client, id, "abort_migration", &request, wait))
        }
    }
}

/// Names everything that the command line lacks at once.
fn require_facts_of_source(start: &Start) -> Result<(), UsageError> {
    const PEERS: &str = "the hosted members must join the source's peer network. If its peer URLs use https, pass \
                         --peer-ca and --peer-ca-key. If they use http, pass --plain-peers and --peer-address. \
                         `etcdctl member list` shows them";
    const LIMITS: &str = "the source's limits cannot be read from it. If it uses etcd's defaults, pass --default-limits. \
                          Otherwise pass its --max-request-bytes and --max-txn-ops";

    let lacks_peers = !start.plain_peers && start.peer_ca.is_none();
    let lacks_limits = !start.default_limits && (start.max_request_bytes.is_none() || start.max_txn_ops.is_none());
    let missing: Vec<&str> =
        [lacks_peers.then_some(PEERS), lacks_limits.then_some(LIMITS)].into_iter().flatten().collect();
    if missing.is_empty() { Ok(()) } else { Err(UsageError(missing.join(".\nAlso, "))) }
}

fn start(client: &Client, start: &Start) -> Result<()> {
    require_facts_of_source(start)?;

    let ui = client.ui();
    let (max_request_bytes, max_txn_ops) = (start.max_request_bytes, start.max_txn_ops);
    let limits = Tuning { max_request_bytes, max_txn_ops, ..Tuning::default() }.with_defaults();
    let request = StartEtcdMigrationRequest {
        instance_id: start.id.clone(),
        peer_credentials: start.peer_ca.as_deref().map(|ca| peer_credentials(start, ca)).transpose()?,
        plain_peers: start.plain_peers.then_some(true),
        peer_allowed_cidrs: Some(start.peer_allow.clone()).filter(|all| !all.is_empty()),
        jwt_key: start.jwt_key.as_deref().map(read_file).transpose()?,
        metrics_urls: Some(start.metrics_urls.clone()).filter(|all| !all.is_empty()),
        source_quota_bytes: start.source_quota_bytes,
        no_waiting_learner: start.no_waiting_learner.then_some(true),
        peer_address: start.peer_address.map(|address| address.to_string()),
        max_request_bytes: limits.max_request_bytes.unwrap_or_default(),
        max_txn_ops: limits.max_txn_ops.unwrap_or_default(),
        heartbeat_interval: start.heartbeat_interval,
        election_timeout: start.election_timeout,
        size: start.size,
        vpc_id: start.vpc.clone(),
        subnet_ids: Some(start.subnets.clone()).filter(|all| !all.is_empty()),
        etcd_version: crate::version::resolve_minor_flag(client, start.version.as_deref())?,
        disk_size: start.disk_size,
        options: start.options.parameter_with_warnings(ui),
        client_ca: start.client_ca.read()?,
        check_only: Some(start.check),
    };
    let (id, before) = (&start.id, PriorTasks::fetch(client, &start.id)?);
    let reply = client.call(&request)?;
    inform!(ui, "The preflight check passed. The hosted members use etcd {}.", reply.etcd_version);
    for warning in &reply.warnings {
        inform!(ui, "warning: {warning}");
    }
    if start.check {
        return Ok(());
    }
    report_next_steps(client, id, await_tasks(client, id, &start.wait, &before))
}

fn peer_credentials(start: &Start, ca: &Path) -> Result<EtcdPeerCredentials> {
    let key = start
        .peer_key
        .as_deref()
        .or(start.peer_ca_key.as_deref())
        .context("--peer-ca needs --peer-ca-key, or --peer-cert and --peer-key")?;
    let certificate = start.peer_cert.as_deref().map(read_file).transpose()?;
    Ok(EtcdPeerCredentials { ca: read_file(ca)?, certificate, key: read_file(key)? })
}

fn fetch_migration(client: &Client, id: &str, counts_clients: bool) -> Result<Reply<DescribeEtcdMigrationResponse>> {
    let request =
        DescribeEtcdMigrationRequest { instance_id: id.to_owned(), count_clients: counts_clients.then_some(true) };
    client.call(&request)
}

/// Reads a PEM file. An empty one is refused, because the service would treat it as left out.
fn read_file(path: &Path) -> Result<String> {
    let pem = read_pem(path)?;
    ensure!(!pem.is_empty(), "{} is empty. Expected a certificate or key in PEM", path.display());
    Ok(pem)
}

/// Prints the next steps after a change, or the reason why it has not finished. A failed lookup does not change
/// `outcome`.
fn report_next_steps(client: &Client, id: &str, outcome: Result<()>) -> Result<()> {
    let ui = client.ui();
    if let Ok(reply) = fetch_migration(client, id, false) {
        if outcome.is_ok() {
            for step in &reply.next_steps {
                inform!(ui, "Next: {step}");
            }
        } else if !reply.reason.is_empty() {
            inform!(ui, "The migration is {}. {}", reply.state, reply.reason);
        }
    }
    outcome
}

/// Describes an open migration for `cetcd status`. A policy may refuse the lookup.
pub fn summary(client: &Client, id: &str) -> Option<String> {
    let reply = fetch_migration(client, id, false).ok()?;
    let is_open = !["none", "finished", "aborted"].contains(&reply.state.as_str());
    is_open.then(|| {
        format!(
            "A migration is open and {}.\n  Next: {}",
            reply.state,
            client.ui().command(command!("migrate status", id))
        )
    })
}

fn status(client: &Client, id: &str) -> Result<()> {
    let ui = client.ui();
    let reply = fetch_migration(client, id, true)?;
    let is_table = ui.format == Format::Table;
    if is_table && reply.state == "none" {
        return say!(ui, "{id} has not been migrated.");
    }
    if is_table {
        say!(ui, "{}\n", format!("Migration: {}. {}", reply.state, one_line(&reply.reason)).trim_end())?;
    }
    let row = |member: &EtcdMigrationMember| {
        [&member.name, &member.side, &member.role, &member.member_id, &member.peer_url].map(String::clone).to_vec()
    };
    let rows = reply.members.iter().map(row).collect();
    ui.print(reply.json(), &["MEMBER", "SIDE", "ROLE", "ID", "PEER URL"], rows)?;
    for warning in reply.warnings.iter().flatten().filter(|_| is_table) {
        say!(ui, "Warning: {}", one_line(warning))?;
    }
    for step in reply.next_steps.iter().filter(|_| is_table) {
        say!(ui, "Next: {}", one_line(&ui.with_commands(&ui.command(step))))?;
    }
    Ok(())
}
