//! An XML-RPC client of one node, without retries. The crate `synod` exports it as `synod::rpc::client`.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{AlertDescription, ClientConfig, RootCertStore};
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_api::faults::{OTHER_CLUSTER, UNAVAILABLE};
use synod_api::types::NodeId;
use synod_base::measure::Histogram;
use synod_base::pem::{TOO_OLD, not_a_certificate};
use synod_base::text;
use synod_xmlrpc::{EncodeError, Fault, Limits, from_response, to_call};
use ureq::config::Config;
use ureq::http::{Response, StatusCode, Uri};
use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, RootCerts, TlsConfig, parse_pem};
use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::NextTimeout;
use ureq::{Agent, Body, Error, RequestBuilder};
use x509_parser::parse_x509_certificate;
use x509_parser::x509::X509Version;

use crate::cluster_id::{self, ExpectedCluster};
use crate::interrupt::{self, GivenUp};
use crate::node_id::{self, Misdirected};
use crate::resolver::AddressCache;
pub use crate::transport::open_socket;
use crate::transport::{self, NodeConnector};

/// The suffix of the fault message from a stopping node.
pub const IS_STOPPING: &str = "is stopping; nothing was done; call another node";
/// The advice in the fault of a lab node whose links to a majority are cut.
#[doc(hidden)]
pub const HEAL: &str = "'heal' the partition";
/// How long a node waits for a peer's response. A peer normally responds as soon as its disk write completes.
pub const PEER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a TCP connection may take to open.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// ureq's connect timeout includes the TLS handshake, which makes up to three round trips of 500 ms.
const TLS_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an idle connection stays in the pool. This is shorter than the server's idle timeout, so the server seldom
/// closes a connection just as the client reuses it.
const MAX_IDLE: Duration = Duration::from_secs(30);
/// The path of the XML-RPC endpoint.
const RPC2: &str = "/RPC2";
/// The prefix of a Unix socket address; the path follows.
pub const UNIX: &str = "unix:";

/// A client of one node. Threads may share it; each uses its own connection.
#[derive(Debug, Clone)]
pub struct Client {
    agent: Agent,
    url: String,
    resolver: AddressCache,
    authorization: Option<String>,
    traffic: Arc<Traffic>,
    /// The node's address and the cluster that it must belong to; `None` for a client that calls any cluster.
    expected: Option<(Arc<str>, Arc<ExpectedCluster>)>,
    /// The only node that may execute the requests.
    node: Option<NodeId>,
}

/// Traffic statistics, which several clients may share.
#[derive(Debug, Default)]
pub struct Traffic {
    /// The total size of request bodies, in bytes.
    pub sent: AtomicU64,
    /// The total size of response bodies, in bytes.
    pub received: AtomicU64,
    /// The number of calls without a response.
    pub failures: AtomicU64,
    /// The round-trip times.
    pub round_trips: Mutex<Histogram>,
}

/// The options of a client.
#[derive(Debug, Clone)]
pub struct Calling {
    /// The response timeout.
    pub timeout: Duration,
    /// The `Authorization` header, see [`basic`].
    pub authorization: Option<String>,
    /// The certificate authorities that the client trusts; `None` for calls without TLS.
    pub authorities: Option<Authorities>,
    /// The client certificate; only used with TLS.
    pub identity: Option<Identity>,
}

impl Calling {
    /// Options without TLS and credentials.
    #[must_use]
    pub const fn plain(timeout: Duration) -> Self {
        Self { timeout, authorization: None, authorities: None, identity: None }
    }

    /// These TLS settings as a rustls configuration, for peer connections; `None` without TLS.
    #[doc(hidden)]
    pub fn tls_config(&self) -> io::Result<Option<Arc<ClientConfig>>> {
        let Some(authorities) = &self.authorities else { return Ok(None) };
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.certificates().into_iter().map(CertificateDer::from));
        let builder = ClientConfig::builder_with_provider(crypto_provider());
        let builder =
            builder.with_safe_default_protocol_versions().map_err(io::Error::other)?.with_root_certificates(roots);
        let config = match &self.identity {
            None => builder.with_no_client_auth(),
            Some(Identity(own)) => {
                let chain = own.certs().iter().map(|certificate| certificate.der().to_vec().into()).collect();
                let key = PrivateKeyDer::try_from(own.private_key().der().to_vec()).map_err(io::Error::other)?;
                builder.with_client_auth_cert(chain, key).map_err(io::Error::other)?
            }
        };
        Ok(Some(Arc::new(config)))
    }
}

