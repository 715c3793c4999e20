//! The `[upgrade]` settings, which say how running members are restarted for a new release of cetcd.

use std::num::NonZeroU16;

use serde::Deserialize;
use toml::{Table, Value};

/// How running members are restarted for a new release of cetcd.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Upgrade {
    /// How many instances may restart their members at a time.
    pub concurrency: NonZeroU16,
}

impl Default for Upgrade {
    fn default() -> Self {
        Self { concurrency: NonZeroU16::MIN }
    }
}

/// Removes `upgrade.adopt_defaults`, and returns whether it was there. It has no effect, but the recorded settings of
/// 0.5.0 to 0.7.0 can contain it, and a refusal would stop backups and repairs after an upgrade.
pub(super) fn drop_adopt_defaults(settings: &mut Table) -> bool {
    let section = settings.get_mut("upgrade").and_then(Value::as_table_mut);
    section.and_then(|section| section.remove("adopt_defaults")).is_some()
}
