//! The content to upload, either a local file or bytes in memory.

use std::fs;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use ring::digest::{Context, SHA256};

use super::channel::hex;
use super::{Error, File, Problem};

const FILE_BYTES_MAX: u64 = 64_000_000_000;
const AGE_HEADER: &[u8] = b"age-encryption.org/v1\n";

#[derive(Clone)]
pub(super) enum Source {
    Path(PathBuf),
    Memory(Bytes),
}

impl Source {
    /// Computes the hash and the size.
    pub async fn describe(&self) -> Result<File, Error> {
        // Dropping this future doesn't stop the blocking thread, so the thread watches for this value to be dropped.
        let alive = Arc::new(());
        let caller = Arc::downgrade(&alive);
        match self.clone() {
            Self::Memory(content) => {
                let hashing = tokio::task::spawn_blocking(move || hash_all(&*content, &caller));
                Ok(hashing.await.map_err(io::Error::from)??)
            }
            Self::Path(path) => {
                // Fail early, instead of hashing for minutes only to have the cluster reject the file.
                if reading(&path, |file| file.metadata()).await?.len() > FILE_BYTES_MAX {
                    let message = format!("the file exceeds the limit of {FILE_BYTES_MAX} bytes");
                    return Err(Error::Refused(Problem::new("too-large", message, 413, false)));
                }
                Ok(reading(&path, move |file| hash_all(file, &caller)).await?)
            }
        }
    }

    pub async fn read(&self, offset: u64, length: usize) -> io::Result<Bytes> {
        match self {
            Self::Memory(content) => Ok(content.slice(offset as usize..offset as usize + length)),
            Self::Path(path) => {
                let mut part = vec![0; length];
                let read_part = move |mut file: fs::File| {
                    file.seek(SeekFrom::Start(offset))?;
                    file.read_exact(&mut part).map(|()| part.into())
                };
                reading(path, read_part).await
            }
        }
    }

    /// Whether this is a binary age file. Pools can't open armored ones.
    pub async fn is_encrypted(&self) -> io::Result<bool> {
        match self {
            Self::Memory(content) => Ok(content.starts_with(AGE_HEADER)),
            Self::Path(path) => {
                let check = |file: fs::File| {
                    let mut beginning = Vec::new();
                    file.take(AGE_HEADER.len() as u64).read_to_end(&mut beginning)?;
                    Ok(beginning == AGE_HEADER)
                };
                reading(path, check).await
            }
        }
    }

    /// Returns the path's extension, which some provers use to detect the file's format.
    pub fn extension(&self) -> Option<String> {
        let Self::Path(path) = self else { return None };
        let extension = path.extension()?.to_str()?;
        let is_plain = extension.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        (is_plain && (1..=16).contains(&extension.len())).then(|| format!(".{extension}"))
    }
}

fn hash_all(mut content: impl Read, caller: &Weak<()>) -> io::Result<File> {
    let (mut hash, mut buffer, mut bytes) = (Context::new(&SHA256), vec![0; 1 << 20], 0);
    while let length @ 1.. = content.read(&mut buffer)? {
        if caller.strong_count() == 0 {
            return Err(io::ErrorKind::Interrupted.into());
        }
        hash.update(&buffer[..length]);
        bytes += length as u64;
    }
    Ok(File { sha256: hex(hash.finish().as_ref()), bytes, ..File::default() })
}

/// Opens a file and runs `read` on the blocking thread pool. Adds the path to any error.
async fn reading<Value: Send + 'static>(
    path: &Path,
    read: impl FnOnce(fs::File) -> io::Result<Value> + Send + 'static,
) -> io::Result<Value> {
    let owned = path.to_owned();
    let task = tokio::task::spawn_blocking(move || {
        if !fs::metadata(&owned)?.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        read(fs::File::open(owned)?)
    });
    task.await?.map_err(|error| naming(path, error))
}

pub(super) fn naming(path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
