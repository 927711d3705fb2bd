//! Every input file is read correctly in the encodings and line endings that editors produce.

use std::fs;

use super::Workdir;
use crate::support::ports::Ports;

type Encode = fn(&str) -> Vec<u8>;

const FORMS: [(&str, Encode); 7] = [
    ("BOM", |text| format!("\u{feff}{text}").into()),
    ("CRLF", |text| text.replace('\n', "\r\n").into()),
    ("CR", |text| text.replace('\n', "\r").into()),
    ("UTF-16LE", |text| {
        format!("\u{feff}{text}").replace('\n', "\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect()
    }),
    ("UTF-16BE", |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect()),
    ("blank lines", |text| format!("\n{}", text.replace('\n', "\n\n")).into()),
    ("no final newline", |text| text.trim_end().into()),
];

#[test]
fn every_file_type_is_read_with_any_supported_encoding_and_line_ending() {
    let (work, ports) = (Workdir::new(), Ports::take(1));
    let (port, root) = (ports.first(), env!("CARGO_MANIFEST_DIR"));
    work.run(&format!(
        "synod credentials add ann | sed -n 1p > secret; synod credentials cluster
         synod certs init; synod certs client ann
         synod certs node n --address 127.0.0.1; synod lab new lab; mkdir -p .config/synod
         cp '{root}/tests/data/histories/valid/board_of_many.jsonl' history; cp '{root}/tests/traces/B_wins.jsonl' trace"
    ))
    .assert_exit(0);
    work.write("cluster", format!("[members]\n1 = \"127.0.0.1:{port}\"\n"));
    work.write("servers", format!("1 127.0.0.1 1 2 {port}\n"));
    let context = format!("connect = [\"127.0.0.1:{port}\"]\ntls_ca = \"../../certs/ca.pem\"\n");
    work.write(".config/synod/config.toml", format!("context = \"c\"\n[contexts.c]\n{context}"));
    work.write("script", "get é\nget etcd\nget consul\n");
    work.write("export", "{\"key\": \"é\", \"value\": 1}\n{\"post\": \"p\"}\n");
    work.write("etcd", "{\"header\": {},\n\"kvs\": [{\"key\": \"ZXRjZA==\", \"value\": \"Mg==\"}]}\n");
    work.write("consul", "[\n{\"key\": \"consul\", \"flags\": 0, \"value\": \"Mw==\"}\n]\n");
    let names = "secret credentials.toml cluster.secret certs/ca.pem certs/ca.key certs/n.pem certs/n.key certs/ann.pem \
                 certs/ann.key lab/lab.toml history trace cluster servers .config/synod/config.toml script export etcd consul";
    let originals: Vec<_> = names.split(' ').map(|name| (name, work.read(name))).collect();
    for (form, encode) in FORMS {
        originals.iter().for_each(|(name, text)| work.write(name, encode(text)));
        let node = work.start(
            "exec synod serve --id 1 --new --cluster servers --data data --credentials credentials.toml --cluster-secret \
             cluster.secret --tls-cert certs/n.pem --tls-key certs/n.key --tls-ca certs/ca.pem --tls-clients \
             certs/ca.pem --until-stdin-closes 2> log",
        );
        work.wait_for("log", "listens on");
        let ran = work.run(&format!(
            "synod config serve --id 1 --cluster cluster | grep -q 127.0.0.1:{port}
             synod check history; synod diagram --from trace --client-cert certs/ann.pem
             synod grade lab --case nothing 2>&1 | grep -q 'unknown case'
             synod certs node other --address localhost --replace
             for file in export etcd consul; do synod import --client-cert certs/ann.pem $file; done
             SYNOD_SECRET_FILE=secret synod --user ann -f script; synod --client-cert certs/ann.pem < script"
        ));
        assert!(ran.code == Some(0) && ran.stdout.ends_with("1\n2\n3\n1\n2\n3\n"), "{form}: {ran:?}");
        drop(node);
        fs::remove_dir_all(work.path("data")).unwrap();
        work.write("log", "");
    }
}

#[test]
fn an_encoding_error_reports_the_file_and_line() {
    let work = Workdir::new();
    work.write("latin", b"\n# caf\xe9\n");
    for command in ["serve --id 1 --cluster", "credentials list --file", "grade", "diagram --from", "explore"] {
        let ran = work.run(&format!("synod {command} latin"));
        assert_ne!(ran.code, Some(0));
        ran.assert_stderr(&["latin", "line 2 is not valid UTF-8"]);
    }
}

#[test]
fn utf16_without_a_byte_order_mark_is_refused() {
    let work = Workdir::new();
    work.write("wide", Vec::from_iter("{\"post\": \"p\"}\n".encode_utf16().flat_map(u16::to_le_bytes)));
    for command in ["serve --id 1 --cluster", "credentials list --file", "diagram --from", "check", "import"] {
        let ran = work.run(&format!("synod {command} wide"));
        assert_ne!(ran.code, Some(0));
        ran.assert_stderr(&["wide", "line 1 contains NUL", "save the file as UTF-8"]);
    }
}
