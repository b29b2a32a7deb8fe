//! Sends a request, and repeats it at each address in turn until there is a definite answer.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use reqwest::header::{HeaderMap, CONTENT_TYPE, RANGE, RETRY_AFTER};
use reqwest::Method;
use ring::rand::{SecureRandom, SystemRandom};
use serde::de::DeserializeOwned;
use serde::Deserialize;
use tokio::time::{sleep, Instant};

use super::config::{Config, Token};
use super::{Error, Problem};

/// The router answers within five seconds, plus the time of a long poll.
const ANSWER_TIME: Duration = Duration::from_secs(10);
const SLOWEST_BYTES_PER_SECOND: u64 = 10_000;
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
const PROBE_TIME: Duration = Duration::from_secs(3);
const RETRY_AFTER_SECONDS_MAX: u64 = 3_600;

#[derive(Default)]
pub(super) struct Call {
    pub method: Method,
    pub path: String,
    pub body: Bytes,
    /// How much longer than others the route may take.
    pub wait: Duration,
    /// Asks for these bytes of a file, unless it is empty.
    pub range: Range<u64>,
}

impl Call {
    pub fn post(path: String, body: impl Into<Bytes>) -> Self {
        Self { method: Method::POST, path, body: body.into(), ..Self::default() }
    }
}

/// The failure at one address, with the pause that it has asked for.
type Failure = (Problem, Duration);

pub(super) struct Channel {
    urls: Vec<String>,
    token: Token,
    preferred: AtomicUsize,
    http: reqwest::Client,
    pub retry_for: Duration,
}

impl Channel {
    pub fn new(config: &Config) -> Result<Self, Error> {
        Ok(Self {
            urls: config.checked_urls()?,
            token: Token::new(config)?,
            preferred: AtomicUsize::new(0),
            http: config.http_client()?,
            retry_for: config.retry_for,
        })
    }

    pub async fn json<Answer: DeserializeOwned>(&self, call: &Call) -> Result<Answer, Error> {
        self.json_within(call, self.retry_for).await
    }

    /// An empty answer reads as `null`.
    pub async fn json_within<Answer: DeserializeOwned>(
        &self,
        call: &Call,
        retry_for: Duration,
    ) -> Result<Answer, Error> {
        #[derive(Default, Deserialize)]
        struct Common {
            warnings: Vec<String>,
        }
        let body = self.send(call, retry_for).await?;
        for warning in serde_json::from_slice::<Common>(&body).unwrap_or_default().warnings {
            log::warn!("{warning}");
        }
        Ok(serde_json::from_slice(if body.is_empty() { b"null" } else { &body })?)
    }

    pub async fn send(&self, call: &Call, retry_for: Duration) -> Result<Vec<u8>, Problem> {
        let key = hex(&random::<16>());
        let mut backoff = Backoff::new(retry_for);
        loop {
            let mut failures = Vec::new();
            let first = self.preferred.load(Ordering::Relaxed);
            for index in (first..self.urls.len()).chain(0..first) {
                let url = &self.urls[index];
                let outcome = tokio::select! {
                    outcome = self.attempt(url, call, &key) => outcome,
                    () = self.silence(url) => Err(unreachable(url, "it is silent")),
                };
                match outcome {
                    Err(failure) if !failure.0.is_refusal() => {
                        // All addresses have the same rate limit.
                        let is_limited = failure.0.code == "rate-limited";
                        failures.push(failure);
                        if is_limited {
                            break;
                        }
                    }
                    definite => {
                        self.preferred.store(index, Ordering::Relaxed);
                        return definite.map_err(|(problem, _)| problem);
                    }
                }
            }
            let rank = |(problem, asked): &Failure| (problem.retryable, *asked, problem.code != "unreachable");
            let (problem, asked) = failures.into_iter().max_by_key(rank).expect("a client has an address");
            if !backoff.pause(&problem, asked).await {
                return Err(problem);
            }
        }
    }

    async fn attempt(&self, url: &str, call: &Call, key: &str) -> Result<Vec<u8>, Failure> {
        let (status, headers, body) = self.exchange(url, call, key).await.map_err(|error| not_reached(url, &error))?;
        let header = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        // A login page of a proxy can have the status 200.
        if status < 300 && !header(CONTENT_TYPE).starts_with("text/html") {
            if call.range.is_empty() || body.len() as u64 == call.range.end - call.range.start {
                return Ok(body);
            }
            let message = format!("{url} does not pass the header Range on");
            return Err((Problem::new("unexpected-answer", message, status, false), Duration::ZERO));
        }
        let problem = serde_json::from_slice(&body).unwrap_or_else(|_| {
            let message =
                format!("{url} answered {status}: {:?}", String::from_utf8_lossy(&body[..body.len().min(200)]));
            // Some proxies answer 404 while they have no host.
            Problem::new("unexpected-answer", message, status, matches!(status, 404 | 408 | 429 | 499..))
        });
        // Other errors ask for a second too, but an election takes less.
        let counts = matches!(&*problem.code, "overloaded" | "rate-limited" | "unexpected-answer");
        let seconds = header(RETRY_AFTER).parse().ok().filter(|_| counts).unwrap_or(0);
        Err((problem, Duration::from_secs(RETRY_AFTER_SECONDS_MAX.min(seconds))))
    }

