//! Parsers of node addresses, for options and the context file.

use crate::node::UNIX;

/// The operating system's limit on the length of a Unix socket path, in bytes.
const MAX_SOCKET_PATH: usize = if cfg!(target_os = "linux") { 107 } else { 103 };

/// Parses the address at which a client calls a node: `HOST:PORT` or `unix:PATH`.
pub fn to_called_address(text: &str) -> Result<String, String> {
    let text = text.trim();
    match text.strip_prefix(UNIX) {
        None => to_address(text),
        Some("") => Err("missing socket path; expected e.g. unix:/run/synod/synod.sock".to_owned()),
        Some(path) if path.len() > MAX_SOCKET_PATH => {
            Err(format!("socket path too long: {} bytes, at most {MAX_SOCKET_PATH} allowed", path.len()))
        }
        Some(_) => Ok(text.to_owned()),
    }
}

/// Parses a node's `HOST:PORT`; port 0 is rejected.
pub fn to_address(text: &str) -> Result<String, String> {
    match to_listen_address(text)? {
        address if address.ends_with(":0") => Err("port 0 is only valid for listening".to_owned()),
        address => Ok(address),
    }
}

/// Parses a listen address, where port 0 means any free port. An IPv6 host needs brackets. Surrounding spaces, as in a
/// list, are trimmed.
pub fn to_listen_address(text: &str) -> Result<String, String> {
    let text = text.trim();
    if let Some((scheme, _)) = text.split_once("://") {
        let tls = if scheme == "https" { "; use --tls-ca to connect with TLS" } else { "" };
        return Err(format!("remove '{scheme}://': expected HOST:PORT, e.g. 127.0.0.1:8000{tls}"));
    }
    let (host, port) = text.rsplit_once(':').ok_or("expected HOST:PORT, e.g. 127.0.0.1:8000")?;
    if host.is_empty() {
        return Err("missing host; expected HOST:PORT, e.g. 127.0.0.1:8000".to_owned());
    }
    if host.contains(char::is_whitespace) {
        return Err(format!("host '{host}' contains a space; separate addresses with commas"));
    }
    if host.contains(['/', '@', '?', '#']) {
        return Err("an address has no user name, path or query; expected HOST:PORT, e.g. 127.0.0.1:8000".to_owned());
    }
    if host.contains(':') && !(host.starts_with('[') && host.ends_with(']')) {
        return Err("an IPv6 host needs brackets, as in [::1]:8000".to_owned());
    }
    match to_number(port) {
        // Reject leading zeros in the port, so that each address has only one spelling.
        Some(number) if number <= 65535 && number.to_string() == port => Ok(text.to_owned()),
        _ => Err(format!("the port must be a number up to 65535, not '{port}'")),
    }
}

/// Parses digits only; `parse` alone would accept `+5`.
pub fn to_number(text: &str) -> Option<u32> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}
