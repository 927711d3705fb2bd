//! `synod certs`: creates a certificate authority (CA), and TLS certificates for nodes and clients.

use std::fs::{self, Permissions};
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use clap::Subcommand;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};
use log::error;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData as _, date_time_ymd,
};
use rustls::pki_types::ServerName;
use synod::protocol::text::shell_word;
use tempfile::NamedTempFile;
use x509_parser::pem::parse_x509_pem;

use crate::output::{self, quoted};
use crate::status::Status;

/// The certificates that can be made.
#[derive(Debug, Subcommand)]
pub(crate) enum CertsAction {
    /// Create a certificate authority (CA).
    Init(AuthorityArgs),
    /// Create a node certificate, signed by the CA.
    Node(NodeCertArgs),
    /// Create a client certificate, signed by the CA; nodes with --tls-clients accept it instead of a secret.
    Client(ClientCertArgs),
}

/// A certificate authority to make.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct AuthorityArgs {
    /// Validity of the CA, in days.
    #[arg(long, value_name = "N", default_value_t = 3650, value_parser = crate::duration::days_in(1..=36500))]
    pub(crate) days: u32,

    /// Where its files are written.
    #[command(flatten)]
    pub(crate) write: WriteArgs,
}

/// A node's certificate to make.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct NodeCertArgs {
    /// The file name and the certificate's common name: letters, digits, '-', '_' and '.'.
    #[arg(value_parser = to_file_name)]
    pub(crate) name: String,

    /// A host name or IP address of the node, without port; repeatable.
    #[arg(long = "address", value_name = "HOST|IP", required = true, num_args = 1.., value_parser = to_host)]
    pub(crate) addresses: Vec<String>,

    /// For how long it is signed, and where its files are written.
    #[command(flatten)]
    pub(crate) signed: SignedArgs,
}

/// A caller's certificate to make.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct ClientCertArgs {
    /// The user name, as in the credentials file; also the file name.
    #[arg(value_parser = to_file_name)]
    pub(crate) name: String,

    /// For how long it is signed, and where its files are written.
    #[command(flatten)]
    pub(crate) signed: SignedArgs,
}

/// What all certificates have that the authority signs.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct SignedArgs {
    /// Validity in days, capped at the CA's expiry.
    #[arg(long, value_name = "N", default_value_t = 397, value_parser = crate::duration::days_in(1..=36500))]
    pub(crate) days: u32,

    /// Where its files are written.
    #[command(flatten)]
    pub(crate) write: WriteArgs,
}

/// Where certificates and keys are written.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct WriteArgs {
    /// The directory for the CA and the certificates it signs.
    #[arg(long, value_name = "DIR", default_value = "certs")]
    pub(crate) dir: PathBuf,

    /// Overwrite existing files.
    #[arg(long)]
    pub(crate) replace: bool,
}

/// Parses a file name that does not collide with the CA's files.
fn to_file_name(text: &str) -> Result<String, String> {
    let is_good = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    match text {
        "ca" => Err("'ca' is reserved for the CA's files".to_owned()),
        _ if text.is_empty() || text.starts_with(['.', '-']) || !text.bytes().all(is_good) => {
            Err("use letters, digits, '-', '_' and '.', with a letter or digit first".to_owned())
        }
        _ => Ok(text.to_owned()),
    }
}

/// Parses a host for a certificate.
fn to_host(text: &str) -> Result<String, String> {
    if text.parse::<IpAddr>().is_ok() || ServerName::try_from(text).is_ok() {
        return Ok(text.to_owned());
    }
    Err("expected a host name or IP address, without port or brackets".to_owned())
}

/// The base name of the CA's files.
const AUTHORITY: &str = "ca";

#[derive(Debug, thiserror::Error)]
enum CertsError {
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error("{} already exists; use --replace to overwrite it; nothing was changed", .0.display())]
    Exists(PathBuf),
    #[error("cannot read {}: {source}; create a CA with 'synod certs init'", path.display())]
    NoAuthority { path: PathBuf, source: io::Error },
    #[error("{}: {what}; nothing was changed", path.display())]
    Authority { path: PathBuf, what: String },
    #[error("cannot create the certificate: {0}")]
    Generate(#[from] rcgen::Error),
}

pub(crate) fn run(action: &CertsAction) -> Status {
    let made = match action {
        CertsAction::Init(args) => make_authority(args),
        CertsAction::Node(args) => certify_node(args),
        CertsAction::Client(args) => certify_client(args),
    };
    match made {
        Ok(text) => output::print(&text, "; the files are written"),
        Err(error) => {
            error!("{error}");
            Status::Refused
        }
    }
}

