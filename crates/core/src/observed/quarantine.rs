//! One observation of the quarantined data.

use serde::{Deserialize, Serialize};

use crate::report::disk::Room;

/// What the runtime keeps of an instance in quarantine.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct QuarantineFolder {
    /// The folder that they are in, whether or not it exists.
    pub folder: String,
    /// The names of the copies in it; absent where they could not be read.
    pub names: Option<Vec<String>>,
    /// The room on its disk; absent where that could not be read.
    pub room: Option<Room>,
}
