//! Tests that a value which JSON can't represent, or which would replace another, fails its call before anything is sent.
#![cfg(feature = "client")]

use std::collections::BTreeMap;
use std::error::Error;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;
use troika::{Client, Config, File, Filter, Request};

#[derive(Serialize)]
enum Rate {
    Fixed(f32),
    Range { low: Option<f64>, high: Option<f64> },
}

#[derive(Serialize)]
struct Loan {
    wei: u128,
    rates: BTreeMap<u8, Vec<Rate>>,
}

fn loan(rate: Rate) -> Loan {
    Loan { wei: u128::MAX, rates: BTreeMap::from([(7, vec![Rate::Range { low: None, high: Some(0.5) }, rate])]) }
}

#[tokio::test]
async fn nan_and_infinities_are_rejected_with_their_place() -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    listener.set_nonblocking(true)?;
    let urls = vec![format!("http://{}", listener.local_addr()?)];
    let client = Client::new(Config { urls, retry_for: Duration::ZERO, ..Config::default() })?;
    for (loan, place) in [
        (loan(Rate::Fixed(f32::NAN)), "rates.7[1].Fixed"),
        (loan(Rate::Range { low: Some(f64::NEG_INFINITY), high: None }), "rates.7[1].Range.low"),
    ] {
        let calls = async {
            [
                ("input", client.submit("loans", Request::new(&loan)).await.err()),
                ("expect", client.submit("loans", Request::default().expect(&loan)).await.err()),
                ("body", client.call::<Value>("POST", "/events", &loan).await.err()),
            ]
        };
        for (field, error) in tokio::time::timeout(Duration::from_secs(30), calls).await? {
            let message = error.ok_or("the call succeeded")?.to_string();
            assert!(message.starts_with(&format!("{field}.{place} is NaN or infinite")), "{message}");
        }
    }
    assert_eq!(listener.accept().err().map(|error| error.kind()), Some(ErrorKind::WouldBlock));
    Ok(())
}

#[tokio::test]
async fn none_and_finite_numbers_are_sent() -> Result<(), Box<dyn Error>> {
    // The listener is dropped, so a call that gets as far as sending finds nobody.
    let urls = vec![format!("http://{}", TcpListener::bind("127.0.0.1:0")?.local_addr()?)];
    let client = Client::new(Config { urls, retry_for: Duration::ZERO, ..Config::default() })?;
    let error = client.submit("loans", Request::new(&loan(Rate::Fixed(1.5)))).await.err();
    assert_eq!(error.as_ref().and_then(troika::Error::code), Some("unreachable"));
    Ok(())
}

#[tokio::test]
async fn a_second_value_never_replaces_the_first() -> Result<(), Box<dyn Error>> {
    let urls = vec![format!("http://{}", TcpListener::bind("127.0.0.1:0")?.local_addr()?)];
    let client = Client::new(Config { urls, retry_for: Duration::ZERO, ..Config::default() })?;
    let first = || Request::default().after("left", "1").requires("gpu", "yes").expect(&[1]).sealed("key", "a");
    let with_file = || Request::default().file_bytes("data", "a");
    for (request, what) in [
        (first().after("left", "2"), "the parent left"),
        (first().requires("gpu", "no"), "the label gpu"),
        (first().expect(&[2]), "expect"),
        (first().sealed("key", "b"), "sealed"),
        (with_file().file_bytes("data", "b"), "the file data"),
        (with_file().remote_file("data", File::default()), "the file data"),
    ] {
        let message = client.submit("loans", request).await.err().ok_or("the call succeeded")?.to_string();
        assert!(message.starts_with(&format!("{what} is given twice")), "{message}");
    }
    let error = client.page(&Filter::default().tag("ann").tag("bob")).await.err();
    assert_eq!(error.as_ref().and_then(troika::Error::code), Some("invalid-request"));

    let same = first().after("left", "1").requires("gpu", "yes").expect(&[1]).priority(1).priority(2);
    let filter = Filter::default().tag("ann").tag("ann").status("failed").status("expired");
    for error in [client.submit("loans", same).await.err(), client.page(&filter).await.err()] {
        assert_eq!(error.as_ref().and_then(troika::Error::code), Some("unreachable"));
    }
    Ok(())
}
