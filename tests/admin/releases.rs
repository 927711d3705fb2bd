//! A backup, export or import refuses a cluster of an unsupported release before it writes anything.

use std::fs;
use std::process::Command;
use std::sync::Arc;
use std::thread;

use tempfile::TempDir;
use tiny_http::{Response, Server};

use crate::support::nodes::SYNOD;
use crate::support::process::Ran;

const RECORDED_ADDRESS: &str = "127.0.0.1:23701";
const STATUS: &str = include_str!("../data/doctor/2ffe049/status.xml");
const VERSION: &str = include_str!("../data/doctor/2ffe049/synod.version.xml");
const BACKUP: &str = "<methodResponse><params><param><value><struct>\
    <member><name>epoch</name><value><int>1</int></value></member>\
    <member><name>counter</name><value><int>1</int></value></member>\
    <member><name>generation</name><value><int>0</int></value></member>\
    <member><name>rows</name><value><base64>AAAA</base64></value></member>\
    </struct></value></param></params></methodResponse>";
const UNKNOWN_METHOD: &str = "<methodResponse><fault><value><struct>\
    <member><name>faultCode</name><value><int>-32601</int></value></member>\
    <member><name>faultString</name><value>unknown method</value></member>\
    </struct></value></fault></methodResponse>";

/// A node that responds with the recorded status and version of release 0.1.0.
struct OldNode(Arc<Server>);

impl OldNode {
    fn start() -> Self {
        let node = Self(Arc::new(Server::http("127.0.0.1:0").unwrap()));
        let (server, address) = (Arc::clone(&node.0), node.address());
        thread::spawn(move || {
            for mut request in server.incoming_requests() {
                let mut call = String::new();
                _ = request.as_reader().read_to_string(&mut call);
                let body = match request.url() {
                    "/readyz" => "ok\n",
                    _ if call.contains(">status<") => STATUS,
                    _ if call.contains(">synod.version<") => VERSION,
                    _ if call.contains(">cluster.backup<") => BACKUP,
                    _ => UNKNOWN_METHOD,
                };
                _ = request.respond(Response::from_data(body.replace(RECORDED_ADDRESS, &address)));
            }
        });
        node
    }

    fn address(&self) -> String {
        self.0.server_addr().to_string()
    }
}

impl Drop for OldNode {
    fn drop(&mut self) {
        self.0.unblock();
    }
}

#[test]
fn a_cluster_of_an_unsupported_release_is_refused_and_nothing_is_written() {
    let (node, home, work) = (OldNode::start(), TempDir::new().unwrap(), TempDir::new().unwrap());
    for (arguments, input, outcome) in [
        (&["backup", "state.backup"][..], "", "no backup was written"),
        (&["backup", "-"], "", "no backup was written"),
        (&["export"], "", "nothing was exported"),
        (&["import", "-"], "{\"key\": \"k\", \"value\": 1}\n", "nothing was imported"),
    ] {
        let mut command = Command::new(SYNOD);
        command.env_clear().env("HOME", home.path()).env("SYNOD_CONNECT", node.address());
        let ran = Ran::run(command.current_dir(work.path()).args(arguments), input);
        ran.assert_exit(1);
        ran.assert_stderr(&["runs Synod 0.1.0", outcome, "use the program of release 0.1.0, or upgrade the cluster"]);
        assert_eq!(ran.stdout, "", "{arguments:?}");
        assert_eq!(fs::read_dir(work.path()).unwrap().count(), 0, "{arguments:?}");
    }
}
