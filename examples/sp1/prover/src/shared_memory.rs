//! Cleans up SP1's shared memory. SP1 keeps a guest's memory and trace in `/dev/shm/sp1_*`, and leaves those files
//! behind if a proof is interrupted. They can be gigabytes in size, and contain the task's input.

use std::collections::BTreeSet;
use std::time::Duration;
use std::{fs, io, process, thread};

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

/// All files from one execution share a prefix, which is `sp1_` followed by 24 characters.
const ID_LENGTH: usize = 28;
/// The minimum age for deleting a file. A newer one may just not have been mapped by its process yet.
const ABANDONED_AFTER: Duration = Duration::from_secs(10);

fn id_in(name: &str) -> Option<&str> {
    name.strip_prefix("sem.").unwrap_or(name).get(..ID_LENGTH).filter(|id| id.starts_with("sp1_"))
}

/// Returns the IDs of the executions whose files a process has mapped. Always empty outside Linux.
fn mapped_by(process: &str) -> BTreeSet<String> {
    let maps = fs::read_to_string(format!("/proc/{process}/maps")).unwrap_or_default();
    maps.split("/dev/shm/").skip(1).filter_map(id_in).map(str::to_owned).collect()
}

fn entries(folder: &str) -> impl Iterator<Item = fs::DirEntry> {
    fs::read_dir(folder).into_iter().flatten().flatten()
}

fn remove(is_chosen: impl Fn(&str, &fs::DirEntry) -> bool) {
    for file in entries("/dev/shm") {
        if id_in(&file.file_name().to_string_lossy()).is_some_and(|id| is_chosen(id, &file)) {
            // Ignore errors, because the file may belong to another user or already be gone.
            let _ = fs::remove_file(file.path());
        }
    }
}

/// Removes this process's files when it is terminated. The pool cancels a proof by sending SIGTERM.
pub fn remove_on_signal() -> io::Result<()> {
    let mut signals = Signals::new([SIGTERM, SIGINT, SIGHUP])?;
    thread::spawn(move || {
        if let Some(signal) = signals.forever().next() {
            let own = mapped_by("self");
            remove(|id, _| own.contains(id));
            process::exit(128 + signal);
        }
    });
    Ok(())
}

/// Removes the files left behind by provers that were killed with SIGKILL, for example after running out of memory.
pub fn remove_abandoned() {
    let used: BTreeSet<String> =
        entries("/proc").flat_map(|entry| mapped_by(&entry.file_name().to_string_lossy())).collect();
    remove(|id, file| {
        let age = file.metadata().and_then(|found| found.modified()).ok().and_then(|time| time.elapsed().ok());
        !used.contains(id) && age.is_some_and(|age| age > ABANDONED_AFTER)
    });
}
