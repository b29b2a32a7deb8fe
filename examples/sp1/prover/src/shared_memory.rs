//! SP1 keeps a guest's memory and trace in `/dev/shm/sp1_*`, and removes these files only when a proof ends by itself.
//! They can hold gigabytes, and the task's input.

use std::collections::BTreeSet;
use std::time::Duration;
use std::{fs, io, process, thread};

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

/// The files of one execution share `sp1_` and 24 characters.
const ID_LENGTH: usize = 28;
/// A younger file may be one that its process has not mapped yet.
const ABANDONED_AFTER: Duration = Duration::from_secs(10);

fn id_in(name: &str) -> Option<&str> {
    name.strip_prefix("sem.").unwrap_or(name).get(..ID_LENGTH).filter(|id| id.starts_with("sp1_"))
}

/// The executions whose files a process has mapped. Only Linux tells.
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
            // The file may be another user's, or gone by now.
            let _ = fs::remove_file(file.path());
        }
    }
}

/// The pool cancels a proof with SIGTERM.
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

/// Removes what a prover has left when SIGKILL ended it, as after a lack of memory.
pub fn remove_abandoned() {
    let used: BTreeSet<String> =
        entries("/proc").flat_map(|entry| mapped_by(&entry.file_name().to_string_lossy())).collect();
    remove(|id, file| {
        let age = file.metadata().and_then(|found| found.modified()).ok().and_then(|time| time.elapsed().ok());
        !used.contains(id) && age.is_some_and(|age| age > ABANDONED_AFTER)
    });
}
