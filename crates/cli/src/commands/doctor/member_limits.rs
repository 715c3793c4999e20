//! Reports whether the members' CPU and memory limits are enforced.

use std::{collections::BTreeSet, path::Path};

use anyhow::Result;
use cetcd_core::{Instance, Status, report::reason::Fact};
use cetcd_server::{settings::Settings, state};
use cetcd_store::records;

use super::{CheckOutcome, NO_STORE_SUFFIX};

/// The maximum number of instances that a finding names.
const MAX_LISTED_INSTANCES: usize = 5;

pub(super) async fn check(settings: &Settings, dir: &Path) -> Result<CheckOutcome> {
    // The `store` check reports why a store does not open.
    let Ok(state) = state::open_existing(dir).await else {
        return Ok(CheckOutcome::Warning(format!("CPU and memory limits were {NO_STORE_SUFFIX}")));
    };

    let mut limited = 0;
    let mut unenforced = Vec::new();
    let mut causes = BTreeSet::new();
    for entry in &state.store.range(records::INSTANCES_PREFIX).await?.entries {
        let instance = records::decode::<Instance>(entry)?.value;
        let status = records::get::<Status>(state.store.as_ref(), &records::status_key(&instance.id)).await?;
        let has_limits = instance.spec.cluster.resources.is_some() || settings.runtime.member_cpu.is_some();

        if let Some(cause) = status.as_ref().and_then(|status| unenforced_limits_cause(&status.value)) {
            causes.insert(cause);
            unenforced.push(instance);
        } else if has_limits && instance.spec.hosting.is_hosted() {
            limited += 1;
        }
    }

    let Some(cause) = causes.first() else {
        return Ok(CheckOutcome::Well(match limited {
            0 => "no instance has CPU or memory limits".to_owned(),
            count => format!("no member runs without its CPU and memory limits (instances with limits: {count})"),
        }));
    };

    let names: Vec<_> = unenforced.iter().take(MAX_LISTED_INSTANCES).map(|one| one.spec.meta.name.as_str()).collect();
    let more = if unenforced.len() > MAX_LISTED_INSTANCES { " and others" } else { "" };
    Ok(CheckOutcome::Warning(format!(
        "the CPU and memory limits of {}{more} are not enforced: {cause}",
        names.join(", ")
    )))
}

fn unenforced_limits_cause(status: &Status) -> Option<String> {
    status.unenforced_limits()?.facts().iter().find_map(|fact| match fact {
        Fact::ResourcesUnlimited { error, .. } => Some(error.clone()),
        Fact::MemoryLimitHeld { .. } | Fact::MemoryLimitTooLow { .. } => Some(fact.english()),
        _ => None,
    })
}
