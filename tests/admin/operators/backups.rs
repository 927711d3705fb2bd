//! A backup contains all state, and can be written to and read from any kind of file.

use serde_json::json;
use synod::api::{EntryRow, Whose};
use synod::xmlrpc::Value;

use super::Workdir;
use crate::admin::backup::restored;
use crate::support::http::get;
use crate::support::nodes::{Nodes, address_of};
use crate::support::wait_for;

#[test]
fn a_backup_includes_leaderless_state_that_the_contacted_node_lacks() {
    let mut old = Nodes::production(3);
    let work = Workdir::connect(&old);
    work.run("synod put k v; synod register write r old").success();
    old.kill(0);
    work.run("synod register write r new").success();
    // Several chunks of each kind.
    let large = "x".repeat(800_000);
    for name in ["a", "b", "c"] {
        old.propose(1, &large, name);
        let _: Value = old.call(1, "register.write", &(name, &large));
    }
    let [kept, deleted] = ["kept", "deleted"].map(|text| old.call::<EntryRow>(1, "board.eventual.post", &(text,)));
    let _: EntryRow = old.call(1, "board.eventual.delete", &(deleted.id,));
    old.start(0);
    old.kill(2);
    let first = address_of(old.ports.first());
    let summary = work.last_line(&format!("synod get k; synod backup --connect {first} b; synod backup verify b"));
    assert!(summary.contains("3 Paxos instances, 4 registers and 1 eventual posts;"), "{summary}");
    assert!(work.run("synod backup --replicated-only part").stdout.contains("has no Paxos instances"));

    let new = restored(&work.path("b"));
    assert_eq!(Workdir::connect(&new).last_line("synod register read r"), "new");
    assert_eq!(new.propose(2, "another", "c").outcome, Whose::Anothers);
    new.wait_learned("a", &large);
    let later: EntryRow = new.call(2, "board.eventual.post", &("later",));
    assert!(later.clock > deleted.clock + 1000);
    let expected = [kept, later];
    wait_for("equal boards", || {
        new.all().all(|node| new.call::<Vec<EntryRow>>(node, "board.eventual.list", &()) == expected)
    });
}

#[test]
fn backups_go_through_pipes_links_gzip_and_volumes() {
    let nodes = Nodes::production(1);
    let work = Workdir::connect(&nodes);
    work.run("synod put k v").success();
    for script in [
        "synod backup - | synod backup verify -; test ! -e ./-",
        "synod backup /dev/stdout > plain; cat plain | synod backup verify /dev/stdin",
        "mkfifo fifo; synod backup fifo > /dev/null & synod backup verify fifo; test -p fifo",
        "ln -s target link; synod backup link; synod backup link; test -L link; synod backup verify target",
        "synod backup b.gz; gunzip < b.gz | synod backup verify -",
        "gzip < plain > zipped; synod backup verify zipped",
    ] {
        assert!(work.last_line(script).starts_with("Backup intact: 1 keys"), "{script}");
    }
    work.run(
        "mkdir -p volume/lost+found disk; ln -s disk 2; synod restore - --data 1=volume 2 < b.gz
         synod verify volume; synod verify disk; test -L 2; test -d volume/lost+found",
    )
    .assert_exit(0);
    for file in ["plain", "b.gz"] {
        work.fails(&format!("head -c 60 {file} | synod restore - --data cut/1"), 1, "corrupt");
    }
    work.fails("synod restore plain --data 1=cut 2=./cut", 1, "not empty");
    assert!(!work.path("cut").exists());
}

#[test]
fn the_last_surviving_node_can_be_backed_up_from_its_data_directory() {
    // With two members, each has every acknowledged write.
    let mut old = Nodes::production(2);
    let work = Workdir::connect(&old);
    old.propose(1, "chosen", "default");
    work.run("synod register write r 1; synod put k last").success();
    let backup = format!("synod backup --data '{}' b", old.data_of(0).display());
    work.fails(&backup, 1, "in use");
    old.kill_all();
    let checksums = format!("find '{}' -type f | sort | xargs cksum", old.data_of(0).display());
    let before = work.run(&checksums).stdout;
    for script in [&backup, "synod backup info b", "synod restore b --data 1"] {
        assert!(work.run(script).stdout.contains("Possibly stale"), "{script}");
    }
    assert_eq!(work.run(&checksums).stdout, before);
    let new = restored(&work.path("b"));
    assert_eq!(Workdir::connect(&new).run("synod get k; synod register read r").success(), ["last", "1"]);
    new.wait_learned("default", "chosen");
}

#[test]
fn a_removed_member_is_neither_needed_for_a_backup_nor_monitored() {
    let mut nodes = Nodes::production(3);
    let (work, gone) = (Workdir::connect(&nodes), nodes.ports.at(1));
    work.run(&format!("synod put k v; synod register write r 1; synod members remove {gone}")).assert_exit(0);
    nodes.kill(1);
    assert!(work.last_line("synod backup b; synod backup verify b").contains("1 registers"));
    assert_eq!(work.json("get k")["value"], json!("v"));
    assert!(!get(nodes.ports.first(), "/metrics", &[]).body.contains(&format!("Remote=\"{gone}\"")));
}
