//! The invariants of `docs/internals/architecture.md` that crate boundaries cannot enforce.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Sources of I/O and nondeterminism, which no protocol and no method of one may use.
const IMPURE: [&str; 13] = [
    "std::net",
    "std::thread",
    "std::fs",
    "std::env",
    "std::process",
    "Instant",
    "SystemTime",
    "HashMap",
    "HashSet",
    "tiny_http",
    "ureq",
    "rand::rng",
    "getrandom",
];

#[test]
fn protocols_use_no_io_clock_or_nondeterminism() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut looked_at = 0;
    for folder in ["api", "protocol", "server/methods"] {
        // The mutant switches are thread-local, and not part of any protocol.
        let mutants = root.join(folder).join("mutants");
        for file in
            rust_files(&root.join(folder)).into_iter().filter(|file| !file.with_extension("").starts_with(&mutants))
        {
            let text = fs::read_to_string(&file).unwrap();
            looked_at += 1;
            for (number, line) in text.lines().enumerate().filter(|(_, line)| !line.trim_start().starts_with("//")) {
                for name in IMPURE {
                    assert!(!line.contains(name), "{}:{}: names {name}", file.display(), number + 1);
                }
            }
        }
    }
    assert!(looked_at > 5, "only {looked_at} files were looked at");
}

/// The comment line below which a file defines its rule functions, which alone may use `mutant!`.
const RULES: &str = "// The rules. Each `mutant!` breaks one on purpose";

/// Handlers read like the paper only if the deliberate defects (`mutant!`) are confined to separate rule functions.
#[test]
fn mutants_occur_only_in_named_rules() {
    let mut switches = 0;
    for file in rust_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src")) {
        let text = fs::read_to_string(&file).unwrap();
        switches += text.matches("mutant!(").count();
        if file.ends_with("mutants.rs") {
            continue;
        }
        for line in text.lines().filter(|line| line.contains("mutant!(")) {
            let is_statement = line.trim_start().trim_start_matches("synod_protocol::").starts_with("mutant!(");
            assert!(is_statement && line.contains(" => "), "{}: make this a statement: {line}", file.display());
        }
        if !file.ends_with("rules.rs") {
            let main_path = text.split(RULES).next().unwrap();
            assert!(!main_path.contains("mutant!("), "{}: move the mutant into a named rule", file.display());
        }
    }
    assert!(switches > 200, "only {switches} switches were found");
}

/// The modules of the server's crate, each with those that it may import. A module is listed before those it imports.
const MODULES: [(&str, &[&str]); 9] = [
    ("startup", &["web", "rpc", "node", "methods"]),
    ("web", &["control", "rpc", "api", "guide", "node"]),
    ("control", &["api", "rpc"]),
    ("api", &["rpc"]),
    ("rpc", &["formats", "node", "methods"]),
    ("formats", &[]),
    ("node", &["methods"]),
    ("methods", &[]),
    ("guide", &[]),
];

#[test]
fn the_servers_modules_form_no_cycle() {
    for (number, (folder, below)) in MODULES.iter().enumerate() {
        let is_later = |name: &&str| MODULES[number + 1..].iter().any(|(later, _)| later == name);
        assert!(below.iter().all(is_later), "{folder} and something that it may name form a circle");
    }
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/server");
    let mut looked_at = 0;
    for (folder, below) in MODULES {
        let mut files = rust_files(&source.join(folder));
        files.extend(Some(source.join(format!("{folder}.rs"))).filter(|file| file.exists()));
        assert!(!files.is_empty(), "the module {folder} does not exist");
        for file in files {
            let text = fs::read_to_string(&file).unwrap();
            let code = without_tests(&text);
            looked_at += 1;
            for (number, line) in code.lines().enumerate().filter(|(_, line)| !line.trim_start().starts_with("//")) {
                for named in line.split("crate::").skip(1) {
                    let named: String = named.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
                    let is_folder = MODULES.iter().any(|(known, _)| *known == named);
                    assert!(
                        !is_folder || named == folder || below.contains(&&*named),
                        "{}:{}: {folder} names {named}, and may not",
                        file.display(),
                        number + 1
                    );
                }
            }
        }
    }
    assert!(looked_at > 50, "only {looked_at} files were looked at");
}

