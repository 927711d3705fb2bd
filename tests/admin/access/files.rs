//! The files of secrets and keys: links, permissions, and paths that are not regular files.

use std::fs;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::{certificates, credentials, serve};

#[test]
fn credentials_commands_refuse_non_regular_files() {
    let dir = TempDir::new().unwrap();
    let pipe = dir.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    for words in [&["add", "alice", "--file"][..], &["remove", "alice", "--file"]] {
        let ran = credentials(words, &pipe);
        assert_eq!(ran.assert_exit(1), Vec::<&str>::new(), "no secret is told");
        ran.assert_stderr(&[pipe.to_str().unwrap(), "not a regular file"]);
    }
    credentials(&["cluster"], &pipe).assert_exit(1);
    assert!(fs::symlink_metadata(&pipe).unwrap().file_type().is_fifo());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing is left beside it");
}

/// The key material is well-formed, but of an unsupported kind.
#[test]
fn unusable_keys_and_certificates_get_specific_errors() {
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
    let fails = |option: &str, text: &[u8], word: &str| {
        fs::write(&odd, text).unwrap();
        let mut args = vec!["--listen", "127.0.0.1:0"];
        for (name, file) in [("--tls-cert", &cert), ("--tls-key", &key), ("--tls-ca", &ca)] {
            args.extend([name, if name == option { odd.as_str() } else { file.as_str() }]);
        }
        let ran = serve(&args);
        assert_eq!(ran.code, Some(2), "{word}: {}", ran.stderr);
        ran.assert_stderr(&[&odd, word]);
    };
    for key in [PKCS8, OLD] {
        fails("--tls-key", key.as_bytes(), "is encrypted; Synod cannot prompt for a password: decrypt it with");
    }
    fails("--tls-key", SECP256K1.as_bytes(), "unsupported private key type or size");
    fails("--tls-key", pem("OPENSSH PRIVATE KEY").as_bytes(), "is in OpenSSH format");
    fails("--tls-key", pem("DSA PRIVATE KEY").as_bytes(), "DSA");
    fails("--tls-key", pem("PUBLIC KEY").as_bytes(), "expected a private key, got a public key");
    fails("--tls-key", pem("CERTIFICATE").as_bytes(), "expected a private key, got a certificate;");
    fails("--tls-key", &[0x30, 0x82, 1, 2, 0xff], "DER or PKCS#12");
    fails("--tls-cert", pem("PRIVATE KEY").as_bytes(), "are the two files swapped");
    fails("--tls-cert", pem("CERTIFICATE REQUEST").as_bytes(), "got a certificate signing request");
    fails("--tls-cert", pem("PKCS7").as_bytes(), "PKCS#7");
    fails("--tls-ca", pem("PRIVATE KEY").as_bytes(), "expected a certificate, got a private key");
    fails("--tls-ca", &[0x30, 0x82, 1, 2, 0xff], "DER or PKCS#12");
    // Unrecognized content gets the generic error.
    fails("--tls-key", b"nothing", "no private key found");
    fails("--tls-cert", b"nothing", "no certificate found");
}

#[test]
fn a_credentials_file_keeps_its_link_its_mode_and_its_owner() {
    use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
    let dir = TempDir::new().unwrap();
    let in_dir = |name: &str| dir.path().join(name);
    fs::create_dir(in_dir("real")).unwrap();
    let (target, link) = (in_dir("real/callers.toml"), in_dir("link.toml"));
    // A dangling symlink with a relative target.
    symlink("real/callers.toml", &link).unwrap();
    let add = |name: &str| credentials(&["add", name, "--file"], &link);
    add("alice").success();
    let is_link = || fs::symlink_metadata(&link).unwrap().is_symlink();
    assert!(is_link());
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o7777;
    assert_eq!(mode(&target), 0o600, "a new one is private");
    fs::set_permissions(&target, fs::Permissions::from_mode(0o640)).unwrap();
    // Only root can change a file's owner; for other users the owner stays the same.
    let given = chown(&target, Some(12_345), Some(54_321));
    assert!(given.is_ok() || std::env::var_os("CI").is_none(), "no check may be skipped in CI: {given:?}");
    let owner = || fs::metadata(&target).map(|data| (data.uid(), data.gid())).unwrap();
    let before = owner();
    add("bob").success();
    credentials(&["remove", "alice", "--file"], &link).success();
    assert_eq!((is_link(), mode(&target), owner()), (true, 0o640, before));
    assert_eq!(credentials(&["list", "--file"], &target).success(), ["bob  client"]);
    // A chain of symlinks works, and no temporary file is left.
    symlink(&link, in_dir("second")).unwrap();
    credentials(&["add", "carol", "--file"], &in_dir("second")).success();
    assert_eq!(credentials(&["list", "--file"], &target).success(), ["bob  client", "carol  client"]);
    assert_eq!(fs::read_dir(in_dir("real")).unwrap().count(), 1);
    symlink("loop", in_dir("loop")).unwrap();
    credentials(&["add", "dave", "--file"], &in_dir("loop")).assert_exit(1);
    // The cluster secret's file is handled in the same way.
    symlink("real/secret", in_dir("secret")).unwrap();
    credentials(&["cluster"], &in_dir("secret")).success();
    assert_eq!(mode(&in_dir("real/secret")), 0o600);
    credentials(&["cluster"], &in_dir("secret")).assert_exit(1);
}

#[test]
fn concurrent_credentials_updates_lose_nothing() {
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("credentials.toml");
    let names: Vec<String> = (0..8).map(|number| format!("caller-{number}")).collect();
    std::thread::scope(|scope| {
        for name in &names {
            let file = &file;
            scope.spawn(move || credentials(&["add", name, "--file"], file).assert_exit(0).len());
        }
    });
    let expected: Vec<String> = names.iter().map(|name| format!("{name}  client")).collect();
    assert_eq!(credentials(&["list", "--file"], &file).success(), expected);
}