/// The provider of every TLS configuration, whatever default the program has installed.
#[expect(deprecated, reason = "for its lack of post-quantum key exchange; Cargo.toml explains the choice")]
fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// The only certificate authorities that a client trusts.
#[derive(Debug, Clone)]
pub struct Authorities(RootCerts);

impl Authorities {
    /// Reads certificates from a PEM file.
    ///
    /// # Errors
    /// The file cannot be read, or holds no certificate.
    pub fn read(path: &Path) -> io::Result<Self> {
        let (certificates, _) = read_certificates(path)?;
        Ok(Self(RootCerts::new_with_certs(&certificates)))
    }

    /// The certificates, in DER.
    #[must_use]
    pub fn certificates(&self) -> Vec<&[u8]> {
        let RootCerts::Specific(certificates) = &self.0 else { return Vec::new() };
        certificates.iter().map(Certificate::der).collect()
    }
}

/// The certificates in a PEM file, at least one, and its text.
fn read_certificates(path: &Path) -> io::Result<(Vec<Certificate<'static>>, Vec<u8>)> {
    let pem = text::read_lossy(path)?.into_bytes();
    let mut certificates = Vec::new();
    for item in parse_pem(&pem) {
        if let PemItem::Certificate(certificate) = item.map_err(io::Error::other)? {
            certificates.push(certificate);
        }
    }
    if certificates.is_empty() {
        let what = not_a_certificate(&pem).unwrap_or("the file contains no certificate");
        return Err(io::Error::other(what));
    }
    Ok((certificates, pem))
}

/// A client's certificate, with its private key.
#[derive(Clone)]
pub struct Identity(ClientCert);

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Identity(…)")
    }
}

impl Identity {
    /// Reads a certificate chain, leaf first, from a PEM file. The private key is in the same file, or in the `.key`
    /// file beside it.
    ///
    /// # Errors
    /// A file cannot be read, the certificate or the key is missing, or they cannot be used together.
    pub fn read(path: &Path) -> io::Result<Self> {
        let (certificates, pem) = read_certificates(path)?;
        let (key, pem) = match PrivateKey::from_pem(&pem) {
            Ok(key) => (key, pem),
            Err(_) => {
                let beside = path.with_extension("key");
                let wrong = |error: String| io::Error::other(format!("its key {}: {error}", beside.display()));
                let pem = text::read_lossy(&beside).map_err(|error| wrong(error.to_string()))?.into_bytes();
                (PrivateKey::from_pem(&pem).map_err(|error| wrong(error.to_string()))?, pem)
            }
        };
        check_identity(certificates[0].der(), &pem).map_err(io::Error::other)?;
        Ok(Self(ClientCert::new_with_certs(&certificates, key)))
    }
}

/// Checks that a certificate is usable with this PEM private key. The HTTP client would panic otherwise.
fn check_identity(certificate: &[u8], key: &[u8]) -> Result<(), String> {
    let (_, parsed) = parse_x509_certificate(certificate).map_err(|_| "malformed certificate")?;
    if parsed.version() != X509Version::V3 {
        return Err(TOO_OLD.to_owned());
    }
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|error| error.to_string())?;
    let chain = vec![CertificateDer::from(certificate.to_vec())];
    match CertifiedKey::from_der(chain, key, &crypto_provider()) {
        Ok(_) => Ok(()),
        Err(rustls::Error::InconsistentKeys(_)) => Err("the private key does not match the certificate".to_owned()),
        Err(error) => Err(format!("cannot use the certificate and its key: {error}")),
    }
}

/// The `Authorization` header of HTTP Basic.
#[must_use]
pub fn basic(name: &str, secret: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{name}:{secret}")))
}