/// Creates a CA, and returns instructions for the operator.
fn make_authority(args: &AuthorityArgs) -> Result<String, CertsError> {
    let files = Files::new(&args.write, AUTHORITY)?;
    let until = days_from_now(args.days);
    let mut params = params(Vec::new(), "Synod certificate authority", until)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = generate_key()?;
    files.write(&params.self_signed(&key)?, &key)?;
    Ok(format!(
        "{} is the new CA certificate, valid until {until}.\n{} is its private key: anyone who has it can issue \
         certificates that your nodes trust, so keep it off their machines.\n\nNext, for each node:\n  synod certs \
         node NAME --address HOST --dir {}\n",
        files.certificate.display(),
        files.key.display(),
        quoted(&args.write.dir)
    ))
}

/// Issues a node certificate, and returns instructions for the operator.
fn certify_node(args: &NodeCertArgs) -> Result<String, CertsError> {
    let usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let (files, authority, until) = issue(&args.signed, &args.name, args.addresses.clone(), usages)?;
    let (certificate, key) = (files.certificate.display(), files.key.display());
    Ok(format!(
        "{certificate} is a certificate for {}, valid until {until}.\n{key} is its private key: give it to this node \
         only.\n\nNext, with these files on the node's machine:\n  synod serve ... --tls-cert {} --tls-key {} \
         --tls-ca {}\n",
        args.addresses.join(" and "),
        quoted(&files.certificate),
        quoted(&files.key),
        quoted(&authority.path)
    ))
}

/// Issues a client certificate, and returns instructions for the operator.
fn certify_client(args: &ClientCertArgs) -> Result<String, CertsError> {
    let ClientCertArgs { name, signed } = args;
    let (files, authority, until) = issue(signed, name, Vec::new(), vec![ExtendedKeyUsagePurpose::ClientAuth])?;
    let (certificate, key, authority) = (files.certificate.display(), files.key.display(), quoted(&authority.path));
    Ok(format!(
        "{certificate} is a certificate for user {name}, valid until {until}.\n{key} is its private key: give it to \
         {name} only.\n\nNext, on the nodes, which must run with --tls-clients {authority}:\n  synod credentials add \
         {}\nand on the client:\n  synod --connect HOST:PORT --tls-ca {authority} --client-cert {}\n",
        shell_word(name),
        quoted(&files.certificate)
    ))
}

/// Issues a certificate signed by the CA. Returns its files, the CA and the expiry date.
fn issue(
    SignedArgs { days, write }: &SignedArgs,
    name: &str,
    addresses: Vec<String>,
    usages: Vec<ExtendedKeyUsagePurpose>,
) -> Result<(Files, Authority, Date), CertsError> {
    let files = Files::new(write, name)?;
    let authority = Authority::read(&write.dir)?;
    let until = days_from_now(*days).min(authority.until);
    let mut params = params(addresses, name, until)?;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = usages;
    let key = generate_key()?;
    files.write(&params.signed_by(&key, &authority.issuer)?, &key)?;
    Ok((files, authority, until))
}

/// Generates a P-256 key. A TLS handshake with P-384, the library's default, takes much longer.
fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// The parameters common to all certificates. Validity starts yesterday, to tolerate clock skew.
fn params(addresses: Vec<String>, name: &str, until: Date) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(addresses)?;
    params.distinguished_name.push(DnType::CommonName, name);
    let midnight =
        |date: Date| date_time_ymd(date.year().into(), date.month().unsigned_abs(), date.day().unsigned_abs());
    params.not_before = midnight(today().yesterday().unwrap_or(Date::MIN));
    params.not_after = midnight(until);
    Ok(params)
}

fn today() -> Date {
    Timestamp::now().to_zoned_datetime(TimeZone::UTC).date()
}

/// The expiry date of a certificate that is valid for `days` days.
fn days_from_now(days: u32) -> Date {
    today().saturating_add(Span::new().days(i64::from(days) + 1))
}

/// A CA, loaded for signing.
struct Authority {
    path: PathBuf,
    issuer: Issuer<'static, KeyPair>,
    until: Date,
}