/// The modules of the protocols' crate. Each may import only those before it, and [`SHARED`].
const LAYERS: &str = "config capacity method wire clock quorum description restart_count cluster paxos service log \
                      bully eventual register overlay tpc registry strong recovery durable answer ask host delivery \
                      leaderless unreplicated trace mutants";
/// The modules that any layer may import, even a lower one: those whose types have a variant or field for each
/// protocol, such as `Message` and `Record`.
const SHARED: [&str; 8] =
    ["answer", "ask", "durable", "log::members", "recovery::message", "recovery::state", "registry", "mutants"];

#[test]
fn the_protocols_modules_are_layered() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/protocol");
    let layer = |path: &str| LAYERS.split(' ').position(|name| path.split([':', '/', '.']).next() == Some(name));
    let mut imports = 0;
    for file in rust_files(&source) {
        let relative = file.strip_prefix(&source).unwrap().to_str().unwrap();
        if ["lib.rs", "testing.rs"].contains(&relative) {
            continue;
        }
        let own = layer(relative).unwrap_or_else(|| panic!("{relative} has no layer"));
        let root = "super::".repeat(relative.split('/').count());
        let import = regex::Regex::new(&format!(r"[^:\w](?:crate::|{root})(\w+(?:::\w+)?|\{{.*\}})")).unwrap();
        let text = fs::read_to_string(&file).unwrap();
        for line in without_tests(&text).lines().filter(|line| !line.trim_start().starts_with("//")) {
            for path in
                import.captures_iter(line).flat_map(|found| found.extract::<1>().1[0].split(['{', ' ', ',', '}']))
            {
                imports += usize::from(layer(path).is_some());
                let is_allowed = layer(path) <= Some(own) || SHARED.iter().any(|shared| path.starts_with(shared));
                assert!(is_allowed, "{relative} imports {path}, which is above it");
            }
        }
    }
    assert!(imports > 200, "only {imports} imports were found");
}

#[test]
fn the_client_compiles_no_protocol() {
    let manifest = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("src/client/Cargo.toml")).unwrap();
    let crates = Vec::from_iter(manifest.lines().filter_map(|line| line.strip_prefix("synod-")?.split('.').next()));
    assert_eq!(crates, ["api", "base", "xmlrpc", "testkit"]);
}

#[test]
fn the_operators_subcommands_do_not_import_the_shell() {
    let files = rust_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("client/admin"));
    assert!(files.len() > 10, "{files:?}");
    for file in files {
        assert!(!without_tests(&fs::read_to_string(&file).unwrap()).contains("repl::"), "{}", file.display());
    }
}

/// Only the decoders may read the name and the note of a trace event.
#[test]
fn narrators_use_typed_events() {
    const UNTYPED: [&str; 5] = [
        r"\.is\((\w*Kind::|kind)",
        r"(name\(\)\.as_str|title)\(\) [=!{]",
        r"(event|sent|it)\.name\.as_",
        r"(about|facts)\.note(\.| ==)",
        r"(remark\(\)|title\(\)|event\.text)\.(r?split|strip_|starts_with|ends_with|contains)",
    ];
    let untyped = regex::Regex::new(&UNTYPED.join("|")).unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let narrators =
        ["src/lab", "src/server/web", "src/server/control", "src/sim/manual", "client/repl", "client/lessons"];
    let mut files = Vec::from_iter(narrators.iter().flat_map(|directory| rust_files(&root.join(directory))));
    files.retain(|file| !file.starts_with(root.join("src/lab/trace")));
    assert!(files.len() > 100, "{files:?}");
    let mut found = Vec::new();
    for file in files {
        let text = fs::read_to_string(&file).unwrap();
        let lines = without_tests(&text).lines().filter(|line| untyped.is_match(line));
        found.extend(lines.map(|line| format!("{}: {}", file.display(), line.trim())));
    }
    assert!(found.is_empty(), "use `Event::name` and `Event::detail`:\n{}", found.join("\n"));
}

