//! Waits for many tasks with a few long polls. Each request names its tasks, so a lost answer makes it miss none.

use std::collections::hash_map::{Entry, HashMap};
use std::collections::VecDeque;
use std::panic;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use tokio::sync::mpsc::{unbounded_channel, UnboundedReceiver, UnboundedSender, WeakUnboundedSender};
use tokio::task::JoinSet;
use tokio::time::{sleep_until, Instant};

use super::address::Call;
use super::answer::Expected;
use super::{Client, Completed, Error, Task, LONG_POLL_TIME};

const IDS_PER_POLL_MAX: usize = 5_000;
const LONG_POLLS_MAX: usize = 3;
/// One more connection takes turns with the tasks that the long polls do not cover.
const SHORT_POLL_TIME: Duration = Duration::from_secs(1);
/// The pause before a poll lets more ids arrive. It grows with their number, which limits the traffic to 800 kB/s.
const GATHER_TIME: Duration = Duration::from_millis(20);
const GATHER_TIME_PER_ID: Duration = Duration::from_micros(50);
/// An older cluster is asked about one task at a time. After this time, it may have been upgraded.
const FALLBACK_TIME: Duration = Duration::from_secs(60);

/// How a task of [`Client::wait_many`] has ended.
#[derive(Clone, Debug)]
pub enum Ended {
    /// The task has its result.
    Completed(Completed),
    /// The task has failed, was cancelled or has expired.
    Failed(Task),
    /// No task has this id, for example because it was deleted.
    NotFound(String),
}

impl Ended {
    /// The id of the task, in lower case.
    pub fn id(&self) -> &str {
        match self {
            Self::Completed(task) => &task.id,
            Self::Failed(task) => &task.id,
            Self::NotFound(id) => id,
        }
    }

    /// `completed`, `failed`, `cancelled`, `expired` or `not-found`.
    pub fn status(&self) -> &str {
        match self {
            Self::Completed(task) => &task.status,
            Self::Failed(task) => &task.status,
            Self::NotFound(_) => "not-found",
        }
    }

    /// Returns `None` for a task that is still open.
    pub(super) fn of(task: Task, client: &Client) -> Option<Self> {
        match &*task.status {
            "completed" => Some(Self::Completed(Completed { task, client: client.clone() })),
            "failed" | "cancelled" | "expired" => Some(Self::Failed(task)),
            _ => None,
        }
    }
}

/// Adds ids to a wait from other tasks or threads. The wait does not end while an adder exists.
#[derive(Clone, Debug)]
pub struct Adder {
    ids: UnboundedSender<String>,
}

impl Adder {
    /// Like [`Waits::add`]. It never blocks, and has no effect once the wait is dropped.
    pub fn add(&self, task_id: impl Into<String>) {
        let _ = self.ids.send(task_id.into());
    }
}

/// The wait of [`Client::wait_many`]. Dropping it closes its connections, and ends no task.
#[derive(Debug)]
#[must_use = "a wait sends no request until `next` is called"]
pub struct Waits {
    client: Client,
    /// The ids that `next` has yet to return.
    awaited: HashMap<String, Awaited>,
    /// The open tasks that are in no long poll, in the order of their turns.
    uncovered: VecDeque<String>,
    ended: VecDeque<Ended>,
    /// The ids from adders, while there are any.
    added: Option<(WeakUnboundedSender<String>, UnboundedReceiver<String>)>,
    polls: JoinSet<(Poll, Result<Polled, Error>)>,
    polls_started: u64,
    long_polls: usize,
    next_poll_at: Option<Instant>,
    fallback_until: Instant,
}

#[derive(Debug)]
struct Awaited {
    /// An earlier poll can report an end from before the task was retried and added again, so it does not count.
    first_poll: u64,
    has_ended: bool,
}

#[derive(Debug)]
struct Poll {
    number: u64,
    ids: Vec<String>,
    wait: Duration,
    is_fallback: bool,
}

