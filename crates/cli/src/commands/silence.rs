//! `cetcd silence`: suppresses the notifications of an instance's alerts for a period.

use anyhow::Result;
use cetcd_api::{
    actions::{CreateEtcdSilenceRequest, DeleteEtcdSilenceRequest, DescribeEtcdSilencesRequest},
    structures::EtcdSilence,
};
use cetcd_client::Reply;
use cetcd_text::command;
use clap::Subcommand;

use crate::{
    Global,
    client::Client,
    declaration::{Examples, InstanceName, Parameters},
    output::{cells, inform},
};

/// Temporarily silence the alerts of an instance in Alertmanager
#[derive(Debug, Subcommand)]
pub enum Silence {
    /// Silence the alerts of an instance, starting now. Automatic repair continues
    #[command(add = Examples(&[
        ("Silence the alerts during maintenance", "silence add shop --for 2h --note 'disk replacement'"),
    ]))]
    Add {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// Duration of the silence, such as 30m, 2h or 7d (at most 30d)
        #[arg(long = "for", value_name = "DURATION", value_parser = crate::duration::seconds)]
        #[arg(add = Parameters(&["Seconds"]))]
        time: u64,
        /// Reason for the silence, shown to other operators
        #[arg(long)]
        note: String,
        /// Silence only the alerts for this health condition, such as MembersHealthy
        #[arg(long)]
        condition: Option<String>,
    },
    /// List the silences of an instance
    List {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
    },
    /// End one silence or all silences of an instance
    End {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// ID of the silence [default: all silences]
        #[arg(add = Parameters(&["SilenceId"]))]
        silence: Option<String>,
    },
}

pub fn run(global: &Global, command: &Silence) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let listed = |id: &str| client.call(&DescribeEtcdSilencesRequest { instance_id: id.into() });
    match command {
        Silence::Add { id, time, note, condition } => {
            let request = CreateEtcdSilenceRequest {
                instance_id: id.into(),
                note: note.clone(),
                condition: condition.clone(),
                seconds: *time,
            };
            client.call(&request)?;
            let time = jiff::SignedDuration::from_secs(i64::try_from(*time)?);
            inform!(ui, "Silenced {id} for {time:#}. To end the silence early, run `{}`.", command!("silence end", id));
        }
        Silence::List { id } => {
            let found = listed(id)?;
            if !found.enabled {
                inform!(ui, "This service has no Alertmanager. Configure one with the `alerts.alertmanager` setting.");
            }
            let row = |one: &Reply<EtcdSilence>| cells!(one; silence_id, condition, ends_at, created_by, note);
            ui.print_items(&found, |f| f.silences, ["id", "only", "ends", "by", "note"], row)?;
        }
        Silence::End { id, silence } => {
            let ending = match silence {
                Some(one) => vec![one.clone()],
                None => listed(id)?.silences.iter().flatten().map(|one| one.silence_id.clone()).collect(),
            };
            for one in &ending {
                client.call(&DeleteEtcdSilenceRequest { instance_id: id.into(), silence_id: one.clone() })?;
            }
            inform!(ui, "Silences ended for {id}: {}", ending.len());
        }
    }
    Ok(())
}
