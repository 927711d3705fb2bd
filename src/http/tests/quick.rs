//! Quick calls, which the poller's thread starts.

use super::*;

impl Fixture {
    /// A client whose last call the poller's thread has served, because the client has paused between its calls.
    fn quick_client(&self) -> Client {
        let mut client = self.connect();
        wait_until("a call in the poller's thread", || client.call_after_pause("quick") == "must not block");
        client
    }
}

impl Client {
    fn call_after_pause(&mut self, body: &str) -> String {
        // A client that continues at once may get a dedicated thread.
        thread::sleep(2 * crate::socket::INLINE_WAIT);
        self.call(body).1
    }
}

#[test]
fn only_small_quick_calls_are_served_by_the_poller() {
    let fixture = open(long_deadlines());
    let large = format!("quick{}", " ".repeat(9 << 10));
    assert_eq!(fixture.quick_client().call_after_pause(&large), "may block");
    let mut blocked = fixture.quick_client();
    thread::sleep(2 * crate::socket::INLINE_WAIT);
    blocked.send(post("wait"));
    fixture.entered.recv_timeout(TIMEOUT).unwrap();
    fixture.quick_client();
    fixture.resume.send(()).unwrap();
    assert_eq!(blocked.response(true).body, "waited");
}

#[test]
fn a_client_that_sends_without_pause_or_never_reads_does_not_occupy_the_poller() {
    let fixture = open(long_deadlines());
    let floods = [true, false].map(|reads| {
        let Client { stream, .. } = fixture.quick_client();
        let (mut writer, mut reader) = (stream.try_clone().unwrap(), stream.try_clone().unwrap());
        thread::sleep(2 * crate::socket::INLINE_WAIT);
        let calls = post("quick").repeat(1000);
        thread::spawn(move || while writer.write_all(calls.as_bytes()).is_ok() {});
        thread::spawn(move || reads && io::copy(&mut reader, &mut io::sink()).is_ok());
        stream
    });
    for _ in 0..5 {
        fixture.quick_client();
    }
    floods.iter().for_each(|stream| stream.shutdown(Shutdown::Both).unwrap());
}

#[test]
fn a_quick_call_may_arrive_byte_by_byte() {
    let fixture = open(long_deadlines());
    let mut client = fixture.quick_client();
    let call = post("quick");
    let (first, rest) = call.split_at(call.len() / 2);
    client.send(first);
    fixture.quick_client();
    rest.bytes().for_each(|byte| client.send([byte]));
    assert_eq!(client.response(true).status, 200);
}

#[test]
fn parked_connections_get_deferred_replies_of_every_size() {
    let fixture = open(long_deadlines());
    let mut client = fixture.quick_client();
    for bytes in [0, 100, 16 << 10, 17 << 10, 8 << 20] {
        client.send(post("later"));
        let deferred = fixture.deferred.recv_timeout(TIMEOUT).unwrap();
        fixture.wait_for_parked(1);
        client.send(post("next"));
        deferred.send(Reply::xml(vec![b'x'; bytes]));
        assert_eq!((client.response(true).body.len(), &*client.response(true).body), (bytes, "next"));
    }
}