/// Why a call has no result.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The node responded with a fault.
    #[error("{0}")]
    Fault(#[from] Fault),
    /// Definite: the node could not be reached, or has not received the whole call.
    #[error("cannot connect: {0}")]
    Unreachable(Error),
    /// Indefinite: the call was sent, and no response arrived.
    #[error("no response: {0}")]
    NoAnswer(Error),
    /// The HTTP status is not 200. A node that responds with 401, 403, 413, 429 or 503 has not read the call.
    #[error("{}", status_hint(*.0))]
    Status(u16),
    /// The response is not XML-RPC over HTTP.
    #[error("not an XML-RPC response: {0}")]
    Garbled(String),
    /// The arguments cannot be expressed in XML-RPC; nothing was sent.
    #[error("cannot encode the arguments: {0}")]
    Arguments(#[from] EncodeError),
}

impl CallError {
    /// Whether the caller gave up waiting: see [`Client::call_while`].
    #[must_use]
    pub fn is_given_up(&self) -> bool {
        matches!(self, Self::NoAnswer(Error::Io(error)) if error.kind() == io::ErrorKind::Interrupted)
    }

    /// Whether the node refused the call because it belongs to another cluster: see [`Client::expecting`].
    #[must_use]
    pub fn is_other_cluster(&self) -> bool {
        matches!(self, Self::Fault(fault) if fault.code == OTHER_CLUSTER.code)
    }

    /// Whether the node refused the call because it is stopping.
    #[doc(hidden)]
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        matches!(self, Self::Fault(fault) if fault.code == UNAVAILABLE.code && fault.string.ends_with(IS_STOPPING))
    }

    /// Whether no node of this cluster serves the address, so that the call had no effect and another node may be asked.
    #[doc(hidden)]
    #[must_use]
    pub fn is_absent(&self) -> bool {
        matches!(self, Self::Unreachable(_)) || self.is_other_cluster() || self.is_stopping()
    }

    /// The cause, if the requests never reached the node selected with [`Client::only`].
    #[doc(hidden)]
    #[must_use]
    pub fn misdirected(&self) -> Option<&Misdirected> {
        let Self::Unreachable(error) = self else { return None };
        Misdirected::of(error)
    }

    /// Whether the node neither responded nor refused the connection.
    #[doc(hidden)]
    #[must_use]
    pub const fn is_timeout(&self) -> bool {
        matches!(self, Self::Unreachable(Error::Timeout(_)) | Self::NoAnswer(Error::Timeout(_)))
    }

    /// Whether the address refused the connection, because no process listens there.
    #[must_use]
    pub fn is_refused(&self) -> bool {
        let (Self::Unreachable(Error::Io(error)) | Self::NoAnswer(Error::Io(error))) = self else { return false };
        error.kind() == io::ErrorKind::ConnectionRefused
    }

    /// Whether the TLS handshake has failed for another reason than the network.
    pub(crate) fn is_tls_failure(&self) -> bool {
        matches!(self, Self::Unreachable(Error::Io(error)) if error.get_ref().is_some_and(|it| it.is::<rustls::Error>()))
    }

    /// Whether the connection was refused, or closed without a response, as by a proxy that has no node behind it.
    pub(crate) fn is_turned_away(&self) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionRefused, ConnectionReset, UnexpectedEof};
        let (Self::Unreachable(Error::Io(error)) | Self::NoAnswer(Error::Io(error))) = self else { return false };
        matches!(error.kind(), ConnectionRefused | ConnectionReset | ConnectionAborted | BrokenPipe | UnexpectedEof)
    }
}

impl Client {
    /// A client of `HOST:PORT` or `unix:PATH` with a response timeout.
    #[must_use]
    pub fn new(address: &str, timeout: Duration) -> Self {
        Self::calling(address, &Calling::plain(timeout))
    }

    /// A client of `HOST:PORT` or `unix:PATH` with these options. No node speaks TLS on its Unix socket.
    #[must_use]
    pub fn calling(address: &str, calling: &Calling) -> Self {
        Self::with_resolver(AddressCache::new(address), calling)
    }

