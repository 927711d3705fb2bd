//! Which nodes adopt the textbook mode.

use super::super::{Message, TextbookKind, TextbookMessage};
use crate::Out;
use crate::durable::Durable;
use crate::host::{Host, Options, Sender};
use crate::testing::cluster::{members, node};

fn is_textbook_after(lab: bool, input: impl Fn(&mut Host, &mut Out)) -> bool {
    let options = Options { lab, strong: Some(Default::default()), ..Options::default() };
    let mut host = Host::new(node(8000), members(3), options, Durable::default(), 1);
    input(&mut host, &mut Out::default());
    host.strong().unwrap().bully().is_textbook()
}

fn alive(from: u32, switches: u64) -> impl Fn(&mut Host, &mut Out) {
    let message = Message::Textbook(TextbookMessage { kind: TextbookKind::Alive, switches, choice: None });
    move |host, out| host.on_message(Sender { from: node(from), ..Sender::GUEST }, message.clone().into(), out)
}

#[test]
fn only_lab_nodes_adopt_textbook_mode() {
    for lab in [true, false] {
        assert_eq!(is_textbook_after(lab, alive(8001, 1)), lab);
        assert_eq!(is_textbook_after(lab, |host, out| host.set_textbook(true, out)), lab);
    }
}

#[test]
fn non_members_and_implausible_switch_counts_are_ignored() {
    assert!(!is_textbook_after(true, alive(9000, 1)));
    assert!(!is_textbook_after(true, alive(8001, u64::MAX)));
}
