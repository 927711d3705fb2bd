//! The RPC methods of all protocols in the registry, as one list.

use serde::de::{Deserializer, Error as _};

use super::{Protocol, with_protocols};
use crate::acl::Object;
use crate::method::{Caller, Entry, Methods, NodeInfo, Runner};

/// The methods of a protocol that clients call.
pub trait Callable: Protocol {
    /// The enum of these methods.
    type Methods: Methods<Node = NodeInfo>;
}

macro_rules! protocol_methods {
    ($($(#[$about:meta])* $module:ident::$Name:ident;)*) => {
        $(use crate::$module::$Name;)*

        /// A call of a method of any protocol.
        #[derive(Debug)]
        pub enum ProtocolMethods {
            $($Name(<$Name as Callable>::Methods),)*
        }

        impl Methods for ProtocolMethods {
            type Node = NodeInfo;

            fn all() -> Vec<&'static Entry> {
                let mut all = Vec::new();
                $(all.extend(<<$Name as Callable>::Methods as Methods>::all());)*
                all
            }

            fn read<'de, D: Deserializer<'de>>(number: usize, parameters: D) -> Result<Self, D::Error> {
                let mut number = number;
                $(
                    let own = <<$Name as Callable>::Methods as Methods>::all().len();
                    if number < own {
                        return Methods::read(number, parameters).map(Self::$Name);
                    }
                    number -= own;
                )*
                Err(D::Error::custom(format!("method index is out of range by {number}")))
            }

            fn i8(&self) -> Option<bool> {
                match self { $(Self::$Name(method) => method.i8(),)* }
            }

            fn objects(&self) -> Option<Vec<Object<'_>>> {
                match self { $(Self::$Name(method) => method.objects(),)* }
            }

            fn is_given_up(&self) -> bool {
                match self { $(Self::$Name(method) => method.is_given_up(),)* }
            }

            fn start<R: Runner>(self, node_info: &NodeInfo, caller: &Caller<'_>, runner: R) -> R::Started {
                match self { $(Self::$Name(method) => method.start(node_info, caller, runner),)* }
            }
        }
    };
}

with_protocols!(protocol_methods);
