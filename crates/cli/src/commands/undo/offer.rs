//! Suggests the `cetcd undo` command after keys were deleted.

use std::io::{self, IsTerminal};

use cetcd_api::actions::DescribeEtcdUndoRequest;
use cetcd_history::rows::ChangeId;
use cetcd_text::command;

use super::preview;
use crate::{client::Client, output::inform};

/// At a terminal, prints the undo of the deletion at `revision`, if it would put back all `count` keys.
pub fn suggest_after_deletion(client: &Client, id: &str, key: &[u8], revision: Option<u64>, count: u64) {
    let ui = client.ui();
    // The check costs requests, which a script need not pay for.
    let Some(revision) = revision.filter(|_| count > 0 && io::stderr().is_terminal()) else { return };
    let them = if count == 1 { "it" } else { "them" };

    for change in [ChangeId::for_folder_of(key, revision), ChangeId::for_revisions(revision, revision)] {
        let change = change.to_string();
        let command = ui.command(command!("undo", id; "--change" = change));
        let mut request =
            DescribeEtcdUndoRequest { instance_id: id.into(), change_ids: Some(vec![change]), ..Default::default() };

        let Ok(page) = client.call(&request) else { continue };
        if page.preparing {
            return inform!(ui, "To see whether an undo can put {them} back: {command} --dry-run");
        }

        let groups = page.summary.iter().flat_map(|summary| &summary.groups);
        let restored: u64 = groups.filter(|group| group.skip_reason.is_none()).map(|group| group.count).sum();
        request.revision = Some(page.revision);
        request.preview_revision = Some(page.preview_revision);
        request.timeline.clone_from(&page.timeline);
        if restored == count
            && preview::to_apply_request(&request).is_ok_and(|undo| client.check_with_dry_run(&undo).is_ok())
        {
            return inform!(ui, "To put {them} back: {command}");
        }
    }
}
