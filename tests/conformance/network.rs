//! A proxy at each member's address, which records the programs' calls and injects faults.
//!
//! A request selects its own fault by a word in its key or value, so that faults hit exactly the intended calls.
//!
//! | word | effect |
//! |---|---|
//! | `lose-first` | the first successful response is lost |
//! | `lose-all` | every response is lost |
//! | `status-NNN` | the request is not forwarded, and gets this HTTP status; with `lose-first`, only the retries do |

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::sync::Arc;

use parking_lot::Mutex;
use synod::rpc::access::basic;

use super::programs::{Program, Settings};
use super::setup::{Certificates, start};
use crate::support::cluster::Cluster;
use crate::support::proxy::{Forward, Proxy, header};

pub(super) struct Network {
    traffic: Arc<Traffic>,
    pub(super) certificates: Certificates,
    _proxies: Vec<Proxy>,
}

#[derive(Default)]
struct Traffic {
    requests: Mutex<Vec<Message>>,
    responses: Mutex<Vec<Message>>,
    /// The keys and values with `lose-first` that have lost their response.
    lost: Mutex<BTreeSet<String>>,
}

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) node: u32,
    authorization: String,
    text: String,
}

impl Network {
    /// Starts these members among `machines`. The proxies accept both plain HTTP and TLS.
    pub(super) fn start(machines: u16, members: &[u32]) -> (Cluster, Self) {
        let (mut cluster, certificates) = (Cluster::new(machines), Certificates::new());
        let traffic = Arc::<Traffic>::default();
        let proxy = |node| {
            let (traffic, listener) = (traffic.clone(), TcpListener::bind("127.0.0.1:0").unwrap());
            let respond = move |request: &str, forward: Forward<'_>| traffic.respond(node, request, forward);
            let proxy = Proxy::on(listener, Some(certificates.server()), cluster.address(node), respond);
            cluster.proxies.insert(node, proxy.address.clone());
            proxy
        };
        let proxies = (1..=u32::from(machines)).map(proxy).collect();
        start(&mut cluster, members);
        (cluster, Self { traffic, certificates, _proxies: proxies })
    }

    /// A program's requests that contain `word`, in the order of their arrival.
    pub(super) fn requests(&self, program: &Program, word: &str) -> Vec<Message> {
        select(&self.traffic.requests.lock(), program, word)
    }

    pub(super) fn has_received(&self, program: &Program, word: &str) -> bool {
        !select(&self.traffic.responses.lock(), program, word).is_empty()
    }
}

fn select(messages: &[Message], program: &Program, word: &str) -> Vec<Message> {
    let authorization = basic(&program.user, &Settings::new([]).secret);
    messages.iter().filter(|it| it.authorization == authorization && it.text.contains(word)).cloned().collect()
}

impl Traffic {
    fn respond(&self, node: u32, request: &str, forward: Forward<'_>) -> Option<String> {
        // Only the programs send credentials.
        let Some(authorization) = header(request, "Authorization") else { return forward() };
        let message = |text: &str| Message { node, authorization: authorization.to_owned(), text: text.to_owned() };
        self.requests.lock().push(message(request));
        let to_lose =
            request.split(['<', '>']).find(|text| text.contains("lose-first") && !self.lost.lock().contains(*text));
        if let (None, Some((_, rest))) = (to_lose, request.split_once("status-")) {
            return Some(format!("HTTP/1.1 {} Injected\r\nRetry-After: 1\r\nContent-Length: 0\r\n\r\n", &rest[..3]));
        }
        let response = forward()?;
        let is_lost = |text: &str| !response.contains("<fault>") && self.lost.lock().insert(text.to_owned());
        if request.contains("lose-all") || to_lose.is_some_and(is_lost) {
            return None;
        }
        self.responses.lock().push(message(&response));
        Some(response)
    }
}

impl Message {
    pub(super) fn request_id(&self) -> Option<&str> {
        let (_, member) = self.text.split_once("<name>request</name>")?;
        member.split_once("</")?.0.rsplit('>').next()
    }
}
