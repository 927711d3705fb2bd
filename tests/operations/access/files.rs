//! The files of secrets and keys: links, permissions, and paths that are not regular files.

use std::fs;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::{certificates, credentials, serve};

#[test]
fn what_is_no_regular_file_is_not_replaced_by_credentials() {
    let dir = TempDir::new().unwrap();
    let pipe = dir.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    for words in [&["add", "alice", "--file"][..], &["remove", "alice", "--file"]] {
        let ran = credentials(words, &pipe);
        assert_eq!(ran.ended_with(1), Vec::<&str>::new(), "no secret is told");
        ran.complains(&[pipe.to_str().unwrap(), "not a regular file"]);
    }
    credentials(&["cluster"], &pipe).ended_with(1);
    assert!(fs::symlink_metadata(&pipe).unwrap().file_type().is_fifo());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing is left beside it");
}

/// Key material that is right, but not usable here.
#[test]
fn keys_and_certificates_that_cannot_be_used_are_told_what_they_are() {
    const PKCS8: &str = "-----BEGIN ENCRYPTED PRIVATE KEY-----
MIGbMFcGCSqGSIb3DQEFDTBKMCkGCSqGSIb3DQEFDDAcBAjbnJMr5cNjZAICCAAw
DAYIKoZIhvcNAgkFADAdBglghkgBZQMEASoEEGzRhCQ5jvbyh3eqiVqlxxIEQOD2
Azi1otHouv8jsrTtWMbzjB7Osp1a+ideWJAV+m4AEi2dvcQTfQ11zKGezVZQMSmP
tm7344BIwyG1VW1xZ5E=
-----END ENCRYPTED PRIVATE KEY-----
";
    const OLD: &str = "-----BEGIN RSA PRIVATE KEY-----
Proc-Type: 4,ENCRYPTED
DEK-Info: AES-128-CBC,5B1412CFD5C6595837CF1B67C41CAC92

9GKqdnt+tR6QackFgiS6xR10Mux5qRSciJn7JH+UT5R9RbYvXMQhfzRGXWO4ESBl
-----END RSA PRIVATE KEY-----
";
    const SECP256K1: &str = "-----BEGIN PRIVATE KEY-----
MIGEAgEAMBAGByqGSM49AgEGBSuBBAAKBG0wawIBAQQgFSSeXm9NSmF019+zepEH
xfiwTCWplIoNynOG/zmg5xShRANCAATi4Sr2KJWU/paddWtTOoM8JkHNbc83GKSp
qAZZSr7VWHdjXfeP/lDWYIm3EUqUsdvmqKDdokEOOZCDcVekW2j0
-----END PRIVATE KEY-----
";
    let pem = |kind: &str| format!("-----BEGIN {kind}-----\nAAAA\n-----END {kind}-----\n");
    let dir = TempDir::new().unwrap();
    let [ca, cert, key] = ["x-ca.pem", "x.pem", "x.key"].map(|name| dir.path().join(name).to_str().unwrap().to_owned());
    certificates(dir.path(), "x");
    let odd = dir.path().join("odd").to_str().unwrap().to_owned();
    let told = |option: &str, text: &[u8], word: &str| {
        fs::write(&odd, text).unwrap();
        let mut args = vec!["--listen", "127.0.0.1:0"];
        for (name, file) in [("--tls-cert", &cert), ("--tls-key", &key), ("--tls-ca", &ca)] {
            args.extend([name, if name == option { odd.as_str() } else { file.as_str() }]);
        }
        let ran = serve(&args);
        assert_eq!(ran.code, Some(2), "{word}: {}", ran.stderr);
        ran.complains(&[&odd, word]);
    };
    for key in [PKCS8, OLD] {
        told("--tls-key", key.as_bytes(), "is encrypted; Synod cannot prompt for a password: decrypt it with");
    }
    told("--tls-key", SECP256K1.as_bytes(), "unsupported private key type or size");
    told("--tls-key", pem("OPENSSH PRIVATE KEY").as_bytes(), "is in OpenSSH format");
    told("--tls-key", pem("DSA PRIVATE KEY").as_bytes(), "DSA");
    told("--tls-key", pem("PUBLIC KEY").as_bytes(), "expected a private key, got a public key");
    told("--tls-key", pem("CERTIFICATE").as_bytes(), "expected a private key, got a certificate;");
    told("--tls-key", &[0x30, 0x82, 1, 2, 0xff], "DER or PKCS#12");
    told("--tls-cert", pem("PRIVATE KEY").as_bytes(), "are the two files swapped");
    told("--tls-cert", pem("CERTIFICATE REQUEST").as_bytes(), "got a certificate signing request");
    told("--tls-cert", pem("PKCS7").as_bytes(), "PKCS#7");
    told("--tls-ca", pem("PRIVATE KEY").as_bytes(), "expected a certificate, got a private key");
    told("--tls-ca", &[0x30, 0x82, 1, 2, 0xff], "DER or PKCS#12");
    // What is nothing of all that is told as before.
    told("--tls-key", b"nothing", "no private key found");
    told("--tls-cert", b"nothing", "no certificate found");
}