impl Authority {
    fn read(dir: &Path) -> Result<Self, CertsError> {
        let [path, key_path] = ["pem", "key"].map(|ending| dir.join(format!("{AUTHORITY}.{ending}")));
        let read = |path: &Path| {
            synod_base::text::read_lossy(path)
                // Remove blank lines, because the PEM parser mistakes a blank line for the end of PEM headers.
                .map(|text| text.split_inclusive('\n').filter(|line| !line.trim().is_empty()).collect::<String>())
                .map_err(|source| CertsError::NoAuthority { path: path.to_owned(), source })
        };
        let (certificate, key) = (read(&path)?, read(&key_path)?);
        let unusable = |path: &Path, what: String| CertsError::Authority { path: path.to_owned(), what };
        // Do not pass on the parser's error message, because it may quote the private key.
        let invalid_key =
            |_| unusable(&key_path, "invalid key: expected a PKCS#8 private key in PEM format".to_owned());
        let key = KeyPair::from_pem(&key).map_err(invalid_key)?;
        let invalid = |what: String| unusable(&path, format!("invalid certificate: {what}"));
        let (_, pem) = parse_x509_pem(certificate.as_bytes()).map_err(|error| invalid(error.to_string()))?;
        let parsed = pem.parse_x509().map_err(|error| invalid(error.to_string()))?;
        if !parsed.is_ca() {
            return Err(unusable(&path, "not a CA certificate".to_owned()));
        }
        if parsed.public_key().raw != key.subject_public_key_info() {
            return Err(unusable(&key_path, format!("this key does not match {}", path.display())));
        }
        let until = Timestamp::from_second(parsed.validity().not_after.timestamp()).unwrap_or(Timestamp::MAX);
        let until = until.to_zoned_datetime(TimeZone::UTC).date();
        if until <= today() {
            let what =
                format!("this CA is only valid until {until}; create a new one with 'synod certs init --replace'");
            return Err(unusable(&path, what));
        }
        let issuer = Issuer::from_ca_cert_pem(&certificate, key).map_err(|error| invalid(error.to_string()))?;
        Ok(Self { path, issuer, until })
    }
}

/// The files of a certificate and its key. Each is written atomically.
struct Files {
    certificate: PathBuf,
    key: PathBuf,
    replaces: bool,
}

impl Files {
    /// Creates the directory. Fails if the files exist and must not be replaced.
    fn new(WriteArgs { dir, replace }: &WriteArgs, name: &str) -> Result<Self, CertsError> {
        let [certificate, key] = ["pem", "key"].map(|ending| dir.join(format!("{name}.{ending}")));
        if !replace && let Some(found) = [&certificate, &key].into_iter().find(|path| path.exists()) {
            return Err(CertsError::Exists(found.clone()));
        }
        fs::create_dir_all(dir).map_err(|source| CertsError::Io { path: dir.clone(), source })?;
        Ok(Self { certificate, key, replaces: *replace })
    }

    fn write(&self, certificate: &Certificate, key: &KeyPair) -> Result<(), CertsError> {
        // Both temporary files are complete before either is renamed.
        let key = Self::prepare(&self.key, &key.serialize_pem(), 0o600)?;
        let certificate = Self::prepare(&self.certificate, &certificate.pem(), 0o644)?;
        self.persist(key, &self.key)?;
        self.persist(certificate, &self.certificate)
    }

    /// Writes and syncs a temporary file in the target's directory.
    fn prepare(path: &Path, text: &str, mode: u32) -> Result<NamedTempFile, CertsError> {
        let dir = path.parent().unwrap_or_else(|| Path::new("."));
        let write = || -> io::Result<NamedTempFile> {
            let mut file = NamedTempFile::new_in(dir)?;
            file.write_all(text.as_bytes())?;
            // Keep the owner of the old file, so that a node can still read the file after root has replaced it.
            if let Ok(old) = fs::metadata(path)
                && rustix::process::geteuid().is_root()
            {
                fchown(&file, Some(old.uid()), Some(old.gid()))?;
            }
            file.as_file().set_permissions(Permissions::from_mode(mode))?;
            file.as_file().sync_all()?;
            Ok(file)
        };
        write().map_err(|source| CertsError::Io { path: path.to_owned(), source })
    }

    fn persist(&self, file: NamedTempFile, path: &Path) -> Result<(), CertsError> {
        let kept = if self.replaces { file.persist(path) } else { file.persist_noclobber(path) };
        kept.map(drop).map_err(|failed| match failed.error.kind() {
            io::ErrorKind::AlreadyExists => CertsError::Exists(path.to_owned()),
            _ => CertsError::Io { path: path.to_owned(), source: failed.error },
        })
    }
}

pub(crate) const EXAMPLES: &str = "\
Example for three machines, run on one of them or on your own:
  synod certs init
  synod certs node node1 --address 10.0.0.1
  synod certs node node2 --address 10.0.0.2 node2.example.org
  synod certs node node3 --address 10.0.0.3
Then copy ca.pem and each node's two files to its machine, and pass them to 'synod serve'.
Do not copy the CA's private key, ca.key.";
