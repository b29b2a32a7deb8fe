//! Submits tasks individually or in batches, after uploading their files.

use std::collections::hash_map::{Entry, HashMap};
use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

use super::address::Call;
use super::answer::Expected;
use super::channel::{segment, Backoff, Channel};
use super::source::Source;
use super::{Error, File, Problem, Request, SLOW_ROUTE_TIME};

const BATCH_ITEMS_MAX: usize = 500;
const BATCH_BYTES_MAX: usize = 5_000_000;

/// A task that the cluster has accepted.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Submission {
    /// The task's ID.
    pub id: String,
    /// Whether an identical task already existed. If so, `id` refers to that task.
    pub existed: bool,
}

/// An encoded request whose files have been uploaded.
#[derive(Default)]
struct Prepared {
    body: Vec<u8>,
    held: Vec<String>,
}

#[derive(Deserialize)]
struct Answer {
    #[serde(default)]
    task_id: String,
    #[serde(default)]
    status: String,
    problem: Option<Problem>,
}

type Outcome = Result<Submission, Problem>;

impl Answer {
    fn outcome(self) -> Outcome {
        self.problem.map_or(Ok(Submission { id: self.task_id, existed: self.status == "cached" }), Err)
    }
}

impl Channel {
    pub(super) async fn submit(&self, circuit: &str, request: Request) -> Result<Submission, Error> {
        let Prepared { body, held } = self.prepare(vec![request]).await?.remove(0);
        let call = Call::post(format!("/api/v1/tasks/{}/strict", segment(circuit)), body, Expected::Task);
        let answer = self.json::<Answer>(&call).await;
        if let Err(error) = &answer {
            self.release(&held, error).await;
        }
        Ok(answer?.outcome()?)
    }

    pub(super) async fn batch(&self, requests: Vec<Request>) -> Result<Vec<Result<Submission, Error>>, Error> {
        let items = self.prepare(requests).await?;
        let mut results = Vec::new();
        let mut is_reachable = true;
        for (outcome, item) in self.submit_items(&items).await?.into_iter().zip(&items) {
            let result = outcome.map_err(Error::from);
            if let Err(error) = &result {
                is_reachable = is_reachable && self.release(&item.held, error).await;
            }
            results.push(result);
        }
        Ok(results)
    }

    async fn submit_items(&self, items: &[Prepared]) -> Result<Vec<Outcome>, Error> {
        #[derive(Deserialize)]
        struct Answers {
            items: Vec<Answer>,
        }
        let mut outcomes = vec![Ok(Submission::default()); items.len()];
        let mut left: Vec<usize> = (0..items.len()).collect();
        let mut backoff = Backoff::new(self.retry_for);
        while !left.is_empty() {
            let (count, body) = first_chunk(&left, items);
            let call = Call::post("/api/v1/tasks/batch/strict".into(), body, Expected::Outcomes(count));
            let call = Call { wait: SLOW_ROUTE_TIME, ..call };
            let answers: Vec<Outcome> = match self.json::<Answers>(&call).await {
                Ok(answers) => answers.items.into_iter().map(Answer::outcome).collect(),
                Err(Error::Unavailable(problem)) if problem.retryable => return Ok(give_up(outcomes, &left, &problem)),
                Err(Error::Refused(problem) | Error::Unavailable(problem)) => vec![Err(problem); count],
                Err(error) => return Err(error),
            };
            let (mut again, mut cause) = (Vec::new(), None);
            for (index, outcome) in left.drain(..count).zip(answers) {
                if let Err(problem @ Problem { retryable: true, .. }) = &outcome {
                    again.push(index);
                    cause = Some(problem.clone());
                }
                outcomes[index] = outcome;
            }
            if again.len() < count {
                backoff = Backoff::new(self.retry_for);
            }
            left.splice(..0, again);
            if let Some(problem) = cause {
                if !backoff.pause(&problem, Duration::ZERO).await {
                    return Ok(give_up(outcomes, &left, &problem));
                }
            }
        }
        Ok(outcomes)
    }

    async fn prepare(&self, requests: Vec<Request>) -> Result<Vec<Prepared>, Error> {
        let (mut items, mut described) = (Vec::new(), HashMap::new());
        for request in requests {
            let mut item = Prepared::default();
            let outcome = self.prepare_one(request, &mut item, &mut described).await;
            items.push(item);
            if let Err(error) = outcome {
                let held: Vec<String> = items.into_iter().flat_map(|item| item.held).collect();
                self.release(&held, &error).await;
                return Err(error);
            }
        }
        Ok(items)
    }

    /// Uploads a request's files and encodes its body. Every task needs its own hold on each file, which keeps the file
    /// stored until the task is submitted.
    async fn prepare_one(
        &self,
        mut request: Request,
        item: &mut Prepared,
        described: &mut HashMap<PathBuf, File>,
    ) -> Result<(), Error> {
        if let Some(reason) = &request.error {
            return Err(Error::Json(serde::ser::Error::custom(reason)));
        }
        let mut ids = HashMap::new();
        for (name, source) in std::mem::take(&mut request.sources) {
            let content = match &source {
                Source::Memory(_) => &source.describe().await?,
                Source::Path(path) => match described.entry(path.clone()) {
                    Entry::Occupied(entry) => &*entry.into_mut(),
                    Entry::Vacant(entry) => entry.insert(source.describe().await?),
                },
            };
            if let Entry::Vacant(entry) = ids.entry(content.sha256.clone()) {
                item.held.push(entry.insert(self.upload(&source, content).await?).clone());
            }
            // Don't send a sealed file's extension, which belongs in the encrypted envelope.
            let extension = source.extension().filter(|_| !request.fields.contains_key("sealed"));
            request.files.insert(name, File { id: ids.get(&content.sha256).cloned(), extension, ..content.clone() });
        }
        item.body = request.encode()?;
        Ok(())
    }
}

/// Builds a request body from as many items as fit, and always at least one. Returns their count and the body.
fn first_chunk(indexes: &[usize], items: &[Prepared]) -> (usize, Vec<u8>) {
    let (mut bodies, mut size) = (Vec::new(), 0);
    for &index in indexes.iter().take(BATCH_ITEMS_MAX) {
        size += items[index].body.len();
        if size > BATCH_BYTES_MAX && !bodies.is_empty() {
            break;
        }
        bodies.push(items[index].body.as_slice());
    }
    (bodies.len(), [br#"{"items":["#, &*bodies.join(&b','), b"]}"].concat())
}

/// Fails all remaining items. In an outage, each further request would otherwise wait out the entire retry period.
fn give_up(mut outcomes: Vec<Outcome>, left: &[usize], problem: &Problem) -> Vec<Outcome> {
    for &index in left {
        outcomes[index] = Err(problem.clone());
    }
    outcomes
}
