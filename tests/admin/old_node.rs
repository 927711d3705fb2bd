//! A mock of a node whose release is no longer supported.

use std::sync::Arc;
use std::thread;

use tiny_http::{Response, Server};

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

/// Replays the responses of a one-node cluster of release 0.1.0, recorded with curl after one `put` and one decision.
pub(super) struct OldNode(Arc<Server>);

impl OldNode {
    pub(super) fn start() -> Self {
        let node = Self(Arc::new(Server::http("127.0.0.1:0").unwrap()));
        let (server, address) = (Arc::clone(&node.0), node.address());
        thread::spawn(move || {
            for mut request in server.incoming_requests() {
                let mut call = String::new();
                _ = request.as_reader().read_to_string(&mut call);
                let body = match request.url() {
                    "/metrics" => include_str!("../data/doctor/2ffe049/metrics.txt"),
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

    pub(super) fn address(&self) -> String {
        self.0.server_addr().to_string()
    }
}

impl Drop for OldNode {
    fn drop(&mut self) {
        self.0.unblock();
    }
}
