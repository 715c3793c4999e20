//! Small types and pure functions that know nothing about instances.

pub mod backoff;
pub mod clock;
pub mod entropy;
pub mod epoch;
pub mod id;
pub mod log_end;
pub mod parse;
pub mod presence;
pub mod quorum;
pub mod running_time;
pub mod time_of_day;
pub mod upgrade;
pub mod url;
pub mod version;
pub mod visible;
pub mod window;
pub mod yaml;

pub use cetcd_text::shell;
