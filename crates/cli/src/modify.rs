//! `cetcd modify`: name, description, subnets, limits and compaction.

use anyhow::Result;
use cetcd_api::{
    actions::{DescribeEtcdConfigurationRequest, ModifyEtcdAttributeRequest, ModifyEtcdConfigurationRequest},
    structures::{EtcdAutoCompactionSettings, InstanceConfig},
    values::AutoCompactionMode,
};
use clap::ArgGroup;

use super::{
    change::{Wait, change},
    client::Client,
};

/// Changes what is named; the rest stays.
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("what").required(true).multiple(true))]
pub struct Modify {
    /// Name or ID of the instance
    id: String,
    /// New name
    #[arg(long, group = "what", value_parser = super::arguments::trimmed)]
    name: Option<String>,
    /// New description
    #[arg(long, group = "what")]
    description: Option<String>,
    /// Subnet to move the members to (repeatable)
    #[arg(long = "subnet", group = "what")]
    subnets: Vec<String>,
    /// CPU cores per member
    #[arg(long, group = "what", requires = "memory")]
    cpu: Option<u64>,
    /// Memory per member in GiB
    #[arg(long, group = "what", requires = "cpu", value_name = "GIB")]
    memory: Option<u64>,
    /// How much key history etcd keeps: a duration such as 2h, or a number of revisions
    #[arg(long, group = "what", value_name = "RETENTION")]
    keep_history: Option<String>,
    /// Seconds to wait for each change. The change continues after a timeout
    #[arg(long, default_value_t = 600)]
    timeout: u64,
}

/// Checks every change, then makes them one after another.
pub fn run(client: &Client, modify: &Modify) -> Result<()> {
    let Modify { id, name, description, subnets, cpu, memory, keep_history, timeout } = modify;
    let size = client.call(&DescribeEtcdConfigurationRequest { instance_id: id.into() })?.size;
    let instance_config = cpu.zip(*memory).map(|(cpu, mem)| InstanceConfig { cpu, mem, size });
    let auto_compaction_settings = keep_history.as_ref().map(|retention| {
        let is_count = retention.parse::<u64>().is_ok();
        EtcdAutoCompactionSettings {
            auto_compaction_mode: if is_count { AutoCompactionMode::Revision } else { AutoCompactionMode::Periodic },
            auto_compaction_retention: retention.clone(),
        }
    });
    let subnet_ids = (!subnets.is_empty()).then(|| subnets.clone());
    let attributes =
        (name.is_some() || description.is_some() || subnet_ids.is_some()).then(|| ModifyEtcdAttributeRequest {
            instance_id: id.into(),
            name: name.clone(),
            description: description.clone(),
            subnet_ids,
            ..Default::default()
        });
    let configuration =
        (instance_config.is_some() || auto_compaction_settings.is_some()).then(|| ModifyEtcdConfigurationRequest {
            instance_id: id.into(),
            instance_config,
            auto_compaction_settings,
            ..Default::default()
        });
    attributes.iter().try_for_each(|request| client.check(request))?;
    configuration.iter().try_for_each(|request| client.check(request))?;
    if let Some(name) = name {
        super::confirm::name_reuse(client, name, Some(id))?;
    }
    let wait = Wait::at_most(*timeout);
    attributes.iter().try_for_each(|request| change(client, id, request, &wait))?;
    configuration.iter().try_for_each(|request| change(client, id, request, &wait))
}
