//! Deprecated paths of earlier releases. The facade's `src/compat.rs` explains the technique.

use crate::about::{About, Facts};
use crate::eventual::Eventual;
use crate::host::Host;
use crate::overlay::Overlay;
use crate::register::Register;
use crate::{Event, Message, Record};

#[doc(hidden)]
impl About {
    #[deprecated(since = "0.2.0", note = "use `Message::about`")]
    pub fn message(message: &Message) -> Self {
        message.about()
    }

    #[deprecated(since = "0.2.0", note = "use `Record::about`")]
    pub fn record(record: &Record) -> Self {
        record.about()
    }

    #[deprecated(since = "0.2.0", note = "use `Event::about`")]
    pub fn news(event: &Event) -> Self {
        event.about()
    }

    #[deprecated(since = "0.2.0", note = "use `Facts::from`")]
    pub fn facts(&self) -> Facts {
        Facts::from(self)
    }
}

#[doc(hidden)]
impl Host {
    #[deprecated(since = "0.2.0", note = "the protocols of a `Host` are internal; start calls with `Host::ask`")]
    pub fn eventual(&self) -> Option<&Eventual> {
        self.protocol()
    }

    #[deprecated(since = "0.2.0", note = "the protocols of a `Host` are internal; start calls with `Host::ask`")]
    pub fn eventual_mut(&mut self) -> Option<&mut Eventual> {
        self.protocol_mut()
    }

    #[deprecated(since = "0.2.0", note = "the protocols of a `Host` are internal; start calls with `Host::ask`")]
    pub fn register(&self) -> Option<&Register> {
        self.protocol()
    }

    #[deprecated(since = "0.2.0", note = "the protocols of a `Host` are internal; start calls with `Host::ask`")]
    pub fn register_mut(&mut self) -> Option<&mut Register> {
        self.protocol_mut()
    }

    #[deprecated(since = "0.2.0", note = "the protocols of a `Host` are internal; start calls with `Host::ask`")]
    pub fn overlay(&self) -> Option<&Overlay> {
        self.protocol()
    }

    #[deprecated(since = "0.2.0", note = "the protocols of a `Host` are internal; start calls with `Host::ask`")]
    pub fn overlay_mut(&mut self) -> Option<&mut Overlay> {
        self.protocol_mut()
    }
}
