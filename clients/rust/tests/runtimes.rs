//! Tests that a wait survives its runtime. A synchronous wrapper may create a new runtime for each call, and dropping
//! the previous one aborts its tasks.
#![cfg(feature = "client")]

use std::error::Error;
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use troika::{Client, Config};

const ID: &str = "00000000-0000-4000-8000-000000000000";

#[test]
fn a_wait_polls_again_after_its_runtime_has_ended() -> Result<(), Box<dyn Error>> {
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    listener.set_nonblocking(true)?;
    let urls = vec![format!("http://{}", listener.local_addr()?)];
    let mut waits = Client::new(Config { urls, ..Config::default() })?.wait_many([ID]);
    // Use more runtimes than there are long polls, to check that each aborted poll frees its slot.
    for _ in 0..5 {
        let receive_poll = async {
            let (mut connection, _) = TcpListener::from_std(listener.try_clone()?)?.accept().await?;
            let mut request = String::new();
            while !request.ends_with('}') {
                request.push(connection.read_u8().await?.into());
            }
            std::io::Result::Ok(request)
        };
        let request = tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            tokio::select! {
                outcome = waits.next() => panic!("the wait has returned {outcome:?}"),
                request = tokio::time::timeout(Duration::from_secs(30), receive_poll) => request,
            }
        })??;
        assert!(request.contains(&format!(r#"["{ID}"]"#)) && !request.contains(r#""wait":1}"#), "{request}");
    }
    Ok(())
}
