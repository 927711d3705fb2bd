//! Single-decree Paxos. README.md lists the tasks; main.rs describes `Network` and `Disk`.
//!
//! Each public method is an XML-RPC method, and several may run at the same time.
//! A ballot is `[round, id]`. An instance is the name of one agreement.

#![allow(unused_variables, reason = "remove this line when the methods are written")]

use std::sync::Mutex;

use crate::value::Value;
use crate::{Disk, Network};

pub struct Paxos {
    pub me: i32,
    pub network: Network,
    pub disk: Mutex<Disk>,
}

impl Paxos {
    /// Returns `{ok: true, value: the chosen value}`, or `{ok: false}` if no majority responds.
    pub fn propose(&self, value: &Value, instance: &Value) -> Value {
        // TODO: run both phases, then commit.
        Value::ok(false)
    }

    /// Promises with `{ok: true}`, or refuses with `{ok: false}`.
    ///
    /// If this server has accepted a value, a promise also has `accepted_ballot` and `accepted_value`.
    pub fn prepare(&self, ballot: &Value, instance: &Value) -> Value {
        // TODO: phase 1 of the acceptor.
        Value::ok(false)
    }

    /// Accepts with `{ok: true}`, or refuses with `{ok: false}`.
    pub fn accept(&self, ballot: &Value, value: &Value, instance: &Value) -> Value {
        // TODO: phase 2 of the acceptor.
        Value::ok(false)
    }

    /// Returns to a client the chosen value, in the same form as `learn`.
    pub fn decided(&self, instance: &Value) -> Value {
        // TODO: this server may have missed the commit.
        self.learn(instance)
    }

    /// Notes that a value is chosen.
    pub fn commit(&self, value: &Value, instance: &Value) -> Value {
        let (disk, name) = (self.disk.lock().unwrap(), format!("decided {instance}"));
        if !disk.load(&name).is_ok() {
            disk.write_agreed(instance, value);
            disk.save(&name, &Value::ok(true).with("value", value));
        }
        Value::ok(true)
    }

    /// Returns the learned value: `{ok: true, value: the chosen value}`, or `{ok: false}`.
    pub fn learn(&self, instance: &Value) -> Value {
        let known = self.disk.lock().unwrap().load(&format!("decided {instance}"));
        if known.is_ok() { known } else { Value::ok(false) }
    }

    /// Discards all state. If you keep state outside the disk, clear it here.
    pub fn reset(&self) -> Value {
        self.disk.lock().unwrap().clear();
        Value::ok(true)
    }
}
