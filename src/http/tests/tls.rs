//! TLS: rustls is the client, and each test makes its own certificates.

use std::assert_matches;
use std::fs;
use std::path::PathBuf;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use tempfile::TempDir;

use super::super::{ServerCertificate, TlsError};
use super::*;

/// A directory with a certificate for `localhost`, its key, the authority behind it, and a client's certificate.
struct Files {
    directory: TempDir,
}

impl Files {
    fn make() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut authority = CertificateParams::new(Vec::new()).unwrap();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
        fs::write(directory.path().join("ca.pem"), authority.pem()).unwrap();
        for (name, host) in [("server", "localhost"), ("client", "client.example")] {
            let key = KeyPair::generate().unwrap();
            let params = CertificateParams::new(vec![host.to_owned()]).unwrap();
            let certificate = params.signed_by(&key, &authority).unwrap();
            fs::write(directory.path().join(format!("{name}.pem")), certificate.pem()).unwrap();
            fs::write(directory.path().join(format!("{name}.key")), key.serialize_pem()).unwrap();
        }
        Self { directory }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn certified(&self) -> ServerCertificate {
        ServerCertificate::read(&self.path("server.pem"), &self.path("server.key")).unwrap()
    }

    fn options(&self) -> Options {
        Options { tls: Some(self.certified()), ..long_deadlines() }
    }

    fn client(&self, version: &'static rustls::SupportedProtocolVersion, certified: bool) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(self.path("ca.pem")).unwrap()).unwrap();
        let builder = ClientConfig::builder_with_provider(crate::tls::crypto_provider())
            .with_protocol_versions(&[version])
            .unwrap()
            .with_root_certificates(roots);
        if certified {
            let chain = vec![CertificateDer::from_pem_file(self.path("client.pem")).unwrap()];
            let key = PrivateKeyDer::from_pem_file(self.path("client.key")).unwrap();
            builder.with_client_auth_cert(chain, key).unwrap()
        } else {
            builder.with_no_client_auth()
        }
    }
}

type Stream = StreamOwned<ClientConnection, TcpStream>;

fn connect(addr: SocketAddr, config: ClientConfig) -> Stream {
    let name = ServerName::try_from("localhost").unwrap();
    StreamOwned::new(ClientConnection::new(Arc::new(config), name).unwrap(), Client::to(addr).stream)
}

/// Reads one response: its status and its body.
fn read_response(stream: &mut Stream) -> (u16, String) {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte).unwrap();
        head.push(byte[0]);
    }
    let head = String::from_utf8(head).unwrap();
    let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")).unwrap();
    let mut body = vec![0; length.parse().unwrap()];
    stream.read_exact(&mut body).unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), String::from_utf8(body).unwrap())
}

#[test]
fn tls_serves_large_and_pipelined_calls() {
    let files = Files::make();
    let fixture = open(files.options());
    for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
        let mut stream = connect(fixture.server.local_addr(), files.client(version, false));
        let large = "x".repeat(3_000_000);
        for body in ["hello", large.as_str(), "again"] {
            stream.write_all(post(body).as_bytes()).unwrap();
            assert!(read_response(&mut stream) == (200, body.to_owned()));
        }
        let calls: String = (0..1_000).map(|n| post(&n.to_string())).collect();
        let mut sent = calls.as_bytes();
        for n in 0..1_000 {
            if let Some((chunk, rest)) = sent.split_at_checked(20_000.min(sent.len())) {
                stream.write_all(chunk).unwrap();
                sent = rest;
            }
            assert_eq!(read_response(&mut stream), (200, n.to_string()));
        }
        let own = "POST / HTTP/1.1\r\nHost: localhost\r\nOrigin: https://localhost\r\nContent-Length: 2\r\n\r\nhi";
        stream.write_all(own.as_bytes()).unwrap();
        assert_eq!(read_response(&mut stream).0, 200);
        stream.write_all(own.replace("https", "http").as_bytes()).unwrap();
        assert_eq!(read_response(&mut stream).0, 403, "a page in the clear is not ours");
        // Without a `close_notify` this would be an error.
        assert_eq!(stream.read(&mut [0]).unwrap(), 0);
    }
    fixture.wait_for_connections(0);
}