    fn with_resolver(resolver: AddressCache, calling: &Calling) -> Self {
        let Calling { timeout, authorization, authorities, identity } = calling.clone();
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .proxy(None)
            .no_delay(true)
            .timeout_connect(Some(if authorities.is_some() { TLS_CONNECT_TIMEOUT } else { CONNECT_TIMEOUT }))
            .timeout_send_request(Some(timeout))
            .timeout_send_body(Some(timeout))
            .timeout_recv_response(Some(timeout))
            .timeout_recv_body(Some(timeout))
            .max_idle_connections(64)
            .max_idle_connections_per_host(64)
            .max_idle_age(MAX_IDLE);
        let address = resolver.name();
        let (agent, origin) = match (address.strip_prefix(UNIX), authorities) {
            (Some(path), _) => {
                let connector = NodeConnector { socket: Some(PathBuf::from(path)), ..NodeConnector::default() };
                (Agent::with_parts(config.build(), connector, NoAddress), "http://localhost".to_owned())
            }
            (None, Some(Authorities(roots))) => {
                let tls = TlsConfig::builder().root_certs(roots).client_cert(identity.map(|Identity(own)| own));
                let tls = tls.unversioned_rustls_crypto_provider(crypto_provider()).build();
                let agent =
                    Agent::with_parts(config.tls_config(tls).build(), NodeConnector::default(), resolver.clone());
                (agent, format!("https://{address}"))
            }
            (None, None) => (
                Agent::with_parts(config.build(), NodeConnector::default(), resolver.clone()),
                format!("http://{address}"),
            ),
        };
        Self {
            agent,
            url: format!("{origin}{RPC2}"),
            resolver,
            authorization,
            traffic: Arc::default(),
            expected: None,
            node: None,
        }
    }

    /// Like [`Client::calling`], but a node executes the calls only if it belongs to this cluster.
    #[must_use]
    pub fn expecting(address: &str, calling: &Calling, cluster: &Arc<ExpectedCluster>) -> Self {
        Self { expected: Some((address.into(), Arc::clone(cluster))), ..Self::calling(address, calling) }
    }

    /// Returns a client that shares this client's connections, and whose requests only `node` may execute. With `None`,
    /// any node at the address may execute them.
    #[doc(hidden)]
    #[must_use]
    pub fn only(&self, node: Option<NodeId>) -> Self {
        Self { node, ..self.clone() }
    }

    /// The node's address.
    pub(crate) fn address(&self) -> &str {
        self.resolver.name()
    }

    /// A client of the same node over the same connections, with another `Authorization` header or none.
    #[must_use]
    pub fn naming(&self, authorization: Option<String>) -> Self {
        Self { authorization, ..self.clone() }
    }

    /// The same client, recording its statistics in `traffic`.
    #[must_use]
    pub fn counting(self, traffic: Arc<Traffic>) -> Self {
        Self { traffic, ..self }
    }

    /// Calls a method with a tuple of parameters. The call is never resent, because the second response could hide the
    /// first call's effect. For example, a repeated `files.create` would report that the file already exists.
    ///
    /// # Errors
    /// See [`CallError`]. Each variant documents whether the call may have taken effect.
    pub fn call<P: Serialize + ?Sized, T: DeserializeOwned>(&self, method: &str, params: &P) -> Result<T, CallError> {
        let mut body = Vec::with_capacity(512);
        to_call(method, params, &mut body)?;
        Ok(decode(&self.post(&body)?)??)
    }

    /// Like [`Client::call`], but polls `keep_waiting` every 50 ms, or up to 250 ms in a long wait, and gives up if it
    /// returns `false`.
    ///
    /// # Errors
    /// As for [`Client::call`], or the call [was given up](CallError::is_given_up). The node is not notified, so the
    /// call may still take effect.
    pub fn call_while<P: Serialize + ?Sized, T: DeserializeOwned>(
        &self,
        method: &str,
        params: &P,
        mut keep_waiting: impl FnMut() -> bool,
    ) -> Result<T, CallError> {
        let mut body = Vec::new();
        to_call(method, params, &mut body)?;
        match interrupt::within(Duration::MAX, &mut || keep_waiting().then_some(Duration::ZERO), || self.post(&body)) {
            Err(CallError::Unreachable(cause) | CallError::NoAnswer(cause)) if GivenUp::is(&cause) => {
                Err(CallError::NoAnswer(Error::Io(io::ErrorKind::Interrupted.into())))
            }
            response => Ok(decode(&response?)??),
        }
    }

    /// Sends an encoded call, and returns the body of the response.
    ///
    /// # Errors
    /// The same as for [`Client::call`], except that a fault is returned as a body.
    pub(crate) fn post(&self, body: &[u8]) -> Result<Vec<u8>, CallError> {
        classified(|| self.exchange(body))
    }

