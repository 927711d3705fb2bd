//! Methods that report a node's version, faults and capabilities.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use synod_api::method::{method, methods};
use synod_protocol::faults::{FAULTS, FaultKind};
use synod_xmlrpc::Fault;

use crate::methods::{Caller, Method, Plan};
use crate::rpc::handle::Handle;

/// The version of the messages between nodes.
const PROTOCOL_VERSION: i32 = 1;

methods! {
    /// The methods that describe the server; `super::methods` has the introspection methods.
    SystemMethods: AskVersion, Faults, GetCapabilities
}

method! {
    /// Returns synod (the program's version), protocol (int, the version of the peer protocol) and process (int, the
    /// process ID).
    public "synod.version" as AskVersion() -> Version
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

/// The result of `synod.version`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The program's version.
    pub synod: String,
    /// The version of the messages between nodes.
    pub protocol: i32,
    /// The ID of the responding process. A launcher uses it to verify that it has reached the node that it started.
    pub process: u32,
}

impl Method for AskVersion {
    type Node = Arc<Handle>;

    fn start(self, _: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Version>, Fault> {
        let synod = env!("CARGO_PKG_VERSION").to_owned();
        Ok(Plan::Answer(Ok(Version { synod, protocol: PROTOCOL_VERSION, process: std::process::id() })))
    }
}

method! {
    /// Lists Synod's own faults: an array of structs of code (int), name, definite (boolean: the call
    /// certainly had no effect) and meaning.
    public "synod.faults" as Faults() -> [FaultRow]
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

/// A row of `synod.faults`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRow {
    /// The `faultCode`.
    pub code: i32,
    /// Its name.
    pub name: String,
    /// Whether the call certainly had no effect.
    pub definite: bool,
    /// The meaning, and what the caller can do.
    pub meaning: String,
}

impl Method for Faults {
    type Node = Arc<Handle>;

    fn start(self, _: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Vec<FaultRow>>, Fault> {
        let row = |FaultKind { code, name, definite, meaning }| FaultRow {
            code,
            name: name.to_owned(),
            definite,
            meaning: meaning.to_owned(),
        };
        Ok(Plan::Answer(Ok(FAULTS.into_iter().map(row).collect())))
    }
}

method! {
    /// Returns the specifications that this node implements: a struct of structs of specUrl and specVersion (int).
    public "system.getCapabilities" as GetCapabilities() -> BTreeMap<String, Capability>
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

/// A specification that a node implements.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capability {
    #[serde(rename = "specUrl")]
    url: String,
    #[serde(rename = "specVersion")]
    version: i32,
}

/// The specifications that a node implements. The nil extension is not among them: only optional parameters may be nil,
/// and values and results never contain it.
pub(super) fn capabilities() -> BTreeMap<String, Capability> {
    let rows = [
        ("xmlrpc", "http://www.xmlrpc.com/spec", 1),
        ("introspect", "http://xmlrpc-c.sourceforge.net/introspection.html", 1),
        ("introspection", "http://xmlrpc.usefulinc.com/doc/reserved.html", 1),
        ("system.multicall", "http://www.xmlrpc.com/discuss/msgReader$1208", 1),
        ("faults_interop", "http://xmlrpc-epi.sourceforge.net/specs/rfc.fault_codes.php", 20_010_516),
    ];
    rows.into_iter()
        .map(|(name, url, version)| (name.to_owned(), Capability { url: url.to_owned(), version }))
        .collect()
}

impl Method for GetCapabilities {
    type Node = Arc<Handle>;

    fn start(self, _: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<BTreeMap<String, Capability>>, Fault> {
        Ok(Plan::Answer(Ok(capabilities())))
    }
}