#[derive(Debug)]
enum Polled {
    Ended(Vec<Ended>),
    OlderCluster,
}

impl Waits {
    pub(super) fn new(client: Client) -> Self {
        Self {
            client,
            awaited: HashMap::new(),
            uncovered: VecDeque::new(),
            ended: VecDeque::new(),
            added: None,
            polls: JoinSet::new(),
            polls_started: 0,
            long_polls: 0,
            next_poll_at: None,
            fallback_until: Instant::now(),
        }
    }

    /// Waits for this task too. An id that is awaited already is ignored, and one that was returned can be added again.
    pub fn add(&mut self, task_id: impl Into<String>) {
        let Entry::Vacant(entry) = self.awaited.entry(task_id.into().to_ascii_lowercase()) else { return };
        let id = entry.key().clone();
        // The cluster would refuse the whole poll for one malformed id.
        let is_malformed = !is_task_id(&id);
        entry.insert(Awaited { first_poll: self.polls_started, has_ended: is_malformed });
        if is_malformed {
            self.ended.push_back(Ended::NotFound(id));
        } else {
            self.uncovered.push_back(id);
        }
    }

    /// Returns a handle that adds ids while [`Waits::next`] runs.
    pub fn adder(&mut self) -> Adder {
        if let Some(ids) = self.added.as_ref().and_then(|(sender, _)| sender.upgrade()) {
            return Adder { ids };
        }
        self.take_added();
        let (ids, receiver) = unbounded_channel();
        self.added = Some((ids.downgrade(), receiver));
        Adder { ids }
    }

    /// Returns the next task that has ended, or `None` when no task is awaited and no [`Adder`] is left.
    ///
    /// It waits through outages, and is cancel safe. Polls start only during this call, so results do not pile up.
    ///
    /// # Errors
    ///
    /// An error that a retry would not mend, such as a wrong token. All ids stay awaited, for a later call.
    pub async fn next(&mut self) -> Result<Option<Ended>, Error> {
        loop {
            self.take_added();
            if let Some(ended) = self.ended.pop_front() {
                self.awaited.remove(ended.id());
                return Ok(Some(ended));
            }
            if self.awaited.is_empty() && self.added.is_none() {
                return Ok(None);
            }
            let next_poll_at = self.schedule_poll();
            tokio::select! {
                id = async { self.added.as_mut()?.1.recv().await }, if self.added.is_some() => match id {
                    Some(id) => self.add(id),
                    None => self.added = None,
                },
                Some(joined) = self.polls.join_next() => match joined {
                    Ok((poll, outcome)) => self.finish_poll(poll, outcome)?,
                    Err(error) if error.is_panic() => panic::resume_unwind(error.into_panic()),
                    Err(_) => self.restart_polls(),
                },
                () = sleep_until(next_poll_at.unwrap_or_else(Instant::now)), if next_poll_at.is_some() => {
                    self.start_poll();
                }
            }
        }
    }

    fn take_added(&mut self) {
        while let Some(id) = self.added.as_mut().and_then(|(_, receiver)| receiver.try_recv().ok()) {
            self.add(id);
        }
    }

    /// Returns when the next poll starts, if there are ids and a connection for one.
    fn schedule_poll(&mut self) -> Option<Instant> {
        let has_short_poll = self.polls.len() > self.long_polls;
        let is_due = !self.uncovered.is_empty() && (self.long_polls < LONG_POLLS_MAX || !has_short_poll);
        let pause = GATHER_TIME + GATHER_TIME_PER_ID * self.uncovered.len().min(IDS_PER_POLL_MAX) as u32;
        self.next_poll_at = is_due.then(|| self.next_poll_at.unwrap_or(Instant::now() + pause));
        self.next_poll_at
    }

