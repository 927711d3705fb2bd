//! Structs that inline the members of another struct.
//!
//! `#[serde(flatten)]` alone reads and writes them, but requests no member by name, so the [`Shape`](super::Shape) of
//! such a struct would be a map. [`flattened`] defines the struct so that a [`Probe`](super::Probe) sees first its own
//! members and then the inlined ones.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};

/// The serde name by which a [`Probe`](super::Probe) recognizes a struct defined by [`flattened`].
pub(super) const FLATTENED: &str = "$synod::xmlrpc::flattened";

/// Defines a struct with a `flat` member, whose own members count as members of the struct.
#[macro_export]
macro_rules! __flattened {
    ($(#[$about:meta])* $vis:vis struct $Name:ident {
        $($(#[$about_a:meta])* pub $a:ident: $A:ty,)*
        flat $rest:ident: $Rest:ty,
        $($(#[$about_b:meta])* pub $b:ident: $B:ty,)*
    }) => {
        $(#[$about])*
        #[derive(serde::Serialize, serde::Deserialize)]
        #[serde(remote = "Self")]
        $vis struct $Name {
            $($(#[$about_a])* pub $a: $A,)*
            /// The embedded struct whose members are flattened into this one.
            #[serde(flatten)]
            pub $rest: $Rest,
            $($(#[$about_b])* pub $b: $B,)*
        }

        impl serde::Serialize for $Name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                Self::serialize(self, serializer)
            }
        }

        const _: () = {
            #[derive(serde::Deserialize)]
            #[allow(unreachable_pub, reason = "it is the associated type of a public trait")]
            pub struct Own {
                $($(#[$about_a])* $a: $A,)*
                $($(#[$about_b])* $b: $B,)*
            }

            impl<'de> $crate::flattened::Flattened<'de> for $Name {
                type Own = Own;
                type Rest = $Rest;

                fn join(Own { $($a,)* $($b,)* }: Own, $rest: $Rest) -> Self {
                    Self { $($a,)* $rest, $($b,)* }
                }

                fn whole<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                    Self::deserialize(deserializer)
                }
            }

            impl<'de> serde::Deserialize<'de> for $Name {
                fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                    $crate::flattened::read(deserializer)
                }
            }
        };
    };
}
pub use __flattened as flattened;

/// A struct defined by [`flattened`].
pub trait Flattened<'de>: Sized {
    /// The struct's own members.
    type Own: Deserialize<'de>;
    /// The inlined members.
    type Rest: Deserialize<'de>;

    /// Builds the struct from both parts.
    fn join(own: Self::Own, rest: Self::Rest) -> Self;

    /// Reads all members from one map.
    fn whole<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error>;
}

/// Reads a struct defined by [`flattened`]: from a map, or from the two values that a [`Probe`](super::Probe) gives.
pub fn read<'de, T: Flattened<'de>, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    struct Parts<T>(PhantomData<T>);

    impl<'de, T: Flattened<'de>> Visitor<'de> for Parts<T> {
        type Value = T;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a struct")
        }

        fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<T, D::Error> {
            T::whole(inner)
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<T, A::Error> {
            let (own, rest) = (parts.next_element(), parts.next_element());
            let missing = || A::Error::custom("a part is missing");
            Ok(T::join(own?.ok_or_else(missing)?, rest?.ok_or_else(missing)?))
        }
    }

    deserializer.deserialize_newtype_struct(FLATTENED, Parts(PhantomData))
}
