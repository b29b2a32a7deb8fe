//! Releases the holds on uploaded files that no task will use, so that private data doesn't linger.
//!
//! Each upload places a hold on its file, which a submission consumes. Holds are released by name, which is
//! safe even if a submission has already consumed them.

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use super::Error;
use super::address::Call;
use super::answer::Expected;
use super::channel::Channel;

const CORRECTION_MS: u64 = 600_000;
const RESUMPTION_MS: u64 = 86_400_000;

/// One upload's hold.
pub(super) struct Hold {
    /// The request that places the hold.
    pub opening: Arc<Call>,
    /// `None` until `opening` has succeeded.
    pub placed: Option<Placed>,
}

/// Identifies a hold that the cluster has placed.
#[derive(Clone, Deserialize)]
pub(super) struct Placed {
    pub file_id: String,
    pub hold: Option<String>,
}

/// The holds of one task.
#[derive(Default)]
pub(super) struct Item {
    pub holds: Vec<Hold>,
    cause: Cause,
}

/// Why an item's holds are released.
#[derive(Clone, Copy, Default, PartialEq)]
enum Cause {
    #[default]
    Canceled,
    Outage,
    Rejected,
}

impl Item {
    pub fn fail(&mut self, error: &Error) {
        self.cause = if matches!(error, Error::Unavailable(_)) { Cause::Outage } else { Cause::Rejected };
    }
}

/// The holds of one call. If the call's future is dropped, they are released in the background.
pub(super) struct Holds {
    pub items: Vec<Item>,
    channel: Arc<Channel>,
    runtime: Handle,
}

impl Holds {
    pub fn new(channel: &Arc<Channel>, item_count: usize) -> Self {
        let items = std::iter::repeat_with(Item::default).take(item_count).collect();
        Self { items, channel: channel.clone(), runtime: Handle::current() }
    }

    /// Keeps all the holds if the call succeeded, and otherwise releases them.
    pub async fn settle<Value>(mut self, outcome: Result<Value, Error>) -> Result<Value, Error> {
        match &outcome {
            Ok(_) => self.items.clear(),
            Err(error) => self.items.iter_mut().for_each(|item| item.fail(error)),
        }
        self.release().await;
        outcome
    }

    /// Releases the remaining holds. This continues even if the future is dropped.
    pub async fn release(mut self) {
        if let Some(releasing) = self.spawn_release() {
            let _ = releasing.await;
        }
    }

    fn spawn_release(&mut self) -> Option<JoinHandle<()>> {
        let (channel, mut items) = (self.channel.clone(), std::mem::take(&mut self.items));
        items.retain(|item| !item.holds.is_empty());
        (!items.is_empty()).then(|| self.runtime.spawn(async move { channel.release_all(&items).await }))
    }
}

impl Drop for Holds {
    fn drop(&mut self) {
        self.spawn_release();
    }
}

impl Channel {
    /// Stops if the cluster doesn't respond, in which case the remaining holds eventually expire.
    async fn release_all(&self, items: &[Item]) {
        for item in items {
            for hold in &item.holds {
                if let Err(Error::Unavailable(_)) = self.release_one(item, hold).await {
                    return;
                }
            }
        }
    }

    /// Releases a hold. The cluster keeps the contents for a while in case the caller retries.
    async fn release_one(&self, item: &Item, hold: &Hold) -> Result<(), Error> {
        let keep_ms = if item.cause == Cause::Rejected { CORRECTION_MS } else { RESUMPTION_MS };
        let retry_for = if item.cause == Cause::Outage { Duration::ZERO } else { self.retry_for };
        let Placed { file_id, hold: name } = match &hold.placed {
            Some(placed) => placed.clone(),
            // Replay the request to learn the file's ID. Its idempotency key prevents a second hold.
            None => self.json_within(&hold.opening, retry_for).await?,
        };
        // Releasing without a name could end another call's hold.
        let Some(name) = name else { return Ok(()) };
        let body = json!({ "keep_ms": keep_ms, "hold": name }).to_string();
        let call = Call::post(format!("/api/v1/files/{file_id}/release"), body, Expected::NoContent);
        self.send(&call, retry_for).await?;
        Ok(())
    }
}
