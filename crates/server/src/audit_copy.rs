//! A copy of the audit log elsewhere, for an auditor who must not trust this machine: each record is posted in its order, until it was
//! taken. What was taken last is remembered by its link, beside the log.

use std::{path::PathBuf, time::Duration};

use anyhow::{Context, Result};
use bytes::Bytes;
use cetcd_alert::{Https, Post, Webhook};
use cetcd_service::{
    AuditOptions,
    audit::{Pending, pending},
};
use tokio_util::sync::CancellationToken;

use cetcd_host::files::write_private;

/// Between two reads of the log.
const EVERY: Duration = Duration::from_secs(2);
/// The longest pause after a failure.
const LONGEST: Duration = Duration::from_secs(60);
/// About how many bytes are posted at once.
const AT_ONCE: usize = 512 << 10;

/// Copies the log.
pub struct AuditCopy {
    /// The log.
    pub log: AuditOptions,
    /// Where the link of the last record is that was taken.
    pub taken: PathBuf,
    /// The receiver.
    pub to: Webhook,
    /// The way there.
    pub post: Https,
}

impl AuditCopy {
    /// Copies until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        let mut pause = EVERY;
        loop {
            match self.copy().await {
                Ok(true) => pause = Duration::ZERO,
                Ok(false) => pause = EVERY,
                Err(error) => {
                    pause = (pause * 2).clamp(EVERY, LONGEST);
                    tracing::warn!("cannot forward the audit log; retrying: {error:#}");
                }
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Posts what comes next. Answers whether there was anything.
    async fn copy(&self) -> Result<bool> {
        let after = tokio::fs::read_to_string(&self.taken).await.ok().filter(|link| !link.is_empty());
        let log = self.log.clone();
        let next = tokio::task::spawn_blocking(move || pending(&log, after.as_deref(), AT_ONCE)).await?;
        let Pending { lines, last_link, has_gap } = next.context("cannot read the audit log")?;
        let Some(link) = last_link else { return Ok(false) };
        if has_gap {
            tracing::error!("some audit records were rotated out before they were forwarded");
        }
        let body = Bytes::from(format!("[{}]", lines.join(",")));
        self.post.post(&self.to, body).await.context("the receiver at `audit.url` did not accept the records")?;
        write_private(&self.taken, link.as_bytes()).context("cannot save the position of the last forwarded record")?;
        Ok(true)
    }
}
