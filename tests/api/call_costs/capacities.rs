//! A node that is about to refuse writes says so.

use serde_json::json;
use synod::protocol::capacity::CAPACITIES;

use super::fill;
use crate::support::nodes::{Nodes, address_of};
use crate::support::security::page;
use crate::support::shell::Shell;

#[test]
fn the_metrics_and_the_doctor_report_every_capacity() {
    let nodes = Nodes::production(1);
    let port = nodes.ports.at(0);
    super::call(&nodes, "register.write", &json!(["register 0", 0]));
    fill(&nodes, "register.write", 8000, |n| json!([format!("register {n}"), n]));
    let metrics = page(port, "/metrics");
    for capacity in CAPACITIES {
        assert!(metrics.contains(&format!("\n{}_limit ", capacity.metric)), "{capacity:?}");
    }
    let report = Shell::bare().with(["doctor", "--connect", &address_of(port)]).run("");
    assert!(report.assert_exit(1).iter().any(|line| line.contains("has 8000 of 10000 quorum registers")), "{report:?}");
}