#[test]
fn a_credentials_file_keeps_its_link_its_mode_and_its_owner() {
    use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
    let dir = TempDir::new().unwrap();
    let place = |name: &str| dir.path().join(name);
    fs::create_dir(place("real")).unwrap();
    let (target, link) = (place("real/callers.toml"), place("link.toml"));
    // A link that leads nowhere yet, and counts from where it is.
    symlink("real/callers.toml", &link).unwrap();
    let add = |name: &str| credentials(&["add", name, "--file"], &link);
    add("alice").good();
    let is_link = || fs::symlink_metadata(&link).unwrap().is_symlink();
    assert!(is_link());
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o7777;
    assert_eq!(mode(&target), 0o600, "a new one is private");
    fs::set_permissions(&target, fs::Permissions::from_mode(0o640)).unwrap();
    // Only root can give a file away; everybody else keeps its own.
    let given = chown(&target, Some(12_345), Some(54_321));
    assert!(given.is_ok() || std::env::var_os("CI").is_none(), "no check may be skipped in CI: {given:?}");
    let owner = || fs::metadata(&target).map(|data| (data.uid(), data.gid())).unwrap();
    let before = owner();
    add("bob").good();
    credentials(&["remove", "alice", "--file"], &link).good();
    assert_eq!((is_link(), mode(&target), owner()), (true, 0o640, before));
    assert_eq!(credentials(&["list", "--file"], &target).good(), ["bob  client"]);
    // Links to links, and nothing is left beside the file.
    symlink(&link, place("second")).unwrap();
    credentials(&["add", "carol", "--file"], &place("second")).good();
    assert_eq!(credentials(&["list", "--file"], &target).good(), ["bob  client", "carol  client"]);
    assert_eq!(fs::read_dir(place("real")).unwrap().count(), 1);
    symlink("loop", place("loop")).unwrap();
    credentials(&["add", "dave", "--file"], &place("loop")).ended_with(1);
    // The secret of a cluster is a file of the same kind.
    symlink("real/secret", place("secret")).unwrap();
    credentials(&["cluster"], &place("secret")).good();
    assert_eq!(mode(&place("real/secret")), 0o600);
    credentials(&["cluster"], &place("secret")).ended_with(1);
}

#[test]
fn those_who_write_a_credentials_file_at_the_same_time_lose_nothing() {
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("credentials.toml");
    let names: Vec<String> = (0..8).map(|number| format!("caller-{number}")).collect();
    std::thread::scope(|scope| {
        for name in &names {
            let file = &file;
            scope.spawn(move || credentials(&["add", name, "--file"], file).ended_with(0).len());
        }
    });
    let expected: Vec<String> = names.iter().map(|name| format!("{name}  client")).collect();
    assert_eq!(credentials(&["list", "--file"], &file).good(), expected);
}
