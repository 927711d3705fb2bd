//! Failed calls to real sockets, and how each is described.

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

/// Serves one connection after the other, and gives its address.
fn server(serve: impl Fn(&mut TcpStream) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            serve(&mut stream);
            // Reads to the end: a connection that is closed before may take its last words along.
            _ = stream.shutdown(Shutdown::Write);
            _ = io::copy(&mut stream, &mut io::sink());
        }
    });
    address
}

/// A server that says this to whatever it hears.
fn says(answer: String) -> String {
    server(move |stream| {
        _ = stream.read(&mut [0; 4096]);
        _ = stream.write_all(answer.as_bytes());
    })
}

fn answers(status: u16, body: &str) -> String {
    says(format!("HTTP/1.1 {status} So\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
}

/// A server with TLS, whose certificate is for this host. The authority of that is in the file `ca.pem`.
fn speaks_tls(dir: &Path, host: &str) -> String {
    let mut authority = CertificateParams::new(Vec::new()).unwrap();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(vec![host.to_owned()]).unwrap().signed_by(&key, &authority).unwrap();
    fs::write(dir.join("ca.pem"), authority.pem()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key.into())
        .unwrap();
    let config = Arc::new(config);
    server(move |stream| _ = ServerConnection::new(config.clone()).unwrap().complete_io(stream))
}

#[test]
fn each_failure_says_what_happened_where_and_what_to_do() {
    let [ours, theirs] = [TempDir::new().unwrap(), TempDir::new().unwrap()];
    let (tls, other_host) = (speaks_tls(ours.path(), "127.0.0.1"), speaks_tls(theirs.path(), "elsewhere.example"));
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
    let hurried = Calling::plain(Duration::from_millis(250));
    // These run.
    let closed = [
        "speaks TLS only",
        "does not speak TLS",
        "an authority that is not trusted",
        "a certificate that does not hold",
        "only callers whom it knows (HTTP status 401)",
        "does not know this name with this secret (HTTP status 401)",
        "under this host name (HTTP status 403)",
        "too many wrong ones (HTTP status 429)",
        "too many callers now (HTTP status 503)",
    ];
    for (address, calling, what, advice) in [
        ("127.0.0.1:1".to_owned(), &plain, "refuses the connection", "start it"),
        (server(|stream| _ = io::copy(stream, &mut io::sink())), &hurried, "does not answer in time", "--connect"),
        (says(String::new()), &plain, "closes the connection without an answer", "--tls-ca"),
        (tls.clone(), &plain, "speaks TLS only", "--tls-ca"),
        (answers(400, ""), &ours, "does not speak TLS", "leave out --tls-ca"),
        (tls, &theirs, "an authority that is not trusted", "--tls-ca"),
        (other_host, &theirs, "a certificate that does not hold", "a name that stands in the certificate"),
        (answers(401, ""), &plain, "only callers whom it knows (HTTP status 401)", "--user"),
        (answers(401, ""), &named, "does not know this name with this secret (HTTP status 401)", "SYNOD_SECRET"),
        (answers(403, ""), &named, "under this host name (HTTP status 403)", "--listen"),
        (answers(429, ""), &named, "too many wrong ones (HTTP status 429)", "try again later"),
        (answers(503, ""), &named, "too many callers now (HTTP status 503)", "try again"),
        (answers(404, "<html>"), &plain, "an HTTP server, but no Synod node (HTTP status 404)", "--connect"),
        (answers(200, "<html>hello</html>"), &plain, "answers, but is no Synod node", "--connect"),
        (answers(200, fault), &plain, "speaks XML-RPC, but is no Synod node", "--connect"),
        (says("SSH-2.0-OpenSSH\r\n".to_owned()), &plain, "does not speak HTTP", "--connect"),
    ] {
        let answer = Client::calling(&address, calling).call::<_, NodeStatus>("status", &());
        let error = answer.expect_err(what);
        assert_eq!(is_closed(&error), closed.contains(&what), "{what}");
        let text = why(&address, &error, calling);
        let told = text.strip_prefix(&format!("{address} ")).and_then(|text| text.split_once(": "));
        assert!(told.is_some_and(|told| told.0.contains(what) && told.1.contains(advice)), "{what}, {advice}: {text}");
        assert!(!text.contains("secret-of-alice"), "{text}");
    }
}