/// The source text before its inline test module.
fn without_tests(text: &str) -> &str {
    ["mod tests {", "pub(super) mod tests {", "pub(crate) mod tests {"]
        .iter()
        .fold(text, |code, tests| code.split(&format!("#[cfg(test)]\n{tests}")).next().unwrap_or_default())
}

/// The variants of the messages that a file defines.
fn variants(file: &Path) -> BTreeSet<String> {
    let text = fs::read_to_string(file).unwrap();
    let Some((_, body)) = text.split_once("pub enum Message {\n") else { return BTreeSet::new() };
    let lines = body.lines().take_while(|line| !line.starts_with('}')).filter_map(|line| line.strip_prefix("    "));
    let names = lines.map(|line| line.chars().take_while(|c| c.is_alphanumeric()).collect::<String>());
    names.filter(|name| name.starts_with(|first: char| first.is_ascii_uppercase())).collect()
}

/// Only a protocol's own module may name its messages. The simulation is exempt: its checks must not trust the
/// protocol.
#[test]
fn message_variants_are_private_to_their_protocols_module() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let protocols = source.join("protocol");
    let of_all = variants(&protocols.join("lib.rs"));
    let (mut looked_at, mut known) = (0, 0);
    for file in rust_files(&source) {
        let relative = file.strip_prefix(&source).unwrap().to_str().unwrap();
        let is_for_tests = ["protocol/mutants", "server/record", "server/rpc/exchange.rs"]
            .iter()
            .any(|start| relative.starts_with(start));
        let is_simulation = ["sim", "protocol/overlay/net.rs", "protocol/overlay/script.rs"]
            .iter()
            .any(|start| relative.starts_with(start));
        if is_for_tests || is_simulation || relative.starts_with("protocol/registry") {
            continue;
        }
        let folder = relative.strip_prefix("protocol/").and_then(|relative| relative.split(['/', '.']).next());
        let own: BTreeSet<String> = folder
            .iter()
            .flat_map(|folder| rust_files(&protocols.join(folder)))
            .chain(folder.map(|folder| protocols.join(format!("{folder}.rs"))))
            .flat_map(|file| variants(&file))
            .collect();
        (looked_at, known) = (looked_at + 1, known + own.len());
        let text = fs::read_to_string(&file).unwrap();
        let code = without_tests(&text);
        for (number, line) in code.lines().enumerate().filter(|(_, line)| !line.trim_start().starts_with("//")) {
            for named in line.split("Message::").skip(1) {
                let name: String = named.chars().take_while(|c| c.is_alphanumeric()).collect();
                let is_variant = name.starts_with(|first: char| first.is_ascii_uppercase());
                assert!(
                    !is_variant || own.contains(&name) || of_all.contains(&name),
                    "{}:{}: names {name}, a message of another protocol",
                    file.display(),
                    number + 1
                );
            }
        }
    }
    assert!(looked_at > 200 && known > 50 && of_all.len() > 5, "{looked_at} files, {known} messages");
}

/// The source files below a directory, except tests; empty if the directory does not exist.
fn rust_files(folder: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(folder) else { return Vec::new() };
    let mut files = Vec::new();
    for entry in entries {
        let path = entry.unwrap().path();
        if path.is_dir() && path.file_name().is_some_and(|name| name != "tests" && name != "testing") {
            files.extend(rust_files(&path));
        } else if path.extension().is_some_and(|ending| ending == "rs")
            && path.file_stem().is_some_and(|stem| stem != "tests")
        {
            files.push(path);
        }
    }
    files
}