    fn start_poll(&mut self) {
        let is_fallback = Instant::now() < self.fallback_until;
        let count = if is_fallback { 1 } else { self.uncovered.len().min(IDS_PER_POLL_MAX) };
        let ids: Vec<String> = self.uncovered.drain(..count).collect();
        let wait = if self.long_polls < LONG_POLLS_MAX {
            self.long_polls += 1;
            LONG_POLL_TIME
        } else {
            // The ids stay uncovered, so that the next long poll takes them over and the short polls can stop.
            self.uncovered.extend(ids.iter().cloned());
            SHORT_POLL_TIME
        };
        let (client, poll) = (self.client.clone(), Poll { number: self.polls_started, ids, wait, is_fallback });
        self.polls_started += 1;
        self.next_poll_at = None;
        self.polls.spawn(async move {
            let outcome = poll.send(&client).await;
            (poll, outcome)
        });
    }

    /// A runtime that shuts down aborts its polls, which then do not return their ids. The wait may outlive it.
    fn restart_polls(&mut self) {
        self.polls = JoinSet::new();
        self.long_polls = 0;
        self.uncovered = self.awaited.iter().filter(|(_, task)| !task.has_ended).map(|(id, _)| id.clone()).collect();
    }

    fn finish_poll(&mut self, poll: Poll, outcome: Result<Polled, Error>) -> Result<(), Error> {
        let concerns = |task: &Awaited| !task.has_ended && task.first_poll <= poll.number;
        if poll.wait == LONG_POLL_TIME {
            self.long_polls -= 1;
            self.uncovered.extend(poll.ids.into_iter().filter(|id| self.awaited.get(id).is_some_and(concerns)));
        }
        match outcome? {
            Polled::OlderCluster => self.fallback_until = Instant::now() + FALLBACK_TIME,
            Polled::Ended(tasks) => {
                for ended in tasks {
                    if let Some(task) = self.awaited.get_mut(ended.id()).filter(|task| concerns(task)) {
                        task.has_ended = true;
                        self.ended.push_back(ended);
                    }
                }
                self.uncovered.retain(|id| self.awaited.get(id).is_some_and(|task| !task.has_ended));
            }
        }
        Ok(())
    }
}

impl Poll {
    async fn send(&self, client: &Client) -> Result<Polled, Error> {
        #[derive(Deserialize)]
        struct EndedTasks {
            ended: Vec<Task>,
            not_found: Vec<String>,
        }
        let EndedTasks { ended, not_found } = if self.is_fallback {
            match client.poll(&self.ids[0], self.wait).await {
                Err(error) if error.code() == Some("task-not-found") => {
                    EndedTasks { ended: Vec::new(), not_found: self.ids.clone() }
                }
                task => EndedTasks { ended: vec![task?], not_found: Vec::new() },
            }
        } else {
            let body = json!({ "task_ids": self.ids, "wait": self.wait.as_secs() }).to_string();
            let call = Call::post("/api/v1/tasks/batch/wait".into(), body, Expected::EndedTasks);
            let call = Call { wait: self.wait, fallback_code: Some("version-unknown"), ..call };
            match client.channel.json_within(&call, Duration::MAX).await {
                Err(error) if matches!(error.code(), Some("not-found" | "version-unknown")) => {
                    return Ok(Polled::OlderCluster);
                }
                answer => answer?,
            }
        };
        let ended = ended.into_iter().filter_map(|task| Ended::of(task, client));
        Ok(Polled::Ended(ended.chain(not_found.into_iter().map(Ended::NotFound)).collect()))
    }
}

/// Whether this is a UUID of RFC 9562 in lower case, with a version and a variant that the cluster accepts.
fn is_task_id(id: &str) -> bool {
    let fits = |(index, byte)| match index {
        8 | 13 | 18 | 23 => byte == b'-',
        14 => matches!(byte, b'1'..=b'8'),
        19 => matches!(byte, b'8' | b'9' | b'a' | b'b'),
        _ => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
    };
    id.len() == 36 && id.bytes().enumerate().all(fits)
}
