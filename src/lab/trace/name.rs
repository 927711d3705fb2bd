//! The names of trace events. Trace files store them as strings, and only this file spells them.

/// The protocol that an event belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    /// Single-decree Paxos, with its clients' calls and responses.
    Paxos,
    /// A node's change of role in either election.
    Role,
    /// The messages of the default election.
    Bully,
    /// The messages of the textbook's election.
    Textbook,
    /// The replicated log.
    Log,
    /// The eventual board.
    Eventual,
    /// Quorum registers.
    Register,
    /// Two-phase commit.
    Tpc,
    /// The distributed hash table.
    Dht,
    /// The flooding overlay.
    Flood,
    /// The overlay with an index.
    Index,
    /// The log's messages that request, grant and release a lock, as a scenario names them.
    Lock,
    /// Any other event.
    Other,
}

macro_rules! names {
    ($($family:ident $($prefix:literal)? { $($name:ident $text:literal,)* })*) => {
        /// The name of a message, record or result.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[allow(missing_docs, reason = "each variant is the name of a message or event")]
        pub enum Name {
            $($($name,)*)*
            /// No name, or one that has no words of its own, such as a method of a student's server.
            Other,
        }

        impl Name {
            /// All names but [`Name::Other`].
            pub const ALL: &[Self] = &[$($(Self::$name,)*)*];

            /// The name with this text.
            #[must_use]
            pub fn of(text: &str) -> Self {
                match text {
                    $($($text => Self::$name,)*)*
                    _ => Self::Other,
                }
            }

            /// The name in a trace file.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $($(Self::$name => $text,)*)*
                    Self::Other => "",
                }
            }
        }

        impl Family {
            pub(crate) fn of(text: &str) -> Self {
                match Name::of(text) {
                    $($(Name::$name)|* => Self::$family,)*
                    $($(Name::Other if text.starts_with($prefix) => Self::$family,)?)*
                    Name::Other => Self::Other,
                }
            }
        }
    };
}

names! {
    Paxos {
        Propose "propose", Proposing "Proposing", Prepare "Prepare", Promise "Promise", Accept "Accept",
        Accepted "Accepted", Reject "Reject", Commit "Commit", Committed "Committed", Decide "Decide",
        Decided "Decided", Answered "Answered", Inherit "Inherit", Learn "Learn", Learned "Learned", Offer "Offer",
        Vote "Vote", Batch "Batch",
    }
    Role {
        Looks "Looks", Stands "Stands", Follows "Follows", Coordinates "Coordinates", StepsDown "StepsDown",
        Wins "Wins", Withdraws "Withdraws",
    }
    Bully "bully." {
        BullyElection "bully.election", BullyAnswer "bully.answer", BullyCoordinator "bully.coordinator",
        BullyResign "bully.resign",
    }
    Textbook "textbook." { TextbookElection "textbook.election", TextbookOk "textbook.ok", TextbookWon "textbook.won", }
    Log "log." {
        LogPrepare "log.prepare", LogPromise "log.promise", LogReject "log.reject", LogAccept "log.accept",
        LogAccepted "log.accepted", LogForward "log.forward", LogAnswer "log.answer", LogRead "log.read",
        LogReadable "log.readable", LogConfirm "log.confirm", LogConfirmed "log.confirmed", LogRenew "log.renew",
        LogFetch "log.fetch", LogFetched "log.fetched", LogChange "log.change", LogUnchanged "log.unchanged",
        LogTransfer "log.transfer", LogLead "log.lead", LogAppend "log.append", LogSync "log.sync",
        LogInstall "log.install",
    }
    Eventual "eventual." {
        EventualSpread "eventual.spread", EventualAsk "eventual.ask", EventualTell "eventual.tell",
        EventualStands "eventual.stands",
    }
    Register "register." {
        RegisterQuery "register.query", RegisterHeld "register.held", RegisterStore "register.store",
        RegisterStored "register.stored", RegisterHolds "register.holds",
    }
    Tpc "tpc." {
        TpcPrepare "tpc.prepare", TpcVote "tpc.vote", TpcCommit "tpc.commit", TpcAbort "tpc.abort",
        TpcAcknowledge "tpc.acknowledge", TpcInquire "tpc.inquire",
    }
    Dht "dht." {
        DhtFind "dht.find", DhtNext "dht.next", DhtFound "dht.found", DhtFetch "dht.fetch", DhtHeld "dht.held",
        DhtCopies "dht.copies", DhtCopied "dht.copied",
    }
    Flood "flood." { FloodQuery "flood.query", FloodHit "flood.hit", }
    Index "index." {
        IndexAsk "index.ask", IndexHolder "index.holder", IndexFetch "index.fetch", IndexHeld "index.held",
        IndexEnter "index.enter", IndexEntered "index.entered",
    }
    Lock { LockRequest "lock.request", LockGrant "lock.grant", LockRelease "lock.release", }
    Other {
        Request "request", Replied "Replied", Restarted "Restarted", Ignored "Ignored", Elsewhere "Elsewhere",
        Mark "Mark", Caption "Caption", State "State", ClientRequest "client.request",
        ClientResponse "client.response", Generation "Generation",
        Era "Era", Gap "Gap", Skew "Skew", NoAcceptor "NoAcceptor",
    }
}
