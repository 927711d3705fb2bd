//! What must stay as it is while the code behind it changes: golden files in `tests/record/`, one for each surface.
//!
//! | file | what it has |
//! |---|---|
//! | `messages.xml`, `answers.xml` | what nodes say to each other, byte for byte |
//! | `odd_messages.txt` | what is refused of that, and what is heard all the same |
//! | `methods.txt` | the methods and the faults, as `system.*` and `synod.faults` tell them |
//! | `traces.txt`, `traces_1000.txt` | what simulated clusters do (`src/sim/tests/record.rs`) |
//! | `node_5.sql` | a node's database (`src/store/tests/record.rs`) |
//! | `kills.txt` | which seed has killed each mutant (`src/sim/tests/mutants/search.rs`) |
//! | `help.txt` | what the program says about itself (`client/record.rs`) |
//!
//! The README and the guide are golden files, too, where a table repeats definitions: between `<!-- made from PATH -->`
//! and `<!-- end -->`. `tables` makes those of the library, `client/record.rs` those of the program.
//!
//! The tests reach the transport through [`crate::rpc::exchange`] only, and name the messages in [`samples`] only. A change that
//! moves or renames something adapts these two; the files stay.
//!
//! After a change that is wanted, this writes all files again, in some minutes; without the last two words, in seconds, all
//! but the two of the simulation:
//!
//! ```text
//! UPDATE_GOLDENFILES=1 cargo test --lib --bins record:: -- --include-ignored
//! ```
//!
//! Then review `git diff`. Other versions of the program speak to this one, and nodes keep their databases: a
//! difference in the first three files or in that of the database needs a good reason, and an answer for who has the old one.

mod messages;
mod methods;
mod odd;
pub(crate) mod samples;
mod tables;
