//! The page at `GET /RPC2`: every method with its signatures, its help and an example.

use maud::{Html, html};

use super::html::static_page;
use crate::rpc::handle::Handle;
use crate::rpc::methods::{LONG_NUMBERS, METHODS};

pub(super) fn page(handle: &Handle) -> Html {
    let (node, address) = (handle.node_info.id, handle.node_info.address);
    let content = html! {
        h1 { "Methods of node " (node) }
        p { "This is a node of a Synod cluster. POST XML-RPC calls to this address, for example from Python:" }
        pre {
            "from xmlrpc.client import ServerProxy\n"
            "node = ServerProxy(\"http://" (address) "\")\n"
            "print(node.propose(5)[\"value\"])"
        }
        p { (LONG_NUMBERS.trim_start()) }
        p { a href="/" { "Home page of this node" } }
        @for method in METHODS.iter() {
            h2 id=(method.name) { code { (method.name) "(" (method.usage) ")" } }
            p { (method.help) @if method.lab { " " small { "Lab nodes only." } } }
            ul class="signatures" {
                @for signature in &method.signatures {
                    @let (result, parameters) = signature.split_first().unwrap_or((&"", &[]));
                    li { code { (result) " (" (parameters.join(", ")) ")" } }
                }
            }
        }
    };
    static_page(&format!("node {node}: methods"), "text", content)
}
