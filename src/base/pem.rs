//! Advice for key and certificate files that TLS cannot use.

/// The advice for a certificate of a version that TLS libraries refuse.
pub const TOO_OLD: &str = "X.509 version 1 certificates cannot name a host, so version 3 is required: sign it again with 'openssl \
         x509 -req -extfile FILE', where FILE has the line 'subjectAltName = DNS:HOST' or 'subjectAltName = IP:ADDRESS'";

/// A list of unsupported PEM formats. Each pair holds the format's first line and the advice for the operator.
type Forms = &'static [(&'static str, &'static str)];

const KEYS: Forms = &[
    ("-----BEGIN CERTIFICATE-----", "expected a private key, got a certificate; are the two files swapped?"),
    (
        "-----BEGIN OPENSSH PRIVATE KEY-----",
        "the private key is in OpenSSH format: convert a copy with 'ssh-keygen -p -N \"\" -m PKCS8 -f FILE'",
    ),
    ("-----BEGIN DSA PRIVATE KEY-----", "DSA keys are obsolete in TLS: use RSA, ECDSA or Ed25519"),
    ("-----BEGIN PUBLIC KEY-----", "expected a private key, got a public key"),
    ("-----BEGIN RSA PUBLIC KEY-----", "expected a private key, got a public key"),
    (
        "-----BEGIN CERTIFICATE REQUEST-----",
        "expected a private key, got a certificate signing request; use the key that created the request",
    ),
];

const CERTIFICATES: Forms = &[
    (
        "-----BEGIN CERTIFICATE REQUEST-----",
        "expected a certificate, got a certificate signing request; have a CA sign it",
    ),
    (
        "-----BEGIN NEW CERTIFICATE REQUEST-----",
        "expected a certificate, got a certificate signing request; have a CA sign it",
    ),
    (
        "-----BEGIN TRUSTED CERTIFICATE-----",
        "the certificate is in OpenSSL's trusted certificate format: convert it with 'openssl x509 -in FILE'",
    ),
    (
        "-----BEGIN PKCS7-----",
        "the certificates are in PKCS#7 format: convert them with 'openssl pkcs7 -in FILE -print_certs'",
    ),
    ("PRIVATE KEY-----", "expected a certificate, got a private key; are the two files swapped?"),
];

/// The advice for a private key that is encrypted with a password; `None` if it is not.
#[must_use]
pub fn encrypted(bytes: &[u8]) -> Option<&'static str> {
    let text = String::from_utf8_lossy(bytes);
    let has = |what: &str| text.lines().any(|line| line.trim() == what);
    let is_old = text.lines().any(|line| {
        line.strip_prefix("Proc-Type:")
            .is_some_and(|rest| rest.trim_start().starts_with('4') && rest.contains("ENCRYPTED"))
    });
    (is_old || has("-----BEGIN ENCRYPTED PRIVATE KEY-----")).then_some(
        "the private key is encrypted; Synod cannot prompt for a password: decrypt it with 'openssl pkey -in FILE -out \
         NEWFILE', and protect the new file",
    )
}

/// The advice for a file that has one of the PEM headers in `forms`, which TLS cannot use.
fn advice_for(bytes: &[u8], forms: Forms) -> Option<&'static str> {
    let text = String::from_utf8_lossy(bytes);
    let found = forms.iter().find(|(begins, _)| text.lines().any(|line| line.trim().ends_with(begins)));
    if found.is_none() && bytes.first() == Some(&0x30) {
        return Some(
            "this is DER or PKCS#12, not PEM: convert it with 'openssl x509 -inform DER', 'openssl pkey -inform DER' or \
             'openssl pkcs12 -nodes'",
        );
    }
    found.map(|(_, what)| *what)
}

/// The advice for a file without a PEM certificate, if it holds a known format that TLS cannot use.
#[must_use]
pub fn not_a_certificate(bytes: &[u8]) -> Option<&'static str> {
    advice_for(bytes, CERTIFICATES)
}

/// The advice for a file without a PEM private key, if it holds a known format that TLS cannot use.
#[must_use]
pub fn not_a_key(bytes: &[u8]) -> Option<&'static str> {
    advice_for(bytes, KEYS)
}
