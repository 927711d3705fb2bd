//! Which clients get a definite answer.

use synod_testkit::scripts::generate;

use super::Options;
use super::adapter::PaxosCluster;

/// A client that joins between two ballots must not be told that its value was definitely not written, if an earlier
/// Accept already carried the same value.
#[test]
fn a_value_that_has_left_is_unknown_to_whoever_joins_later() {
    let script = "
propose 8000 A
(deliver prepare)
(deliver promise)
(deliver to=8001 accept)
(deliver to=8002 accept)
(drop)
tick 40
propose 8000 A deadline=2
tick 2
---
";
    let output = generate(&mut PaxosCluster::of(3, Options::default(), 1), script).unwrap();
    assert!(output.contains("8000 answers #2: unknown since 1.8000"), "{output}");
}
