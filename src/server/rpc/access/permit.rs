//! Authorises a call again when its response is ready, because the credentials may be reloaded while it waits.

use synod_protocol::acl::{self, Object};
use synod_protocol::faults::{FORBIDDEN, UNKNOWN};
use synod_xmlrpc::Fault;

use super::{Access, Principal, Role};

/// A running call's caller, and the rights that the call needs.
pub(in crate::rpc) struct Permit {
    caller: Principal,
    role: Role,
    objects: Option<Vec<Object<'static>>>,
}

impl Permit {
    /// Creates a permit for a call. Returns `None` if no reload of the credentials can affect the caller.
    pub(in crate::rpc) fn new<'a>(
        caller: &Principal,
        role: Role,
        objects: impl FnOnce() -> Option<Vec<Object<'a>>>,
    ) -> Option<Box<Self>> {
        caller.is_revocable().then(|| {
            let objects = objects().map(|objects| objects.into_iter().map(Object::into_owned).collect());
            Box::new(Self { caller: caller.clone(), role, objects })
        })
    }

    /// Fails if the caller has lost the right to make the call. The fault replaces the result.
    pub(in crate::rpc) fn check(&self, access: &Access) -> Result<(), Fault> {
        let is_allowed = access.refresh(&self.caller).is_some_and(|Principal { grant, rules, .. }| {
            let is_covered = |object| acl::allows(&rules, object);
            grant.includes(self.role)
                && self.objects.as_ref().map_or_else(|| rules.is_none(), |all| all.iter().all(is_covered))
        });
        match self.role {
            _ if is_allowed => Ok(()),
            Role::Reader => {
                Err(FORBIDDEN.fault("forbidden: your access was revoked during the call; nothing was read"))
            }
            // Fault 115 promises that the call had no effect. A write may already have been applied, so it needs an
            // indefinite fault instead.
            _ => {
                Err(UNKNOWN.fault("outcome unknown: your access was revoked during the call; it may have been applied"))
            }
        }
    }
}
