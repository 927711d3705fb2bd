//! Failed calls to real sockets, and how each is described.

use std::assert_matches;
use std::fs;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::{ServerConfig, ServerConnection};
use synod::api::Status as NodeStatus;
use synod::rpc::access::basic;
use synod::rpc::client::{Authorities, Client};
use tempfile::TempDir;

use super::*;

/// Starts a server that handles connections sequentially, and returns its address.
fn server(serve: impl Fn(&mut TcpStream) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            serve(&mut stream);
            // Drains the input: closing with unread data resets the connection, which may discard the response.
            _ = stream.shutdown(Shutdown::Write);
            _ = io::copy(&mut stream, &mut io::sink());
        }
    });
    address
}

/// A server that sends these bytes in response to any request.
fn raw_server(answer: String) -> String {
    server(move |stream| {
        _ = stream.read(&mut [0; 4096]);
        _ = stream.write_all(answer.as_bytes());
    })
}

fn http_server(status: u16, body: &str) -> String {
    raw_server(format!("HTTP/1.1 {status} So\r\nRetry-After: 1\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
}

/// A TLS server with a certificate for this host. Writes the CA certificate to `ca.pem`.
fn tls_server(dir: &Path, host: &str) -> String {
    let mut authority = CertificateParams::new(Vec::new()).unwrap();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(vec![host.to_owned()]).unwrap().signed_by(&key, &authority).unwrap();
    fs::write(dir.join("ca.pem"), authority.pem()).unwrap();
    #[expect(deprecated, reason = "it panics unless the build enables exactly one provider, which this checks too")]
    let config = ServerConfig::builder()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key.into())
        .unwrap();
    let config = Arc::new(config);
    server(move |stream| _ = ServerConnection::new(config.clone()).unwrap().complete_io(stream))
}

#[test]
fn each_failure_reports_address_cause_and_advice() {
    let [ours, theirs] = [TempDir::new().unwrap(), TempDir::new().unwrap()];
    let (tls, other_host) = (tls_server(ours.path(), "127.0.0.1"), tls_server(theirs.path(), "elsewhere.example"));
    let plain = Calling::plain(Duration::from_secs(60));
    let named = Calling { authorization: Some(basic("alice", "secret-of-alice")), ..plain.clone() };
    let trusting = |dir: &TempDir| Calling {
        authorities: Some(Authorities::read(&dir.path().join("ca.pem")).unwrap()),
        ..plain.clone()
    };
    let (ours, theirs) = (trusting(&ours), trusting(&theirs));
    let fault = "<methodResponse><fault><value><struct><member><name>faultCode</name><value><int>1</int></value></member>\
                 <member><name>faultString</name><value>no such method</value></member></struct></value></fault>\
                 </methodResponse>";
    let brief = Calling::plain(Duration::from_millis(250));
    // The failures from which the client can conclude that the node is running.
    let closed = [
        "requires TLS",
        "does not use TLS",
        "an untrusted CA",
        "an invalid certificate",
        "requires authentication (HTTP status 401)",
        "rejected the user name or secret (HTTP status 401)",
        "does not accept this host name (HTTP status 403)",
        "too many wrong secrets (HTTP status 429)",
        "is overloaded (HTTP status 503)",
    ];
    for (address, calling, what, advice) in [
        ("127.0.0.1:1".to_owned(), &plain, "refused the connection", "start the node"),
        (server(|stream| _ = io::copy(stream, &mut io::sink())), &brief, "timed out", "--connect"),
        (raw_server(String::new()), &plain, "closed the connection without a response", "--tls-ca"),
        (tls.clone(), &plain, "requires TLS", "--tls-ca"),
        (http_server(400, ""), &ours, "does not use TLS", "remove --tls-ca"),
        (tls, &theirs, "an untrusted CA", "--tls-ca"),
        (other_host, &theirs, "an invalid certificate", "a name listed in the certificate"),
        (http_server(401, ""), &plain, "requires authentication (HTTP status 401)", "--user"),
        (http_server(401, ""), &named, "rejected the user name or secret (HTTP status 401)", "SYNOD_SECRET"),
        (http_server(403, ""), &named, "does not accept this host name (HTTP status 403)", "--host"),
        (http_server(429, ""), &named, "too many wrong secrets (HTTP status 429)", "retry later"),
        (http_server(503, ""), &named, "is overloaded (HTTP status 503)", "retry"),
        (http_server(404, "<html>"), &plain, "an HTTP server, but not a Synod node (HTTP status 404)", "--connect"),
        (http_server(200, "<html>hello</html>"), &plain, "responds, but is not a Synod node", "--connect"),
        (http_server(200, fault), &plain, "speaks XML-RPC, but is not a Synod node", "--connect"),
        (raw_server("SSH-2.0-OpenSSH\r\n".to_owned()), &plain, "does not speak HTTP", "--connect"),
    ] {
        let answer = Client::calling(&address, calling).call::<_, NodeStatus>("status", &());
        let error = answer.expect_err(what);
        assert_eq!(is_closed(&error), closed.contains(&what), "{what}");
        let text = why(&address, &error, calling);
        let parts = text.strip_prefix(&format!("{address} ")).and_then(|text| text.split_once(": "));
        assert!(parts.is_some_and(|it| it.0.contains(what) && it.1.contains(advice)), "{what}, {advice}: {text}");
        assert!(!text.contains("secret-of-alice"), "{text}");
    }
}

#[test]
fn a_503_without_retry_after_is_indefinite() {
    let proxy = raw_server("HTTP/1.1 503 So\r\nContent-Length: 0\r\n\r\n".to_owned());
    let error = Client::new(&proxy, crate::cluster::TIMEOUT).call::<_, NodeStatus>("status", &()).unwrap_err();
    assert_matches!(error, CallError::NoAnswer(_), "{error}");
}
