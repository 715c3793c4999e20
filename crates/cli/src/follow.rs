//! Commands that continue until they are interrupted.

use std::time::Duration;

use anyhow::Result;

use super::{client::Error, output::inform};

/// Between two looks.
const EVERY: Duration = Duration::from_secs(1);

/// Calls `look` once, or every second where it `follows`. A service that answered once is waited for while it restarts.
pub fn repeat(follows: bool, mut poll: impl FnMut() -> Result<()>) -> Result<()> {
    poll()?;
    if !follows {
        return Ok(());
    }
    let mut is_away = false;
    loop {
        std::thread::park_timeout(EVERY);
        match poll() {
            Ok(()) => is_away = false,
            Err(error) if !matches!(error.downcast_ref(), Some(Error::Unreachable { .. })) => return Err(error),
            Err(_) if is_away => {}
            Err(_) => {
                is_away = true;
                inform!("The service is unreachable, but clusters keep serving without it. Retrying.");
            }
        }
    }
}