#[test]
fn deferred_replies_of_any_size_stay_in_order_across_key_updates() {
    let files = Files::make();
    let fixture = open(files.options());
    let mut stream = connect(fixture.server.local_addr(), files.client(&rustls::version::TLS13, false));
    for bytes in [1, 20_000_000, 1, 16 << 10, 1] {
        stream.write_all(post("later").as_bytes()).unwrap();
        let deferred = fixture.deferred.recv_timeout(TIMEOUT).unwrap();
        stream.conn.refresh_traffic_keys().unwrap();
        stream.write_all(post("next").as_bytes()).unwrap();
        deferred.send(Reply::xml("x".repeat(bytes)));
        assert!(read_response(&mut stream) == (200, "x".repeat(bytes)));
        assert_eq!(read_response(&mut stream), (200, "next".to_owned()));
    }
}

#[test]
fn shutdown_sends_close_notify() {
    let files = Files::make();
    let fixture = open(files.options());
    let addr = fixture.server.local_addr();
    let mut idle = connect(addr, files.client(&rustls::version::TLS13, false));
    let mut busy = connect(addr, files.client(&rustls::version::TLS12, false));
    idle.write_all(post("hello").as_bytes()).unwrap();
    assert_eq!(read_response(&mut idle).0, 200);
    busy.write_all(post("wait").as_bytes()).unwrap();
    fixture.entered.recv().unwrap();
    // Send both calls in one TLS record, so that the later call is already buffered in the session when the server
    // reads the earlier one.
    busy.write_all([post("second"), post("third")].concat().as_bytes()).unwrap();
    thread::scope(|scope| {
        let closing = scope.spawn(|| fixture.server.close(TIMEOUT));
        assert_eq!(idle.read(&mut [0]).unwrap(), 0);
        fixture.resume.send(()).unwrap();
        for body in ["waited", "second", "third"] {
            assert_eq!(read_response(&mut busy), (200, body.to_owned()));
        }
        assert_eq!(busy.read(&mut [0]).unwrap(), 0);
        closing.join().unwrap();
    });
}

#[test]
fn plaintext_client_gets_a_tls_alert_and_eof() {
    let fixture = open(Files::make().options());
    let mut client = fixture.connect();
    client.send(post(&"x".repeat(100_000)));
    while client.fill().unwrap() {}
    assert_eq!(client.unread.first(), Some(&21), "an alert: {:?}", client.unread);
    drop(client);
    fixture.wait_for_connections(0);
}

#[test]
fn stalled_tls_handshake_is_closed_at_the_deadline() {
    let fixture = open(Options { head_deadline: SHORT, ..Files::make().options() });
    let mut silent = fixture.connect();
    let mut slow = fixture.connect();
    // The beginning of a TLS record, whose rest does not come.
    slow.send([22, 3, 1, 2, 0, 1]);
    let mut trickling = fixture.connect();
    trickling.send([22, 3, 1, 2, 0, 1, 0]);
    wait_until("the end of a trickled handshake", || {
        trickling.stream.write_all(&[0]).is_err() || fixture.server.connections() == 0
    });
    silent.assert_closed();
    slow.assert_closed();
    fixture.wait_for_connections(0);
}

#[test]
fn clients_are_served_with_or_without_a_certificate() {
    let files = Files::make();
    let certified = ServerCertificate::read_for_clients_of(
        &files.path("server.pem"),
        &files.path("server.key"),
        &files.path("ca.pem"),
    );
    let fixture = open(Options { tls: Some(certified.unwrap()), ..long_deadlines() });
    let addr = fixture.server.local_addr();
    let mut known = connect(addr, files.client(&rustls::version::TLS13, true));
    known.write_all(post("hello").as_bytes()).unwrap();
    assert_eq!(read_response(&mut known).0, 200);
    let mut unknown = connect(addr, files.client(&rustls::version::TLS13, false));
    unknown.write_all(post("hello").as_bytes()).unwrap();
    assert_eq!(read_response(&mut unknown).0, 200);
}

