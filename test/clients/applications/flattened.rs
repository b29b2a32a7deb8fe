//! Reads more of a task's fields by flattening `Task` into its own struct.

use serde_json::{json, Map, Value};
use troika::{Client, Error, Request, Task};

#[derive(serde::Deserialize)]
struct FullTask {
    #[serde(flatten)]
    task: Task,
    priority: i8,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let client = Client::from_env()?;
    let request = Request::new(&json!({ "flattened": 1 })).priority(7).deadline("2099-01-02T03:04:05.678Z");
    let id = client.submit("idle", request).await?;
    let full: FullTask = client.call("GET", &format!("/api/v1/tasks/{id}"), &()).await?;
    println!("{} {} {} {}", full.task.status, full.priority, full.rest["deadline"], full.rest["waiting"]["for"]);
    Ok(())
}