    /// Fetches a machine-readable page, such as `/metrics`.
    ///
    /// # Errors
    /// The node cannot be reached or refuses the page, or the page is not UTF-8 text.
    pub fn get(&self, path: &str) -> Result<String, CallError> {
        let url = format!("{}{path}", self.url.trim_end_matches(RPC2));
        let send = |node: Option<&str>| self.with_headers(self.agent.get(&url), node).call();
        let page = classified(|| node_id::send_to(self.node, self.address(), send).and_then(read))?;
        String::from_utf8(page).map_err(|error| CallError::Garbled(error.to_string()))
    }

    /// Runs the node's readiness probe. The inner error is the node's reason for not being ready.
    ///
    /// # Errors
    /// The node does not respond.
    #[doc(hidden)]
    pub fn readiness(&self) -> Result<Result<(), String>, CallError> {
        let url = format!("{}/readyz", self.url.trim_end_matches(RPC2));
        let send = |node: Option<&str>| self.with_headers(self.agent.get(&url), node).call();
        let mut is_ready = true;
        let reason = classified(|| {
            let mut response = node_id::send_to(self.node, self.address(), send)?;
            if response.status() == StatusCode::SERVICE_UNAVAILABLE {
                (is_ready, *response.status_mut()) = (false, StatusCode::OK);
            }
            read(response)
        })?;
        Ok(if is_ready { Ok(()) } else { Err(String::from_utf8_lossy(&reason).trim().to_owned()) })
    }

    /// One HTTP exchange: returns the body, or the status if it is not 200.
    fn exchange(&self, body: &[u8]) -> Result<Result<Vec<u8>, u16>, Error> {
        let began = Instant::now();
        self.traffic.sent.fetch_add(body.len() as u64, Ordering::Relaxed);
        let answer = self.try_exchange(body);
        match &answer {
            Ok(answer) => {
                self.resolver.confirm();
                self.traffic.received.fetch_add(answer.as_ref().map_or(0, Vec::len) as u64, Ordering::Relaxed);
                self.traffic.round_trips.lock().observe(began.elapsed());
            }
            Err(_) => {
                self.traffic.failures.fetch_add(1, Ordering::Relaxed);
                self.resolver.invalidate();
            }
        }
        answer
    }

    fn try_exchange(&self, body: &[u8]) -> Result<Result<Vec<u8>, u16>, Error> {
        let send = |node: Option<&str>| {
            self.with_headers(self.agent.post(&self.url), node).header("Content-Type", "text/xml").send(body)
        };
        let response = node_id::send_to(self.node, self.address(), send)?;
        if let Some((address, cluster)) = &self.expected
            && let Some(id) = response.headers().get(cluster_id::HEADER).and_then(|id| id.to_str().ok())
        {
            cluster.observe(address, id);
        }
        read_call(response)
    }

    fn with_headers<B>(&self, request: RequestBuilder<B>, node: Option<&str>) -> RequestBuilder<B> {
        let cluster = self.expected.as_ref().and_then(|(_, cluster)| cluster.id());
        [("Authorization", self.authorization.as_deref()), (cluster_id::HEADER, cluster), (node_id::HEADER, node)]
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .fold(request, |request, (name, value)| request.header(name, value))
    }
}

/// Reads the response to a call. A node's 503 has `Retry-After`; a 503 without it comes from a proxy, which may have
/// forwarded the call.
fn read_call(response: Response<Body>) -> Result<Result<Vec<u8>, u16>, Error> {
    if response.status() == 503 && !response.headers().contains_key("Retry-After") {
        return Err(io::Error::other("a proxy responded with HTTP status 503").into());
    }
    read(response)
}

/// Reads a response: the body, or the status if it is not 200.
fn read(mut response: Response<Body>) -> Result<Result<Vec<u8>, u16>, Error> {
    let status = response.status().as_u16();
    let bytes = response.body_mut().with_config().limit(Limits::RESPONSE.body_bytes as u64).read_to_vec();
    Ok(if status == 200 { Ok(bytes?) } else { Err(status) })
}

