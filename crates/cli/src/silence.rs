//! `cetcd silence`: times in which alerts of an instance notify no one.

use anyhow::Result;
use clap::Subcommand;
use jiff::SignedDuration;
use serde_json::json;

use super::{
    client::Client,
    output::{Format, inform, items, print, text},
};

/// Silences of an instance.
#[derive(Debug, Subcommand)]
pub enum Silence {
    /// Silence the alerts of an instance, starting now. Automatic repair continues
    Add {
        /// Name or ID of the instance
        id: String,
        /// Duration of the silence, such as 30m or 2h (at most 720h)
        #[arg(long = "for", value_name = "TIME")]
        time: SignedDuration,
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
        id: String,
    },
    /// End one silence or all silences of an instance
    End {
        /// Name or ID of the instance
        id: String,
        /// ID of the silence [default: all silences]
        silence: Option<String>,
    },
}

/// Runs the command.
pub fn run(client: &Client, command: &Silence, format: Format) -> Result<()> {
    let listed = |id| client.call("DescribeEtcdSilences", &json!({ "InstanceId": id }));
    match command {
        Silence::Add { id, time, note, condition } => {
            let request = json!({ "InstanceId": id, "Seconds": time.as_secs(), "Note": note, "Condition": condition });
            client.call("CreateEtcdSilence", &request)?;
            inform!("Silenced {id} for {time:#}. To end the silence early, run `cetcd silence end {id}`.");
        }
        Silence::List { id } => {
            let found = listed(id)?;
            if found["Enabled"] == false {
                inform!("This service has no Alertmanager. Configure one with the `alerts.alertmanager` setting.");
            }
            let fields = ["SilenceId", "Condition", "EndsAt", "CreatedBy", "Note"];
            let rows = items(&found["Silences"]).iter().map(|one| fields.map(|field| text(&one[field])).to_vec());
            print(format, &found["Silences"], &["id", "only", "ends", "by", "note"], rows.collect())?;
        }
        Silence::End { id, silence } => {
            let ending = match silence {
                Some(one) => vec![one.clone()],
                None => items(&listed(id)?["Silences"]).iter().map(|one| text(&one["SilenceId"])).collect(),
            };
            for one in &ending {
                client.call("DeleteEtcdSilence", &json!({ "InstanceId": id, "SilenceId": one }))?;
            }
            inform!("Silences ended for {id}: {}", ending.len());
        }
    }
    Ok(())
}
