//! Loads and checks a server's certificate and key files.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::RwLock;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};
use synod_base::pem::{TOO_OLD, encrypted, not_a_certificate, not_a_key};
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;
use x509_parser::x509::X509Version;

/// The prefix added to a client's name if the client presents a server certificate, as nodes do. The prefix keeps a
/// node from acting as a user with the same name. It cannot clash with an HTTP Basic user name, which never contains a
/// colon.
pub const OF_SERVER: &str = "node:";

/// Why the files of a TLS server cannot be used. Every message names the file.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The file is not PEM, or its PEM is malformed.
    #[error("{}: malformed PEM: {source}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The parser's error.
        source: pem::Error,
    },
    /// The file does not hold a certificate or a key, as it should.
    #[error("{}: no {what} found; expected {begins}", path.display())]
    Missing {
        /// The file.
        path: PathBuf,
        /// The missing item.
        what: &'static str,
        /// The first line of the PEM that is missing.
        begins: &'static str,
    },
    /// The file holds a certificate or key in a form that the server cannot use.
    #[error("{}: {what}", path.display())]
    Form {
        /// The file.
        path: PathBuf,
        /// A description of the unsupported format, with advice for the operator.
        what: &'static str,
    },
    /// The certificate has expired.
    #[error("{}: the certificate expired on {at}; renew it, for example with 'synod certs node'", path.display())]
    Expired {
        /// The file.
        path: PathBuf,
        /// When it expired.
        at: String,
    },
    /// The certificate is not valid yet.
    #[error("{}: the certificate is not valid until {at}; check the system clock", path.display())]
    TooEarly {
        /// The file.
        path: PathBuf,
        /// When it becomes valid.
        at: String,
    },
    /// The key belongs to another certificate.
    #[error(
        "{}: the private key does not match the first certificate in {}; the node's certificate must come before the \
         CA certificates",
        key.display(),
        certificates.display()
    )]
    Mismatch {
        /// The file with the certificates.
        certificates: PathBuf,
        /// The file with the key.
        key: PathBuf,
    },
    /// The certificates and the key cannot be used together, or one of them cannot be used at all.
    #[error("cannot use the certificate {} with the key {}: {source}", certificates.display(), key.display())]
    Unusable {
        /// The file with the certificates.
        certificates: PathBuf,
        /// The file with the key.
        key: PathBuf,
        /// The error of the TLS library.
        source: rustls::Error,
    },
    /// The node's peers would reject the certificate.
    #[error(
        "{}: the other nodes would reject this certificate ({source}); it must name this node's host, and be signed by \
         a CA that was in --tls-ca when this node started",
        path.display()
    )]
    Untrusted {
        /// The file.
        path: PathBuf,
        /// The error of the TLS library.
        source: rustls::Error,
    },
    /// A certificate of the clients' authority cannot be used.
    #[error("{}: not a usable CA certificate: {source}", path.display())]
    Authority {
        /// The file.
        path: PathBuf,
        /// The error of the TLS library.
        source: VerifierBuilderError,
    },
}

/// The certificate and the private key that a [`Server`](super::Server) shows its clients, with TLS 1.2 and 1.3. Both
/// can be read again while the server runs: new connections then get the new certificate, and the others continue.
/// Clones share the certificate.
#[derive(Clone)]
pub struct ServerCertificate(Arc<Inner>);

struct Inner {
    files: Files,
    loaded: RwLock<Loaded>,
}

/// The paths of the certificates and the key.
struct Files {
    certificates: PathBuf,
    key: PathBuf,
    /// The authorities of the clients' certificates, if clients may show one.
    client_authorities: Option<PathBuf>,
}

/// The parsed content of the files.
struct Loaded {
    config: Arc<ServerConfig>,
    certificate: CertificateDer<'static>,
    intermediates: Vec<CertificateDer<'static>>,
    /// When the certificate becomes valid, and when it expires.
    validity: [ASN1Time; 2],
    /// The CA certificates that peers trust.
    authorities: Vec<CertificateDer<'static>>,
    /// When the first certificate of the chain expires, in seconds since 1970.
    chain_expiry: i64,
}

impl ServerCertificate {
    /// Reads a certificate and its key. `certificates` holds the chain, the server's own certificate first. `key` holds
    /// the private key (PKCS#8, PKCS#1 or SEC1). Both are PEM files.
    ///
    /// # Errors
    ///
    /// A file cannot be read or holds the wrong items, or the key does not belong to the certificate.
    pub fn read(certificates: &Path, key: &Path) -> Result<Self, TlsError> {
        Self::of(Files { certificates: certificates.to_owned(), key: key.to_owned(), client_authorities: None })
    }

