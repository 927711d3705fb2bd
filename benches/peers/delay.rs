//! A TCP proxy on loopback that delays all bytes by a fixed time in each direction, as a longer link does.
//!
//! ```text
//! peer-delay MICROSECONDS LISTEN-PORT:TARGET-PORT...
//! ```

use std::error::Error;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};
use std::{env, thread};

/// Copies one direction of a connection. One thread reads and another writes, so that later bytes do not wait for the
/// delay of earlier ones.
fn forward(mut from: TcpStream, mut to: TcpStream, delay: Duration) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, chunks) = channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(count @ 1..) = from.read(&mut buffer)
            && sender.send((Instant::now() + delay, buffer[..count].to_vec())).is_ok()
        {}
    });
    thread::spawn(move || {
        _ = chunks.iter().try_for_each(|(due, chunk)| {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&chunk)
        });
        _ = to.shutdown(Shutdown::Both);
    });
    Ok(())
}

fn connect(client: TcpStream, port: u16, delay: Duration) -> io::Result<()> {
    let server = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    forward(client.try_clone()?, server.try_clone()?, delay)?;
    forward(server, client, delay)
}

fn main() -> Result<(), Box<dyn Error>> {
    const USAGE: &str = "usage: peer-delay MICROSECONDS LISTEN-PORT:TARGET-PORT...";
    let mut arguments = env::args().skip(1);
    let delay = Duration::from_micros(arguments.next().ok_or(USAGE)?.parse()?);
    thread::scope(|scope| {
        for route in arguments {
            let (listen, target) = route.split_once(':').ok_or(USAGE)?;
            let (listener, target) = (TcpListener::bind((Ipv4Addr::LOCALHOST, listen.parse()?))?, target.parse()?);
            // A server that is not up yet refuses the connection, and its client tries again.
            scope.spawn(move || listener.incoming().flatten().for_each(|client| _ = connect(client, target, delay)));
        }
        Ok(())
    })
}
