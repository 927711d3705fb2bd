//! `synod lab new`: a handout, a starter server without the protocol, and its lab file. The files are in `kit/`.

use std::fs;
use std::path::Path;

use crate::args::Language;
use crate::labs::paxos::CASES;
use crate::rubric::Deductions;

struct Starter {
    /// File names and contents; students complete the first file.
    files: &'static [(&'static str, &'static str)],
    /// The lines of `[servers]`.
    servers: &'static str,
    /// The command that starts a server by hand.
    run: &'static str,
    /// The handout's advice on building, as whole paragraphs.
    building: &'static str,
}

const PYTHON: Starter = Starter {
    files: &[("paxos.py", include_str!("kit/python/paxos.py")), ("server.py", include_str!("kit/python/server.py"))],
    servers: "start = \"python3 server.py {id} {port} {peers} {data}\"",
    run: "python3 server.py",
    building: "",
};

const RUST: Starter = Starter {
    files: &[
        ("src/paxos.rs", include_str!("kit/rust/paxos.rs")),
        ("src/main.rs", include_str!("kit/rust/main.rs")),
        ("src/value.rs", include_str!("kit/rust/value.rs")),
        // Under its real name, Cargo would exclude the directory from Synod's package.
        ("Cargo.toml", include_str!("kit/rust/manifest.toml")),
        // Students get the tested versions, and the grader's build needs no network once they are downloaded.
        ("Cargo.lock", include_str!("kit/rust/lock.toml")),
        (".gitignore", "/data\n/target\n"),
    ],
    servers: "build = \"cargo build --quiet --target-dir target\"\n\
              start = \"target/debug/server {id} {port} {peers} {data}\"",
    run: "cargo run --",
    building: "Run `cargo build` first, with a network connection: it downloads and compiles `tiny_http`, `quick-xml` \
               and `ureq`.\nThe grader builds a copy of this directory, and would otherwise compile them in every run.\n\n",
};

/// The tasks of the handout: title, description and cases. The last one has all remaining cases.
const TASKS: [(&str, &str, &[&str]); 5] = [
    (
        "One proposer",
        "Implement `prepare`, `accept` and `propose`. A proposed value must be written to every server's file.",
        &["file", "single", "kinds", "instances", "reset"],
    ),
    (
        "Two proposers",
        "Two clients propose different values to different servers. Both must receive the same chosen value.",
        &["a-wins", "b-wins-seen", "b-wins-unseen", "highest", "unique-ballots"],
    ),
    (
        "Livelock",
        "A rejected proposer retries with a higher ballot. Two proposers can pre-empt each other \
         indefinitely;\nprevent this with randomised backoff.",
        &["preempted", "livelock", "five-clients", "no-deadlock"],
    ),
    (
        "Crashes",
        "A majority must choose a value without the other servers. Without a majority, `propose` must fail \
         within\nthree seconds. A server may be killed and restarted at any time.",
        &["one-down", "two-down", "majority-down", "silent-peer", "counts-once", "promise-kept", "acceptance-kept"],
    ),
    ("An unreliable network", "Messages are lost, delayed or duplicated. Also complete `decided`.", &[]),
];

/// Writes the kit, and returns the name of the file that students complete.
pub(super) fn write(dir: &Path, language: Language) -> Result<&'static str, String> {
    let shown = dir.display();
    if fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(format!("{shown} is not empty; specify a new directory"));
    }
    let Starter { files, servers, run, building } = match language {
        Language::Python => PYTHON,
        Language::Rust => RUST,
    };
    let source = files[0].0;
    let handout = include_str!("kit/handout.md").replace("@source@", source).replace("@run@", run);
    let handout = handout.replace("@building@", building).replace("@tasks@", &tasks());
    let lab = include_str!("kit/lab.toml").replace("@servers@", servers);
    let deductions @ Deductions { safety, liveness } = Deductions::RECOMMENDED;
    let costs = [("@safety@", safety), ("@liveness@", liveness), ("@limit@", deductions.liveness_limit())];
    let fill = |text: String| costs.iter().fold(text, |text, (name, cost)| text.replace(name, &cost.to_string()));
    let [handout, lab] = [handout, lab].map(fill);
    for (name, text) in [("README.md", &*handout), ("lab.toml", &*lab)].iter().chain(files) {
        let path = dir.join(name);
        let written = fs::create_dir_all(path.parent().unwrap_or(dir)).and_then(|()| fs::write(&path, text));
        written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    Ok(source)
}

/// The tasks in Markdown, with the grader's own titles.
fn tasks() -> String {
    let task_of = |id| TASKS.iter().position(|(.., ids)| ids.contains(&id)).unwrap_or(TASKS.len() - 1);
    let sections = TASKS.iter().enumerate().map(|(at, (title, description, _))| {
        let cases = CASES.iter().filter(|case| task_of(case.id) == at);
        let mut text = format!("### {}. {title}\n\n{description}\n\n", at + 1);
        text += "| case | scenario |\n|---|---|\n";
        text.extend(cases.map(|case| format!("| `{}` | {} |\n", case.id, case.title)));
        text
    });
    sections.collect::<Vec<_>>().join("\n")
}
