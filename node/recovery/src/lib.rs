//! The commands that work on a stopped store or on a backup: [`restore`] makes a store start again, and [`export`] writes its
//! objects to plain files. Both recognise and read backups through [`backup`].

pub mod backup;
pub mod backup_dir;
pub mod backup_file;
pub mod export;
#[cfg(test)]
mod fixture;
pub mod restore;
