//! What to do about the disks that a restored backup knows, and that the restore has not found.

use std::path::Path;

use cairn_host::files::pasteable;
use cairn_model::DiskId;

use crate::console;

/// Prints the commands that make the store accept writes again. Only the operator knows whether a disk can come back.
pub(super) fn tell(dir: &Path, disks: Option<&[DiskId]>) {
    let Some(disks) = disks else {
        console::line(
            "The directory was copied or moved, so its other directories were not looked at. The start names each disk that is missing.",
        );
        return;
    };
    if disks.is_empty() {
        return;
    }
    console::line(
        "The disks below were not found. Start the server with every directory that has survived, and with new ones in the place of the others. Create an empty file `cairn-new-disk` in each new directory. A rescued folder `shards` can be put into an empty directory. Then run the command for each disk that is permanently gone, so that the store rebuilds its data and accepts writes without it. Until then, objects can be unreadable. The command cannot be undone.",
    );
    for disk in disks {
        console::line(format_args!(
            "  `cairn admin --dir {} disk lost {disk}`",
            pasteable(dir)
        ));
    }
}