#[test]
fn tls_file_errors_name_the_file_and_the_cause() {
    let files = Files::make();
    let (certificate, key, client_key) = (files.path("server.pem"), files.path("server.key"), files.path("client.key"));
    fs::write(files.path("empty"), "").unwrap();
    fs::write(files.path("damaged"), "-----BEGIN CERTIFICATE-----\nMII!\n-----END CERTIFICATE-----\n").unwrap();
    let (missing, empty, corrupt) = (files.path("missing"), files.path("empty"), files.path("damaged"));
    type Kind = fn(&TlsError) -> bool;
    let checks: [(_, _, _, Kind); 6] = [
        (&missing, &key, &missing, |e| matches!(e, TlsError::Unreadable { .. })),
        (&certificate, &missing, &missing, |e| matches!(e, TlsError::Unreadable { .. })),
        (&empty, &key, &empty, |e| matches!(e, TlsError::Missing { .. })),
        (&certificate, &certificate, &certificate, |e| matches!(e, TlsError::Form { .. })),
        (&corrupt, &key, &corrupt, |e| matches!(e, TlsError::Damaged { .. })),
        (&certificate, &client_key, &client_key, |e| matches!(e, TlsError::Mismatch { .. })),
    ];
    for (certificate, key, named, is_kind) in checks {
        let error = ServerCertificate::read(certificate, key).unwrap_err();
        assert!(is_kind(&error), "{error:?}");
        assert!(error.to_string().contains(named.to_str().unwrap()), "{error}");
    }
    let authority = ServerCertificate::read_for_clients_of(&certificate, &key, &key).unwrap_err();
    assert!(authority.to_string().contains(key.to_str().unwrap()), "{authority}");
}

/// OpenSSL creates an X.509 version 1 certificate when it signs without extensions.
#[test]
fn version_1_certificate_is_refused_with_advice() {
    let made = |name: &str| synod_testkit::root().join("tests/data/certificates").join(name);
    let node = ServerCertificate::read(&made("version-1.pem"), &made("ecdsa.key")).unwrap_err().to_string();
    assert!(node.contains("-extfile") && node.contains("subjectAltName"), "{node}");
}

/// The files in `tests/data/certificates` are as OpenSSL writes them.
#[test]
fn tls_works_with_all_supported_key_types_and_pem_formats() {
    let made =
        |name: &str| fs::read_to_string(synod_testkit::root().join("tests/data/certificates").join(name)).unwrap();
    let files = Files::make();
    fs::write(files.path("ca.pem"), made("ca.pem")).unwrap();
    let kinds = ["rsa", "ecdsa", "ed25519", "chain"].map(|name| (name, name.to_owned()));
    let older = [("rsa", "rsa-pkcs1".to_owned()), ("ecdsa", "ecdsa-sec1".to_owned())];
    for (certificate, key) in kinds.into_iter().chain(older) {
        let (pem, key_pem) = (made(&format!("{certificate}.pem")), made(&format!("{key}.key")));
        let windows = |text: &str| text.replace('\n', "\r\n");
        let both = format!("{key_pem}{pem}");
        for (pem, key_pem) in [(&pem, &key_pem), (&windows(&pem), &windows(&key_pem)), (&both, &both)] {
            fs::write(files.path("server.pem"), pem).unwrap();
            fs::write(files.path("server.key"), key_pem).unwrap();
            let fixture = open(files.options());
            let mut stream = connect(fixture.server.local_addr(), files.client(&rustls::version::TLS13, false));
            stream.write_all(post("hello").as_bytes()).unwrap();
            assert_eq!(read_response(&mut stream), (200, "hello".to_owned()), "{key}");
        }
    }
}

