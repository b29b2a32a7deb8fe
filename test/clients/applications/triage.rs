//! Tells a bad input from other failures, and reports a task's details however it was read.

use std::time::Duration;

use serde_json::json;
use troika::{status, Client, Ended, Error, Filter, Request, Task};

fn describe(source: &str, task: &Task) {
    let is_failed = matches!(task.status.as_str(), status::FAILED);
    println!("{source}: {is_failed} {:?} {:?} {}", task.error_code, task.attempt, task.raw["priority"]);
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let client = Client::from_env()?;
    let request = Request::new(&json!({ "n": 15, "do": "no-proof" })).priority(7).tag("rust-triage");
    let id = client.submit("rust", request).await?;
    if let Err(Error::TaskFailed(task)) = client.wait(&id).await {
        describe("wait", &task);
    }
    describe("get", &client.get(&id).await?);
    describe("page", &client.page(&Filter::default().tag("rust-triage")).await?.tasks[0]);
    if let Some(Ended::Failed(task)) = client.wait_many([&id]).next().await? {
        describe("many", &task);
    }
    describe("call", &Task::from_json(client.call("GET", &format!("/api/v1/tasks/{id}"), &()).await?)?);

    let proved = client.wait(&client.submit("echo", Request::new(&json!({ "rust-triage": 1 }))).await?).await?;
    let is_timed = proved.started_at.is_some() && proved.started_at <= proved.completed_at;
    println!("proved: {:?} {} {is_timed} {}", proved.error_code, proved.worker_id.is_some(), proved.waiting.is_none());

    let request = Request::new(&json!({ "rust-triage": 2 })).delay(Duration::from_secs(3600));
    let later = client.get(&client.submit("idle", request.deadline("2099-01-02T03:04:05.678Z")).await?).await?;
    let waiting = later.waiting.map(|waiting| (waiting.code, waiting.reason.is_empty()));
    let is_scheduled = later.status == status::SCHEDULED && later.not_before > Some(later.created_at);
    println!("later: {is_scheduled} {waiting:?} {:?}", later.deadline);
    Ok(())
}