    /// Like [`ServerCertificate::read`], but clients may show a certificate that one of those in `authorities` has signed: see
    /// [`Request::certified`](super::Request::certified). A client with a certificate of another authority gets no
    /// connection.
    ///
    /// # Errors
    ///
    /// The same as for [`ServerCertificate::read`].
    pub fn read_for_clients_of(certificates: &Path, key: &Path, authorities: &Path) -> Result<Self, TlsError> {
        let client_authorities = Some(authorities.to_owned());
        Self::of(Files { certificates: certificates.to_owned(), key: key.to_owned(), client_authorities })
    }

    fn of(files: Files) -> Result<Self, TlsError> {
        let loaded = RwLock::new(Loaded::read(&files)?);
        Ok(Self(Arc::new(Inner { files, loaded })))
    }

    /// Reloads without a check for the peers.
    #[cfg(test)]
    pub(crate) fn reload(&self) -> Result<(), TlsError> {
        self.reload_if(|_| Ok(()))
    }

    /// Reads the same files again.
    ///
    /// The node's peers trust these CA certificates (DER), and connect to this host.
    ///
    /// # Errors
    ///
    /// The same as for [`ServerCertificate::read`], or the new certificate is not valid now, or the peers would reject it.
    /// The old certificate then stays in use.
    pub fn reload_for_peers(&self, authorities: &[&[u8]], host: Option<&str>) -> Result<(), TlsError> {
        // The host name is checked only if the current certificate has it; otherwise the peers connect by another name.
        let name = host.filter(|host| self.names(host)).and_then(|host| ServerName::try_from(host).ok());
        self.reload_if(|new| {
            let own = ParsedCertificate::try_from(&new.certificate)?;
            new.verify(authorities)?;
            name.map_or(Ok(()), |name| verify_server_name(&own, &name))
        })
    }

    fn reload_if(&self, verify: impl FnOnce(&Loaded) -> Result<(), rustls::Error>) -> Result<(), TlsError> {
        let (mut new, path) = (Loaded::read(&self.0.files)?, &self.0.files.certificates);
        new.check(path)?;
        verify(&new).map_err(|source| TlsError::Untrusted { path: path.clone(), source })?;
        let mut loaded = self.0.loaded.write();
        new.set_authorities(loaded.authorities.clone());
        *loaded = new;
        Ok(())
    }

    /// Sets the CA certificates (DER) that peers trust, for [`ServerCertificate::expires_in`].
    pub fn set_authorities(&self, authorities: &[&[u8]]) {
        self.0.loaded.write().set_authorities(authorities.iter().map(|der| der.to_vec().into()).collect());
    }

    /// Checks whether the certificate is valid now. The server presents it in any case, and clients decide.
    ///
    /// # Errors
    ///
    /// The certificate has expired, or is not valid yet.
    pub fn check(&self) -> Result<(), TlsError> {
        self.0.loaded.read().check(&self.0.files.certificates)
    }

    /// Whether the certificate is valid for this host name.
    #[must_use]
    pub fn names(&self, host: &str) -> bool {
        let loaded = self.0.loaded.read();
        let (Ok(certificate), Ok(name)) =
            (ParsedCertificate::try_from(&loaded.certificate), ServerName::try_from(host))
        else {
            return false;
        };
        verify_server_name(&certificate, &name).is_ok()
    }

    /// The seconds until the certificate, an intermediate or their CA expires; negative if one has.
    #[must_use]
    pub fn expires_in(&self) -> i64 {
        self.0.loaded.read().chain_expiry.saturating_sub(now())
    }

    /// The configuration for a new connection.
    pub(super) fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.0.loaded.read().config)
    }
}

impl fmt::Debug for ServerCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Certified({})", self.0.files.certificates.display())
    }
}

/// The time in seconds since 1970.
fn now() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_secs()).unwrap_or(i64::MAX)
}

impl Loaded {
    fn read(files: &Files) -> Result<Self, TlsError> {
        let chain = certificates(&files.certificates)?;
        let key = private_key(&files.key)?;
        let (certificate, intermediates) = (chain[0].clone(), chain[1..].to_vec());
        let malformed = |_| TlsError::Form { path: files.certificates.clone(), what: "malformed first certificate" };
        let (_, parsed) = parse_x509_certificate(&certificate).map_err(malformed)?;
        if let Some(what) = (parsed.version() != X509Version::V3).then_some(TOO_OLD) {
            return Err(TlsError::Form { path: files.certificates.clone(), what });
        }
        let validity = [parsed.validity().not_before, parsed.validity().not_after];
        let config = configure(files, chain, key)?;
        let chain_expiry = intermediates.iter().filter_map(expiry).fold(validity[1].timestamp(), i64::min);
        Ok(Self { config, certificate, intermediates, validity, authorities: Vec::new(), chain_expiry })
    }

