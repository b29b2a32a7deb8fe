//! Releases the holds on uploaded files that no task will use, so that private data doesn't linger.
//!
//! Each upload places a hold on its file, and each accepted submission consumes one. The cluster only counts them, so
//! releasing one too many could delete a file that another call is about to submit.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use super::address::Call;
use super::answer::Expected;
use super::channel::Channel;
use super::Error;

const CORRECTION_MS: u64 = 600_000;
const RESUMPTION_MS: u64 = 86_400_000;

/// One upload's hold.
pub(super) struct Hold {
    /// The request that places the hold.
    pub opening: Arc<Call>,
    /// `None` until `opening` has succeeded.
    pub file_id: Option<String>,
}

/// The holds of one task.
#[derive(Default)]
pub(super) struct Item {
    pub holds: Vec<Hold>,
    /// Whether a submission with an unknown outcome may have consumed the holds.
    pub is_in_doubt: bool,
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

#[derive(Deserialize)]
struct Stored {
    file_id: String,
    #[serde(default)]
    holds: usize,
    #[serde(default)]
    task_count: usize,
}

impl Channel {
    /// Stops if the cluster doesn't respond, in which case the remaining holds eventually expire.
    async fn release_all(&self, items: &[Item]) {
        let mut own = HashMap::new();
        for file_id in items.iter().flat_map(|item| &item.holds).filter_map(|hold| hold.file_id.clone()) {
            *own.entry(file_id).or_default() += 1;
        }
        for item in items {
            for hold in &item.holds {
                if let Err(Error::Unavailable(_)) = self.release_one(item, hold, &mut own).await {
                    return;
                }
            }
        }
    }

    /// Releases a hold, unless it may have been consumed. `own` counts our remaining holds by file ID. The cluster
    /// keeps the contents for a while in case the caller retries.
    async fn release_one(&self, item: &Item, hold: &Hold, own: &mut HashMap<String, usize>) -> Result<(), Error> {
        let keep_ms = if item.cause == Cause::Rejected { CORRECTION_MS } else { RESUMPTION_MS };
        let retry_for = if item.cause == Cause::Outage { Duration::ZERO } else { self.retry_for };
        let id = match &hold.file_id {
            Some(id) => id.clone(),
            // Replay the request to learn the file's ID. Its idempotency key prevents a second hold.
            None => self.json_within::<Stored>(&hold.opening, retry_for).await?.file_id,
        };
        let own = own.entry(id.clone()).or_default();
        if item.is_in_doubt && !self.is_unshared(&id, *own, retry_for).await? {
            return Ok(());
        }
        *own = own.saturating_sub(1);
        let body = json!({ "keep_ms": keep_ms }).to_string();
        self.send(&Call::post(format!("/api/v1/files/{id}/release"), body, Expected::NoContent), retry_for).await?;
        Ok(())
    }

    /// Whether no task uses the file, and it has no more holds than our `own`, so none can belong to another call.
    async fn is_unshared(&self, id: &str, own: usize, retry_for: Duration) -> Result<bool, Error> {
        #[derive(Deserialize)]
        struct Page {
            items: Vec<Stored>,
        }
        // Files are listed in order of ID, so start just before this one.
        let call = Call::get(format!("/api/v1/files?limit=1&cursor={id:.24}000000000000"), Expected::Anything);
        let page: Page = self.json_within(&call, retry_for).await?;
        Ok(page.items.iter().any(|file| file.file_id == id && file.task_count == 0 && file.holds <= own))
    }
}
