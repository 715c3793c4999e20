//! Decides what is wrong with an instance, and what its owner should do.

pub mod backups;
pub mod cordon;
pub mod expiry;
pub mod external;
pub mod health;
pub mod hibernation;
pub mod interruption;
pub mod migration;
pub mod next_step;
pub mod objects;
pub mod planned_stop;
pub mod prometheus;
pub mod restore_step;
pub mod warnings;
