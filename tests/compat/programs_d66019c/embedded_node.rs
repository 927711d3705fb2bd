//! Embeds a node that writes its decisions to a journal.

use std::net::TcpListener;

use synod::node::NodeError;
use synod::server::{DecidedFormat, Node, Settings};

fn start(settings: Settings, listener: TcpListener) -> Result<Node, NodeError> {
    Node::start_with_format(settings, listener, DecidedFormat::Journal)
}

fn may_use_journal(format: Option<DecidedFormat>) -> bool {
    match format.unwrap_or_default() {
        DecidedFormat::Files => false,
        DecidedFormat::Unchanged | DecidedFormat::Journal | DecidedFormat::Auto => true,
        _ => true,
    }
}
