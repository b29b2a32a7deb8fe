//! A shop that orders proofs. It hides the client behind a trait, and retries waits that time out.

use std::future::Future;
use std::io::ErrorKind;
use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;
use troika::{Client, Ended, Error, Request};

trait Queue {
    fn submit(&self, circuit: &str, request: Request) -> impl Future<Output = Result<String, Error>> + Send;
    fn proof(&self, id: &str) -> impl Future<Output = Result<Vec<u8>, Error>> + Send;
    fn cancel(&self, id: &str) -> impl Future<Output = Result<(), Error>> + Send;
}

/// Labels every task that the shop submits.
struct Tagged(Client);

impl Queue for Tagged {
    async fn submit(&self, circuit: &str, request: Request) -> Result<String, Error> {
        self.0.submit(circuit, request.tag("rust-shop")).await
    }
    async fn proof(&self, id: &str) -> Result<Vec<u8>, Error> {
        self.0.wait(id).await?.bytes().await
    }
    async fn cancel(&self, id: &str) -> Result<(), Error> {
        self.0.cancel(id).await
    }
}

/// The fake of the shop's unit tests.
struct Failing;

impl Queue for Failing {
    async fn submit(&self, _: &str, _: Request) -> Result<String, Error> {
        Ok("fake".into())
    }
    async fn proof(&self, id: &str) -> Result<Vec<u8>, Error> {
        Err(Error::TaskFailed(serde_json::from_value(json!({ "task_id": id, "circuit": "echo", "status": "failed" }))?))
    }
    async fn cancel(&self, _: &str) -> Result<(), Error> {
        Ok(())
    }
}

/// Returns the proof. It cancels the task after two waits have timed out.
async fn order(queue: impl Queue, circuit: &str, block: u32, patience: Duration) -> Result<Vec<u8>, Error> {
    let id = queue.submit(circuit, Request::new(&json!({ "rust": block }))).await?;
    for _ in 0..2 {
        if let Ok(result) = timeout(patience, queue.proof(&id)).await {
            return result;
        }
    }
    queue.cancel(&id).await?;
    queue.proof(&id).await
}

fn describe(outcome: Result<Vec<u8>, Error>) -> String {
    match outcome {
        Ok(proof) => format!("proved {}", String::from_utf8_lossy(&proof)),
        Err(Error::TaskFailed(task)) => format!("task {}", task.status),
        Err(Error::Refused(problem)) => format!("refused {}, retryable {}", problem.code, problem.retryable),
        Err(error) => format!("gave up: {error}"),
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let client = Client::from_env()?;
    let (long, short) = (Duration::from_secs(60), Duration::from_millis(200));
    for (circuit, block, patience) in [("echo", 1, long), ("idle", 2, short), ("missing", 3, long)] {
        println!("{}", describe(tokio::spawn(order(Tagged(client.clone()), circuit, block, patience)).await?));
    }
    println!("{}", describe(order(Failing, "echo", 4, long).await));

    let requests = [Request::new(&json!({ "rust": 5 })), Request::default().max_attempts(101)];
    let mut results = client.batch("idle", requests).await?.into_iter();
    let id = results.next().ok_or("no result")??;
    let boxed: Box<dyn std::error::Error> = results.next().ok_or("no result")?.unwrap_err().into();
    println!("batch: {:?}", boxed.downcast_ref::<Error>().and_then(Error::code));

    let mut waits = client.wait_many([id.clone()]);
    println!("timeout of many: {}", timeout(short, waits.next()).await.is_err());
    client.cancel(&id).await?;
    if let Some(Ended::Failed(task)) = waits.next().await? {
        println!("ended: {}", task.status);
    }

    let missing = client.upload("missing.bin").await;
    println!("missing file: {}", matches!(missing, Err(Error::Io(error)) if error.kind() == ErrorKind::NotFound));
    Ok(())
}
