//! A relay that makes a node distant. It delays bytes, and so also the handshake of TLS.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

/// Starts a relay to `target` that runs until the test's process ends, and returns its address.
pub(super) fn relay(target: String, one_way: Duration) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(&target) else { continue };
            forward(client.try_clone().unwrap(), server.try_clone().unwrap(), one_way);
            forward(server, client, one_way);
        }
    });
    address
}

fn forward(mut source: TcpStream, mut sink: TcpStream, delay: Duration) {
    let (sender, pieces) = channel();
    thread::spawn(move || {
        let mut buffer = [0; 16 << 10];
        while let Ok(length @ 1..) = source.read(&mut buffer) {
            _ = sender.send((Instant::now() + delay, buffer[..length].to_vec()));
        }
    });
    thread::spawn(move || {
        _ = sink.set_nodelay(true);
        for (due, bytes) in pieces {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if sink.write_all(&bytes).is_err() {
                break;
            }
        }
        _ = sink.shutdown(Shutdown::Both);
    });
}
