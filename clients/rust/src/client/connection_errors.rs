//! Explains a failed connection in plain words.
//!
//! hyper and rustls hide most of their error types behind reqwest, so those errors are recognized by their text.

use std::error::Error;
use std::io::{self, ErrorKind};

/// Describes a connection error and suggests a fix. Returns `None` if we don't recognize it.
pub(super) fn explain(error: &(dyn Error + 'static), url: &str) -> Option<String> {
    let (scheme, host) = url.split_once("://")?;
    let try_https = if scheme == "http" { format!(". If it uses HTTPS, use https://{host}") } else { String::new() };
    let closed = || format!("the server closed the connection{try_https}");
    std::iter::successors(Some(error), |&cause| cause.source()).find_map(|cause| {
        let text = cause.to_string();
        Some(match cause.downcast_ref::<io::Error>().map(io::Error::kind) {
            Some(ErrorKind::ConnectionRefused) => {
                "the connection was refused. Check the address, and that the server is running".into()
            }
            Some(ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable) => {
                "there is no route to the host. Check the address and your network".into()
            }
            Some(ErrorKind::TimedOut) => "the connection timed out. Check the address and any firewall".into(),
            Some(ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) => closed(),
            _ if text.starts_with("connection closed") => closed(),
            _ if text.starts_with("dns error") => "the DNS lookup failed. Check the host name and your network".into(),
            _ if text.starts_with("invalid HTTP") => {
                format!("the server's response isn't HTTP. Check the port{try_https}")
            }
            _ if text.ends_with("InvalidContentType") => {
                format!("the server doesn't use HTTPS. For a local cluster, use http://{host}")
            }
            _ => return None,
        })
    })
}

pub(super) fn certificate_advice(reason: &str) -> &'static str {
    let reason = reason.to_lowercase().replace(' ', "");
    if reason.contains("notvalidforname") {
        "use a host name that the certificate lists"
    } else if reason.contains("expired") || reason.contains("notvalidyet") {
        "renew the certificate, or correct this machine's clock"
    } else if reason.contains("causedasendentity") {
        "a CA certificate can't be used as a server certificate; issue one from a CA in NODE_EXTRA_CA_CERTS"
    } else {
        "set Config::ca_file (or NODE_EXTRA_CA_CERTS, with from_env) to the path of the CA's certificate"
    }
}