    async fn exchange(&self, url: &str, call: &Call, key: &str) -> reqwest::Result<(u16, HeaderMap, Vec<u8>)> {
        let length = call.range.end - call.range.start;
        let transfer = Duration::from_secs((call.body.len() as u64 + length) / SLOWEST_BYTES_PER_SECOND);
        let kind = if call.path.contains("/parts/") { "application/octet-stream" } else { "application/json" };
        let mut request = self.http.request(call.method.clone(), format!("{url}{}", call.path));
        request = request.timeout(ANSWER_TIME + call.wait + transfer).header(CONTENT_TYPE, kind);
        if let Some(token) = self.token.current() {
            request = request.bearer_auth(token);
        }
        if call.method == Method::POST {
            request = request.header("idempotency-key", key);
        }
        if call.method != Method::GET {
            request = request.header("content-length", call.body.len()).body(call.body.clone());
        }
        if length > 0 {
            request = request.header(RANGE, format!("bytes={}-{}", call.range.start, call.range.end - 1));
        }
        let mut response = request.send().await?;
        let mut body = Vec::with_capacity(length as usize);
        while let Some(chunk) = response.chunk().await? {
            body.extend_from_slice(&chunk);
            // A proxy that ignores the range must not fill the memory.
            if length > 0 && response.status().is_success() && body.len() as u64 > length {
                break;
            }
        }
        Ok((response.status().as_u16(), response.headers().clone(), body))
    }

    /// Resolves when the host has fallen silent. A slow answer looks the same, so the host is asked whether it lives.
    async fn silence(&self, url: &str) {
        if self.urls.len() == 1 {
            return std::future::pending().await;
        }
        loop {
            sleep(PROBE_INTERVAL).await;
            if self.lives(url).await {
                continue;
            }
            // If no host answers, the own link is the likelier cause.
            for other in &self.urls {
                if other != url && self.lives(other).await {
                    return;
                }
            }
        }
    }

    async fn lives(&self, url: &str) -> bool {
        self.http.get(format!("{url}/livez")).timeout(PROBE_TIME).send().await.is_ok()
    }
}

fn unreachable(url: &str, reason: &str) -> Failure {
    (Problem::new("unreachable", format!("{url} does not answer: {reason}"), 0, true), Duration::ZERO)
}

fn not_reached(url: &str, error: &(dyn std::error::Error + 'static)) -> Failure {
    let reason = std::iter::successors(Some(error), |cause| cause.source()).last().unwrap_or(error).to_string();
    // The error of rustls is inside an `io::Error`, which does not give it as its source.
    if !reason.starts_with("invalid peer certificate") {
        return unreachable(url, &reason);
    }
    let message = format!("{url} is not trusted ({reason}): set NODE_EXTRA_CA_CERTS to the file of its authority");
    (Problem::new("unreachable", message, 0, false), Duration::ZERO)
}

/// Pauses between repeats. Its time counts from the first failure, because an upload can fail after any time.
pub(super) struct Backoff {
    retry_for: Duration,
    since: Option<Instant>,
    last: Duration,
}

impl Backoff {
    pub fn new(retry_for: Duration) -> Self {
        Self { retry_for, since: None, last: Duration::ZERO }
    }

    /// Returns false if the request is not to be repeated.
    pub async fn pause(&mut self, problem: &Problem, asked: Duration) -> bool {
        let left = self.retry_for.saturating_sub(self.since.get_or_insert_with(Instant::now).elapsed());
        if !problem.retryable || left <= asked {
            return false;
        }
        if self.last.is_zero() {
            log::warn!("{problem}; trying again");
        }
        self.last = (2 * self.last).clamp(Duration::from_millis(100), Duration::from_secs(2));
        let jitter = 1.0 + f64::from(random::<1>()[0]) / 1024.0;
        sleep(left.min(self.last.max(asked).mul_f64(jitter))).await;
        true
    }
}

pub(super) fn random<const LENGTH: usize>() -> [u8; LENGTH] {
    let mut bytes = [0; LENGTH];
    SystemRandom::new().fill(&mut bytes).expect("the system has random numbers");
    bytes
}

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Percent-encodes a segment of a path.
pub(super) fn segment(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    text.bytes().map(|byte| if is_plain(byte) { char::from(byte).into() } else { format!("%{byte:02X}") }).collect()
}
