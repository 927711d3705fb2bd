//! Service discovery: the addresses of service instances, as keys bound to a session or a TTL.
//!
//! An instance is the key `service/NAME/ID`, and its address is the value. All guarantees of keys apply to it.

use serde::{Deserialize, Deserializer, Serialize};
use synod_xmlrpc::Fault;
use synod_xmlrpc::flattened::flattened;

use crate::acl::{Concerns, Object, Space, Use};
use crate::calls::{Freshness, ReadOptions, WriteOptions, Wrote};
use crate::cursor::WatchCursor;
use crate::kv::Watched;
use crate::method::limits::{Checker, Unit};
use crate::method::{Typed, method, methods};
use crate::types::Value;

methods! {
    /// The methods of service discovery.
    EndpointMethods: Register, List, Follow
}

/// A service's name, stored as the prefix of its keys.
#[derive(Debug)]
pub struct ServiceName(pub String);

impl Typed for ServiceName {
    const TYPES: &'static [&'static str] = &["string"];

    fn check(&self, checker: Checker, name: &str) -> Result<(), Fault> {
        checker.size(name, self.0.len() - "service//".len(), Unit::Bytes)
    }
}

impl<'de> Deserialize<'de> for ServiceName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        if name.contains('/') {
            return Err(serde::de::Error::custom("a service name must not contain '/'; nothing was done"));
        }
        Ok(Self(format!("service/{name}/")))
    }
}

impl Concerns for ServiceName {
    fn objects(&self, space: Space, usage: Use) -> Vec<Object<'_>> {
        self.0.objects(space, usage)
    }
}

method! {
    /// Registers a service instance: sets the key service/NAME/ID to its address, a value of any type but nil. Requires
    /// the option session or ttl_ms; the key is deleted when the session ends or the TTL expires. Returns epoch,
    /// `counter` (the revision) and version. Use kv.delete to deregister earlier.
    writes(Kv name + id) "service.register" as Register(
        name: ServiceName, id: String, address: Value; options: WriteOptions
    ) -> Wrote
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Lists the registered instances of a service. Returns entries (an array of structs of id and address) and more
    /// (boolean). Options: limit (int, default and at most 1000), after (string: start after this ID), at (int: see
    /// queue.names).
    lists(Kv name) "service.list" as List(name: ServiceName; options: ReadOptions) -> ListedEndpoints
    where uses(Log), batch(Shared), runs(Bounded), result(Page)
}

flattened! {
    /// The result of `service.list`.
    #[derive(Debug, Clone, PartialEq, Eq)]
    #[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
    pub struct ListedEndpoints {
        pub entries: Vec<EndpointRow>,
        pub more: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub revision: Option<u64>,
        flat freshness: Freshness,
    }
}

/// An instance of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct EndpointRow {
    pub id: String,
    pub address: Value,
}

method! {
    /// Waits for changes to the instances of a service after the revision since. Returns and resumes like kv.watch on
    /// the keys service/NAME/ID.
    lists(Kv name) "service.watch" as Follow(name: ServiceName, since: WatchCursor, timeout_ms: u32) -> Watched
    where uses(Log), batch(Alone), runs(Polls), result(Cursor)
}