/// Runs an exchange, and classifies its failure by whether a node may have received the request.
fn classified(exchange: impl FnOnce() -> Result<Result<Vec<u8>, u16>, Error>) -> Result<Vec<u8>, CallError> {
    match transport::tracked(exchange) {
        (Ok(response), _) => response.map_err(CallError::Status),
        (Err(error), true) if Misdirected::of(&error).is_none() && !is_certificate_rejected(&error) => {
            Err(CallError::NoAnswer(error))
        }
        (Err(error), _) => Err(CallError::Unreachable(error)),
    }
}

/// In TLS 1.3, a client learns only after sending its request that the handshake has failed on its certificate.
fn is_certificate_rejected(error: &Error) -> bool {
    use AlertDescription as Alert;
    let Error::Io(error) = error else { return false };
    let Some(rustls::Error::AlertReceived(alert)) = error.get_ref().and_then(|it| it.downcast_ref()) else {
        return false;
    };
    let invalid = [Alert::BadCertificate, Alert::CertificateExpired, Alert::CertificateRevoked, Alert::DecryptError];
    let unknown =
        [Alert::CertificateRequired, Alert::CertificateUnknown, Alert::UnknownCA, Alert::UnsupportedCertificate];
    invalid.contains(alert) || unknown.contains(alert)
}

/// Decodes a node's response.
pub fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<Result<T, Fault>, CallError> {
    from_response(body, &Limits::RESPONSE).map_err(|error| CallError::Garbled(error.to_string()))
}

/// Describes an HTTP status other than 200.
pub fn status_hint(status: u16) -> String {
    let hint = match status {
        401 => ": missing or wrong user name or secret",
        403 => ": the node does not serve calls under this host name; start it with --host for this name",
        413 => ": the request is too large",
        429 => ": too many wrong secrets came from this address",
        503 => ": the node is overloaded",
        _ => "",
    };
    format!("HTTP status {status}{hint}")
}

/// The most IP addresses per host name that ureq accepts.
const MAX_ADDRESSES: usize = 16;

/// The resolver of a client that calls a Unix socket.
#[derive(Debug)]
struct NoAddress;

impl Resolver for NoAddress {
    fn resolve(&self, _: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        Ok(self.empty())
    }
}

/// Lets ureq use the cached addresses. ureq calls its resolver before every request, even on an open connection.
impl Resolver for AddressCache {
    fn resolve(&self, _: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let known = self.addresses().map_err(|error| {
            log::debug!("{}: {error}", self.name());
            if error.kind() == io::ErrorKind::NotFound { Error::HostNotFound } else { error.into() }
        })?;
        let mut addresses = self.empty();
        known.into_iter().take(MAX_ADDRESSES).for_each(|address| addresses.push(address));
        Ok(addresses)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// The HTTP client would panic at its first call with an unusable certificate or key.
    #[test]
    fn an_unusable_identity_is_refused_with_the_reason() {
        let directory = tempfile::tempdir().unwrap();
        let read = |certificate: &str, key: &str| {
            let made = synod_testkit::root().join("tests/data/certificates");
            fs::copy(made.join(certificate), directory.path().join("client.pem")).unwrap();
            fs::copy(made.join(key), directory.path().join("client.key")).unwrap();
            Identity::read(&directory.path().join("client.pem")).map_err(|error| error.to_string())
        };
        read("ecdsa.pem", "ecdsa.key").unwrap();
        let error = read("version-1.pem", "ecdsa.key").unwrap_err();
        assert!(error.contains("-extfile") && error.contains("subjectAltName"), "{error}");
        let error = read("ecdsa.pem", "rsa.key").unwrap_err();
        assert!(error.contains("does not match the certificate"), "{error}");
    }

    #[test]
    fn a_failed_call_resolves_the_name_again() {
        static CURRENT: Mutex<Vec<std::net::SocketAddr>> = Mutex::new(Vec::new());
        let resolver = AddressCache::with_lookup("node:1", |_| Ok(CURRENT.lock().clone()));
        let client = Client::with_resolver(resolver, &Calling::plain(Duration::from_millis(20)));
        for listener in &[(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap()) {
            *CURRENT.lock() = vec![listener.local_addr().unwrap()];
            listener.set_nonblocking(true).unwrap();
            let mut calls = (0..60).map(|_| client.call::<_, bool>("status", &()));
            assert!(calls.any(|_| listener.accept().is_ok()), "no call connects to the current address");
            client.resolver.confirm();
        }
    }
}
