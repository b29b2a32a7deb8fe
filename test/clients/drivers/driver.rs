//! Runs the operations defined in ../driver.ts using the Rust client. With the argument `serve`, it acts as a
//! prover.

use std::io::Write;
use std::path::PathBuf;
use std::process::{self, Command};
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{env, fs, io, thread};

use serde_json::value::RawValue;
use serde_json::{Value, json};
use troika::job::{self, Failure, Job};
use troika::{Client, Config, Error, Filter, Request};

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn milliseconds(value: &Value) -> Duration {
    Duration::from_millis(value.as_u64().unwrap())
}

fn texts(value: &Value) -> impl Iterator<Item = &str> {
    value.as_array().into_iter().flatten().map(text)
}

fn from_hex(value: &Value) -> Vec<u8> {
    let digits = text(value);
    (0..digits.len()).step_by(2).map(|index| u8::from_str_radix(&digits[index..index + 2], 16).unwrap()).collect()
}

fn filter_of(given: &Value) -> Filter {
    given.as_object().unwrap().iter().fold(Filter::default(), |filter, (condition, value)| match condition.as_str() {
        "status" => text(value).split(',').fold(filter, Filter::status),
        "circuit" => filter.circuit(text(value)),
        "worker_id" => filter.worker_id(text(value)),
        "tag" => filter.tag(text(value)),
        "name" => filter.name(text(value)),
        "file" => filter.file(text(value)),
        "created_before" => filter.created_before(text(value)),
        "created_after" => filter.created_after(text(value)),
        "limit" => filter.page_size(value.as_u64().unwrap() as u32),
        other => panic!("the client lacks the filter {other}"),
    })
}

fn request_of(given: &Value) -> Request {
    let input = given["input"].as_str().map(|input| RawValue::from_string(input.into()).unwrap());
    let request = input.map_or_else(Request::default, |input| Request::new(&input));
    given.as_object().unwrap().iter().fold(request, |request, (option, value)| {
        let named = value.as_object().into_iter().flatten();
        match option.as_str() {
            "input" => request,
            "files" => named.fold(request, |request, (name, path)| request.file(name, text(path))),
            "after" => named.fold(request, |request, (name, id)| request.after(name, text(id))),
            "requires" => named.fold(request, |request, (name, label)| request.requires(name, text(label))),
            "tags" => value.as_array().unwrap().iter().fold(request, |request, tag| request.tag(text(tag))),
            "expect" => request.expect(value),
            "sealed" => {
                let (recipient, envelope) = (text(&value["recipient"]), text(&value["envelope"]));
                match value["fingerprint"].as_str() {
                    Some(fingerprint) => request.sealed_with_fingerprint(recipient, envelope, fingerprint),
                    None => request.sealed(recipient, envelope),
                }
            }
            "name" => request.name(text(value)),
            "priority" => request.priority(value.as_i64().unwrap() as i8),
            "max_attempts" => request.max_attempts(value.as_u64().unwrap() as u8),
            "max_runtime_ms" => request.max_runtime(milliseconds(value)),
            "delay_ms" => request.delay(milliseconds(value)),
            "deadline" => request.deadline(text(value)),
            other => panic!("the client lacks the option {other}"),
        }
    })
}

fn failure(error: &Error) -> Value {
    let timed_out = matches!(error, Error::Io(cause) if cause.kind() == io::ErrorKind::TimedOut);
    let code = error.code().unwrap_or(if timed_out { "timeout" } else { "local" });
    let retryable = matches!(error, Error::Unavailable(problem) if problem.retryable);
    let invalid = error.problem().into_iter().flat_map(|problem| &problem.errors);
    let fields: Value = invalid.map(|field| json!({ "pointer": field.pointer, "detail": field.detail })).collect();
    let mut shown = json!({ "code": code, "message": error.to_string(), "retryable": retryable, "fields": fields });
    if let Error::TaskFailed(task) = error {
        shown["error_code"] = json!(task.error_code);
    }
    json!({ "error": shown })
}

fn answer(result: Result<impl serde::Serialize, Error>) -> Value {
    result.map_or_else(|error| failure(&error), |value| json!({ "value": value }))
}