    /// Checks that one of these CAs has signed the chain.
    fn verify(&self, authorities: &[&[u8]]) -> Result<(), rustls::Error> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.iter().map(|der| CertificateDer::from(*der)));
        let algorithms = crypto_provider().signature_verification_algorithms.all;
        let own = ParsedCertificate::try_from(&self.certificate)?;
        verify_server_cert_signed_by_trust_anchor(&own, &roots, &self.intermediates, UnixTime::now(), algorithms)
    }

    fn set_authorities(&mut self, authorities: Vec<CertificateDer<'static>>) {
        // Keep only the CAs that verify the chain. During a CA rotation other CAs are trusted too, and may even have
        // the same name.
        let issuers = authorities.iter().filter(|authority| self.verify(&[authority]).is_ok());
        self.chain_expiry = self.chain_expiry.min(issuers.filter_map(expiry).max().unwrap_or(i64::MAX));
        self.authorities = authorities;
    }

    fn check(&self, path: &Path) -> Result<(), TlsError> {
        let (path, [begins, expires]) = (path.to_owned(), self.validity);
        let date = |time: ASN1Time| time.to_datetime().date().to_string();
        if expires.timestamp() < now() {
            return Err(TlsError::Expired { path, at: date(expires) });
        }
        if begins.timestamp() > now() {
            return Err(TlsError::TooEarly { path, at: date(begins) });
        }
        Ok(())
    }
}

fn expiry(certificate: &CertificateDer<'_>) -> Option<i64> {
    Some(parse_x509_certificate(certificate).ok()?.1.validity().not_after.timestamp())
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let bytes = read(path)?;
    let form = |what| TlsError::Form { path: path.to_owned(), what };
    // Encryption is checked first, because an encrypted key in the old format would look malformed below.
    if let Some(what) = encrypted(&bytes) {
        return Err(form(what));
    }
    let key = PrivateKeyDer::from_pem_slice(&bytes).map_err(|source| match source {
        pem::Error::NoItemsFound => not_a_key(&bytes).map_or_else(
            || TlsError::Missing { path: path.to_owned(), what: "private key", begins: "-----BEGIN PRIVATE KEY-----" },
            form,
        ),
        source => TlsError::Damaged { path: path.to_owned(), source },
    })?;
    if rustls::crypto::ring::sign::any_supported_type(&key).is_err() {
        return Err(form(
            "unsupported private key type or size: use RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or \
             Ed25519 ('openssl genpkey -algorithm ed25519')",
        ));
    }
    Ok(key)
}

/// The provider of every TLS configuration, whatever default the program has installed.
#[expect(deprecated, reason = "for its lack of post-quantum key exchange; Cargo.toml explains the choice")]
pub(super) fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn configure(
    files: &Files,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<ServerConfig>, TlsError> {
    let (certificates_path, key_path) = (&files.certificates, &files.key);
    let unusable = |source| {
        let (certificates, key) = (certificates_path.clone(), key_path.clone());
        match source {
            rustls::Error::InconsistentKeys(_) => TlsError::Mismatch { certificates, key },
            source => TlsError::Unusable { certificates, key, source },
        }
    };
    let provider = crypto_provider();
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(unusable)?;
    let builder = match &files.client_authorities {
        None => builder.with_no_client_auth(),
        Some(path) => {
            let unusable = |source| TlsError::Authority { path: path.clone(), source };
            let mut roots = RootCertStore::empty();
            for root in certificates(path)? {
                roots.add(root).map_err(|_| unusable(VerifierBuilderError::NoRootAnchors))?;
            }
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
            let verifier = verifier.allow_unauthenticated().build();
            builder.with_client_cert_verifier(verifier.map_err(unusable)?)
        }
    };
    let mut config = builder.with_single_cert(chain, key).map_err(unusable)?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// The certificates in a PEM file, at least one.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let bytes = read(path)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&bytes).collect();
    match found {
        Ok(found) if found.is_empty() => Err(not_a_certificate(&bytes).map_or_else(
            || TlsError::Missing { path: path.to_owned(), what: "certificate", begins: "-----BEGIN CERTIFICATE-----" },
            |what| TlsError::Form { path: path.to_owned(), what },
        )),
        Ok(found) => Ok(found),
        Err(source) => Err(TlsError::Damaged { path: path.to_owned(), source }),
    }
}

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    synod_base::text::read_lossy(path)
        .map(String::into_bytes)
        .map_err(|source| TlsError::Unreadable { path: path.to_owned(), source })
}

/// The common name in a client's certificate; `None` unless there is exactly one. The name in a server certificate gets
/// the prefix [`OF_SERVER`].
pub(super) fn client_name(certificate: &[u8]) -> Option<Arc<str>> {
    let (_, certificate) = parse_x509_certificate(certificate).ok()?;
    let mut names = certificate.subject().iter_common_name();
    let name = names.next().filter(|_| names.next().is_none())?.as_str().ok()?;
    let usage = certificate.extended_key_usage().ok()?;
    let is_server = usage.is_some_and(|usage| usage.value.server_auth);
    Some(if is_server { format!("{OF_SERVER}{name}").into() } else { name.into() })
}
