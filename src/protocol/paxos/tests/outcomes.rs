//! Definite and indefinite outcomes.

use synod_testkit::scripts::generate;

use super::Options;
use super::adapter::PaxosCluster;

/// A client that joins between two ballots must not get a definite failure if an earlier Accept carried the same value.
#[test]
fn sent_value_has_unknown_outcome_for_later_client() {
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