async fn run(client: Client, op: Value) -> Result<Value, Error> {
    Ok(match text(&op["do"]) {
        "submit" => json!(client.submit(text(&op["circuit"]), request_of(&op["request"])).await?),
        "reuse" => {
            let (mut input, mut requests) = (json!({ "id": op["id"] }), Vec::new());
            for amount in op["amounts"].as_array().unwrap() {
                input["amount"] = amount.clone();
                requests.push(Request::new(&input));
            }
            json!(client.batch(text(&op["circuit"]), requests).await?.into_iter().collect::<Result<Vec<_>, _>>()?)
        }
        "batch" => {
            let requests: Vec<_> = op["requests"].as_array().unwrap().iter().map(request_of).collect();
            client.batch(text(&op["circuit"]), requests).await?.into_iter().map(answer).collect()
        }
        "wait" => {
            let waiting = tokio::time::timeout(milliseconds(&op["timeout_ms"]), client.wait(text(&op["id"])));
            let task = waiting.await.map_err(io::Error::from)??;
            task.save(text(&op["path"])).await?;
            json!(task.public_inputs)
        }
        "submit_new" => {
            let submission = client.submit_detailed(text(&op["circuit"]), request_of(&op["request"])).await?;
            json!({ "id": submission.id, "existed": submission.existed })
        }
        "submit_upload" => {
            let request = Request::default().remote_file("a", serde_json::from_value(op["file"].clone())?);
            json!(client.submit(text(&op["circuit"]), request).await?)
        }
        "submit_bytes" => {
            let files = op["files"].as_object().unwrap().iter();
            let request = op.get("request").map_or_else(Request::default, request_of);
            let request = files.fold(request, |request, (name, hex)| request.file_bytes(name, from_hex(hex)));
            json!(client.submit(text(&op["circuit"]), request).await?)
        }
        "wait_many" => {
            let (mut waits, mut seen) = (client.wait_many(texts(&op["ids"])), Vec::new());
            let mut adder = (texts(&op["later"]).count() > 0).then(|| waits.adder());
            while let Some(ended) = waits.next().await? {
                seen.push(json!({ "id": ended.id(), "status": ended.status() }));
                if let Some(adder) = adder.take() {
                    texts(&op["later"]).for_each(|id| adder.add(id));
                }
            }
            json!(seen)
        }
        "wait_each" => {
            let waits: Vec<_> = texts(&op["ids"]).map(|id| client.wait(id)).collect();
            let ends = futures_util::future::join_all(waits).await;
            ends.iter().map(|end| end.as_ref().map_or_else(Error::code, |task| Some(&task.status))).collect()
        }
        "calldata" => client.wait(text(&op["id"])).await?.calldata().await?,
        "list" => {
            let (mut tasks, mut ids) = (client.list(filter_of(&op["filter"])), Vec::new());
            while let Some(task) = tasks.next().await? {
                ids.push(task.id);
            }
            json!(ids)
        }
        "read" => {
            let content = client.wait(text(&op["id"])).await?.bytes().await?;
            json!(content.iter().map(|byte| format!("{byte:02x}")).collect::<String>())
        }
        "stall_after" => {
            json!(troika::STALL_MS.swap(op["ms"].as_u64().unwrap(), Ordering::Relaxed))
        }
        "delete" => json!(client.delete(text(&op["id"])).await?),
        "upload_bytes" => json!(client.upload_bytes(from_hex(&op["hex"])).await?),
        "cancel" => json!(client.cancel(text(&op["id"])).await?),
        "retry" => json!(client.retry(text(&op["id"])).await?),
        "upload" => json!(client.upload(text(&op["path"])).await?),
        "download" => json!(client.download(&serde_json::from_value(op["file"].clone())?, text(&op["path"])).await?),
        _ => client.call(text(&op["method"]), text(&op["path"]), &op["body"]).await?,
    })
}

/// Runs an operation, and drops it if its `cancel_on` file appears.
async fn respond(client: Client, op: Value) -> Value {
    let Some(trigger) = op["cancel_on"].as_str().map(PathBuf::from) else {
        return answer(run(client, op).await);
    };
    let cancellation = async {
        while !trigger.exists() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        result = run(client, op) => answer(result),
        () = cancellation => json!({ "error": { "code": "interrupted", "message": "canceled", "retryable": false } }),
    }
}

#[derive(serde::Deserialize)]
struct Input {
    r#do: String,
    n: u64,
    #[serde(default)]
    until: PathBuf,
}

fn prove(job: Job<Input>) -> Result<(), Failure> {
    println!("{}", json!({ "error": "only a print" }));
    Command::new("sh").args(["-c", r#"cat; printf '{"exit":1}\nhalf a line'"#]).status()?;
    match job.input.r#do.as_str() {
        "panic" => panic!("it went wrong"),
        "error" => Err(io::Error::other("it went wrong"))?,
        "no-proof" => Err(Failure::no_proof("it went wrong"))?,
        "machine" => Err(Failure::machine("it went wrong"))?,
        "transient" => Err(Failure::transient("it went wrong"))?,
        "copy" => return Ok(fs::copy(job.file("trace")?, job.output()).map(drop)?),
        "hold" => {
            job.progress(0.25);
            while !job.input.until.exists() {
                thread::sleep(Duration::from_millis(20));
            }
        }
        _ => {}
    }
    let (key, files) = (fs::read_to_string(job.artifact("key")?)?, fs::read_dir(job.files())?.count());
    Ok(fs::write(job.output(), format!("{} {} {} {key} {files}", process::id(), job.task_id(), job.input.n))?)
}

struct Stderr;

impl log::Log for Stderr {
    fn enabled(&self, _: &log::Metadata) -> bool {
        true
    }

    fn log(&self, record: &log::Record) {
        eprintln!("{}", record.args());
    }

    fn flush(&self) {}
}

fn main() -> io::Result<()> {
    let argument = env::args().nth(1).unwrap();
    if argument == "serve" {
        print!("loading");
        io::stdout().flush()?;
        return job::serve(prove);
    }
    log::set_logger(&Stderr).unwrap();
    log::set_max_level(log::LevelFilter::Warn);
    let runtime = tokio::runtime::Runtime::new()?;
    let client =
        Client::new(Config { retry_for: Duration::from_millis(argument.parse().unwrap()), ..Config::from_env() });
    for line in io::stdin().lines() {
        let op = serde_json::from_str(&line?)?;
        // Spawning the future checks at compile time that it is `Send`.
        let result = match &client {
            Ok(client) => runtime.block_on(runtime.spawn(respond(client.clone(), op)))?,
            Err(error) => failure(error),
        };
        println!("{result}");
    }
    Ok(())
}
