//! Lists tasks by their status, circuit, tag, name or age.

use std::collections::{BTreeMap, VecDeque};

use serde::Deserialize;

use super::address::Call;
use super::answer::Expected;
use super::channel::{segment, Channel};
use super::{Client, Error, Problem, Task};

/// Selects the tasks that meet all its conditions. The default selects all tasks that the token may see.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Filter {
    parameters: BTreeMap<&'static str, String>,
}

impl Filter {
    /// Adds a status, such as `failed`. A task needs one of those that were added.
    pub fn status(self, status: &str) -> Self {
        let all = self.parameters.get("status").map_or(status.into(), |earlier| format!("{earlier},{status}"));
        self.set("status", all)
    }

    /// Only tasks of this circuit.
    pub fn circuit(self, circuit: &str) -> Self {
        self.set("circuit", circuit)
    }

    /// Only tasks for which this worker has or had a lease.
    pub fn worker_id(self, worker_id: &str) -> Self {
        self.set("worker_id", worker_id)
    }

    /// Only tasks with this tag.
    pub fn tag(self, tag: &str) -> Self {
        self.set("tag", tag)
    }

    /// Only tasks with exactly this name. A sealed task has no name, and a duplicate keeps the first one.
    ///
    /// The list fails with `version-unknown` if the cluster is too old for this filter.
    pub fn name(self, name: &str) -> Self {
        self.set("name", name)
    }

    /// Only tasks that were submitted before this time, like `2030-01-31T12:00:00Z` (RFC 3339).
    pub fn created_before(self, time: &str) -> Self {
        self.set("created_before", time)
    }

    /// Only tasks that were submitted after this time.
    pub fn created_after(self, time: &str) -> Self {
        self.set("created_after", time)
    }

    /// The most tasks on one page. It does not limit the whole list.
    pub fn page_size(self, tasks: u32) -> Self {
        self.set("limit", tasks.to_string())
    }

    /// Continues a list at the [`Page::next_cursor`] of an earlier page.
    pub fn cursor(self, cursor: &str) -> Self {
        self.set("cursor", cursor)
    }

    fn set(mut self, parameter: &'static str, value: impl Into<String>) -> Self {
        self.parameters.insert(parameter, value.into());
        self
    }
}

/// One page of a list.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct Page {
    /// Its tasks, newest first. There can be none although more pages follow.
    #[serde(rename = "items")]
    pub tasks: Vec<Task>,
    /// Where the next page begins. The last page has no cursor.
    pub next_cursor: Option<String>,
}

/// The tasks of [`Client::list`].
#[derive(Debug)]
#[must_use = "a list sends no request until `next` is called"]
pub struct Tasks {
    client: Client,
    unread: VecDeque<Task>,
    next_page: Option<Filter>,
}

impl Tasks {
    pub(super) fn new(client: Client, filter: Filter) -> Self {
        Self { client, unread: VecDeque::new(), next_page: Some(filter) }
    }

    /// Returns the next task, or `None` after the last page. After an error, another call continues the list.
    pub async fn next(&mut self) -> Result<Option<Task>, Error> {
        while self.unread.is_empty() {
            let Some(filter) = &self.next_page else { break };
            let page = self.client.page(filter).await?;
            self.next_page = page.next_cursor.map(|cursor| filter.clone().cursor(&cursor));
            self.unread = page.tasks.into();
        }
        Ok(self.unread.pop_front())
    }
}

impl Channel {
    pub(super) async fn page(&self, Filter { parameters }: &Filter) -> Result<Page, Error> {
        let query: Vec<String> = parameters.iter().map(|(name, value)| format!("{name}={}", segment(value))).collect();
        let page: Page = self.json(&Call::get(format!("/api/v1/tasks?{}", query.join("&")), Expected::Page)).await?;
        // An older router ignores the name, and the caller might go on to delete the tasks of others.
        if parameters.get("name").is_some_and(|name| page.tasks.iter().any(|task| task.name.as_ref() != Some(name))) {
            let message = "filtering tasks by name requires Troika 0.6.0 or later on the cluster".into();
            return Err(Problem::new("version-unknown", message, 0, false).into());
        }
        Ok(page)
    }
}
