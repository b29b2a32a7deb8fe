//! Uploads and downloads, with a few parts in memory at a time.

use std::fs;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use reqwest::Method;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::io::AsyncWriteExt;

use super::channel::{hex, random, segment, Call, Channel};
use super::{Error, Problem};

const PARTS_AT_ONCE: usize = 4;
const RANGE_BYTES: u64 = 8 << 20;
/// One step of the check reads from the store for about a minute.
const CHECK_TIME: Duration = Duration::from_secs(120);
const CORRECTION_MS: u64 = 600_000;
const RESUMPTION_MS: u64 = 86_400_000;

/// A file in the cluster, or one that provers download from a URL.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct File {
    /// Its id in the cluster.
    #[serde(rename = "file_id", skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Its address, if it is not in the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Its hash, in hexadecimal. A task that names the file by its id may leave this empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub sha256: String,
    /// Its size.
    pub bytes: u64,
    /// How its path ends for a prover, like `.json`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extension: Option<String>,
}

/// Reads a file outside the runtime's threads, and names it in errors.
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

fn naming(path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

pub(super) async fn describe(path: &Path) -> io::Result<File> {
    reading(path, |mut source| {
        let (mut hash, mut buffer, mut bytes) = (Context::new(&SHA256), vec![0; 1 << 20], 0);
        while let length @ 1.. = source.read(&mut buffer)? {
            hash.update(&buffer[..length]);
            bytes += length as u64;
        }
        Ok(File { sha256: hex(hash.finish().as_ref()), bytes, ..File::default() })
    })
    .await
}

/// A file that gets its path only when it is whole. Only its owner may read it.
pub(super) struct Partial {
    file: tokio::fs::File,
    path: PathBuf,
    target: PathBuf,
}

impl Partial {
    pub async fn create(target: &Path) -> io::Result<Self> {
        let mut path = target.as_os_str().to_owned();
        path.push(format!(".{}.part", hex(&random::<4>())));
        let mut options = tokio::fs::OpenOptions::new();
        #[cfg(unix)]
        options.mode(0o600);
        let file = options.write(true).create_new(true).open(&path).await.map_err(|error| naming(target, error))?;
        Ok(Self { file, path: path.into(), target: target.into() })
    }

    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes).await?;
        // Only a flush reports the error of tokio's last write.
        self.file.flush().await
    }

    pub async fn keep(self) -> io::Result<()> {
        self.file.sync_all().await?;
        tokio::fs::rename(&self.path, &self.target).await.map_err(|error| naming(&self.target, error))
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

#[derive(Deserialize)]
struct Upload {
    file_id: String,
    part_bytes: u64,
    missing: Vec<u64>,
    complete: bool,
}

impl Channel {
    /// Returns the id of the file.
    pub(super) async fn upload(&self, path: &Path, content: &File) -> Result<String, Error> {
        let upload: Upload = self.json(&Call::post("/api/v1/files".into(), serde_json::to_vec(content)?)).await?;
        if let Err(error) = self.finish(path, content.bytes, &upload).await {
            self.release(&[upload.file_id], &error).await;
            return Err(error);
        }
        Ok(upload.file_id)
    }

    async fn finish(&self, path: &Path, bytes: u64, upload: &Upload) -> Result<(), Error> {
        #[derive(Deserialize)]
        struct Check {
            complete: bool,
        }
        match self.send_parts(path, bytes, upload).await {
            // Another upload of the same bytes was faster.
            Err(error) if error.code() == Some("file-complete") => {}
            outcome => outcome?,
        }
        let check = Call { wait: CHECK_TIME, ..Call::post(format!("/api/v1/files/{}/complete", upload.file_id), "") };
        while !upload.complete && !self.json::<Check>(&check).await?.complete {}
        Ok(())
    }

    async fn send_parts(&self, path: &Path, bytes: u64, upload: &Upload) -> Result<(), Error> {
        let send = |part: u64, retry_for| async move {
            let offset = part * upload.part_bytes;
            let mut body = vec![0; upload.part_bytes.min(bytes - offset) as usize];
            let body = reading(path, move |mut source| {
                source.seek(SeekFrom::Start(offset))?;
                source.read_exact(&mut body).map(|()| body)
            });
            let path = format!("/api/v1/files/{}/parts/{part}", upload.file_id);
            let call = Call { method: Method::PUT, path, body: body.await?.into(), ..Call::default() };
            Ok::<_, Error>(self.send(&call, retry_for).await?)
        };
        for parts in upload.missing.chunks(PARTS_AT_ONCE) {
            let outcomes = join_all(parts.iter().map(|&part| send(part, Duration::ZERO))).await;
            // A part is repeated alone, because a slow link may be the reason.
            for (&part, outcome) in parts.iter().zip(outcomes) {
                if outcome.is_err() {
                    send(part, self.retry_for).await?;
                }
            }
        }
        Ok(())
    }

    /// Ends holds that no task will take over, so that they keep no secret. The bytes stay for the next try.
    /// Returns false if the cluster does not answer. The holds then end by themselves.
    pub(super) async fn release(&self, ids: &[String], cause: &Error) -> bool {
        let (keep_ms, retry_for) = match cause {
            Error::Unavailable(_) => (RESUMPTION_MS, Duration::ZERO),
            _ => (CORRECTION_MS, self.retry_for),
        };
        for id in ids {
            let call = Call::post(format!("/api/v1/files/{id}/release"), json!({ "keep_ms": keep_ms }).to_string());
            if self.send(&call, retry_for).await.is_err_and(|problem| !problem.is_refusal()) {
                return false;
            }
        }
        true
    }

    pub(super) async fn download(&self, file: &File, path: &Path) -> Result<(), Error> {
        let id = file.id.as_deref().ok_or_else(|| Error::Config("only a file with an id is in the cluster".into()))?;
        let (mut target, mut hash) = (Partial::create(path).await?, Context::new(&SHA256));
        for start in (0..file.bytes).step_by(RANGE_BYTES as usize) {
            let range = start..file.bytes.min(start + RANGE_BYTES);
            let call = Call { path: format!("/api/v1/files/{}", segment(id)), range, ..Call::default() };
            let chunk = self.send(&call, self.retry_for).await?;
            hash.update(&chunk);
            target.write(&chunk).await?;
        }
        if hex(hash.finish().as_ref()) != file.sha256 {
            let message = format!("the downloaded bytes of file {id} do not have its SHA-256");
            return Err(Problem::new("hash-mismatch", message, 0, false).into());
        }
        Ok(target.keep().await?)
    }
}
