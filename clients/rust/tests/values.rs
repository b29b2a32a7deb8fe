//! Tests that a value which JSON can't represent fails its call before anything is sent.
#![cfg(feature = "client")]

use std::collections::BTreeMap;
use std::error::Error;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;
use troika::{Client, Config, Request};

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