#[test]
fn certificate_outside_its_validity_period_is_refused() {
    let files = Files::make();
    let good = files.certified();
    let key = KeyPair::generate().unwrap();
    fs::write(files.path("server.key"), key.serialize_pem()).unwrap();
    for (begins, expires, message) in [
        (2001, 2002, "the certificate expired on 2002-01-01"),
        (4000, 4001, "the certificate is not valid until 4000-01-01"),
    ] {
        let mut params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        (params.not_before, params.not_after) = (date_time_ymd(begins, 1, 1), date_time_ymd(expires, 1, 1));
        fs::write(files.path("server.pem"), params.self_signed(&key).unwrap().pem()).unwrap();
        let error = files.certified().check().unwrap_err().to_string();
        assert!(error.contains(message) && error.contains("server.pem"), "{error}");
        // A reload never replaces a valid certificate with an invalid one.
        assert_eq!(good.reload().unwrap_err().to_string(), error);
        assert!(good.check().is_ok());
    }
}

#[test]
fn new_connections_get_the_reloaded_certificate() {
    let (files, others) = (Files::make(), Files::make());
    let certified = files.certified();
    let fixture = open(Options { tls: Some(certified.clone()), ..long_deadlines() });
    let addr = fixture.server.local_addr();
    let say = |stream: &mut Stream| {
        stream.write_all(post("hello").as_bytes())?;
        stream.read_exact(&mut [0])
    };
    let connect_to = |files: &Files| connect(addr, files.client(&rustls::version::TLS13, false));
    let mut old = connect_to(&files);
    old.write_all(post("hello").as_bytes()).unwrap();
    assert_eq!(read_response(&mut old).0, 200);

    fs::copy(others.path("server.pem"), files.path("server.pem")).unwrap();
    assert_matches!(certified.reload(), Err(TlsError::Mismatch { .. }), "the key is still the old one");
    assert!(say(&mut connect_to(&files)).is_ok());
    fs::copy(others.path("server.key"), files.path("server.key")).unwrap();
    certified.reload().unwrap();
    assert!(say(&mut connect_to(&others)).is_ok() && say(&mut connect_to(&files)).is_err());
    old.write_all(post("again").as_bytes()).unwrap();
    assert_eq!(read_response(&mut old), (200, "again".to_owned()));
}

#[test]
fn expiry_is_the_earliest_in_the_certificate_chain() {
    let params = |name: &str, year, is_ca| {
        let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        params.not_after = date_time_ymd(year, 1, 1);
        params.is_ca = if is_ca { IsCa::Ca(BasicConstraints::Unconstrained) } else { IsCa::NoCa };
        params
    };
    let (files, key) = (Files::make(), || KeyPair::generate().unwrap());
    let expiry_s = |certificate: &ServerCertificate| {
        std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() as i64 + certificate.expires_in()
    };
    for [root, middle, leaf] in [[2200, 2300, 2300], [2300, 2200, 2300], [2300, 2300, 2200]] {
        let [root, unrelated] =
            [root, 2100].map(|year| CertifiedIssuer::self_signed(params("root", year, true), key()).unwrap());
        let middle = CertifiedIssuer::signed_by(params("middle", middle, true), key(), &root).unwrap();
        let own = key();
        let leaf = params("localhost", leaf, false).signed_by(&own, &middle).unwrap();
        fs::write(files.path("server.pem"), leaf.pem() + &middle.pem()).unwrap();
        fs::write(files.path("server.key"), own.serialize_pem()).unwrap();
        let certificate = files.certified();
        certificate.set_authorities(&[unrelated.der(), root.der()]);
        for _ in 0..2 {
            assert!(expiry_s(&certificate).abs_diff(date_time_ymd(2200, 1, 1).unix_timestamp()) < 86_400);
            certificate.reload().unwrap();
        }
    }
}
