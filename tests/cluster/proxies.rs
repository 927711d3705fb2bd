//! Nodes call each other through ordinary HTTP proxies: Debian's nginx and HAProxy, and one that frames responses anew.

use std::convert::identity;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{fs, thread};

use serde_json::{Value as Json, json};

use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::{address_of, is_listening};
use crate::support::process::Process;
use crate::support::proxy::Proxy;
use crate::support::tools::runs;
use crate::support::wait_for;

const NGINX: &str = "/usr/sbin/nginx";
const HAPROXY: &str = "/usr/sbin/haproxy";

/// Three machines for the nodes, and three more ports for their proxies.
fn machines() -> Cluster {
    let mut cluster = Cluster::new(6);
    cluster.proxies = THREE.map(|node| (node, address_of(cluster.port(node + 3)))).into();
    cluster
}

fn start_proxy(cluster: &Cluster, command: &mut Command, configuration: &str) -> Process {
    let file = cluster.root().join("proxy.conf");
    fs::write(&file, configuration).unwrap();
    let proxy = Process(command.arg(file).stdin(Stdio::null()).spawn().unwrap());
    wait_for("the proxy", || THREE.iter().all(|node| is_listening(cluster.port(node + 3))));
    proxy
}

/// `route` returns the address by which nginx reaches a node's address.
fn nginx(cluster: &Cluster, directives: &str, route: fn(String) -> String) -> Process {
    let mut servers = String::new();
    for node in THREE {
        let (listen, target) = (address_of(cluster.port(node + 3)), route(cluster.address(node)));
        servers += &format!("server {{ listen {listen}; location / {{ proxy_pass http://{target}; }} }}\n");
    }
    let directories =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {kind};"));
    let configuration = format!(
        "daemon off; master_process off; user root; pid nginx.pid; error_log stderr crit; events {{}}
         http {{ access_log off; {} {directives} {servers} }}",
        directories.concat()
    );
    start_proxy(cluster, Command::new(NGINX).arg("-p").arg(cluster.root()).args(["-e", "stderr", "-c"]), &configuration)
}

/// Starts a relay that passes 100 kB/s towards `target` on each connection, and returns its address.
fn slow_link(target: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let forward = |mut source: TcpStream, mut sink: TcpStream, per_byte: Duration| {
        let mut buffer = [0; 2000];
        while let Ok(length @ 1..) = source.read(&mut buffer)
            && sink.write_all(&buffer[..length]).is_ok()
        {
            thread::sleep(per_byte * length as u32);
        }
        _ = sink.shutdown(Shutdown::Both);
    };
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(&target) else { continue };
            _ = client.set_nodelay(true).and_then(|()| server.set_nodelay(true));
            let (from, to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            thread::spawn(move || forward(from, to, Duration::from_micros(10)));
            thread::spawn(move || forward(server, client, Duration::ZERO));
        }
    });
    address
}

/// Writes a value of this size at the leader and at a follower. All nodes must get both, and the write after them.
fn assert_replicates(cluster: &mut Cluster, bytes: usize) {
    cluster.start(&THREE, &THREE, &["--new"]);
    cluster.put(1, "first", "small");
    let (leader, value) = (cluster.leader(1), "x".repeat(bytes));
    for node in [leader, leader % 3 + 1] {
        let options = json!({"request": format!("{node}/1"), "deadline_ms": 30_000});
        cluster.retry::<Json>(node, "kv.put", &(node.to_string(), &value, options));
    }
    cluster.put(1, "last", "small");
    cluster.wait_until_equal(&THREE);
    assert!(THREE.iter().all(|node| cluster.get(*node, &leader.to_string()).as_ref() == Some(&value)));
}

#[test]
fn a_large_write_crosses_nginx_on_a_slow_link() {
    if runs(NGINX, &["-v"]) {
        let mut cluster = machines();
        let _nginx = nginx(&cluster, "proxy_http_version 1.1; proxy_set_header Connection '';", slow_link);
        assert_replicates(&mut cluster, 100_000);
    }
}

#[test]
fn a_large_write_crosses_a_streaming_nginx() {
    if runs(NGINX, &["-v"]) {
        let mut cluster = machines();
        let _nginx = nginx(&cluster, "proxy_http_version 1.1; proxy_request_buffering off;", identity);
        cluster.proxies.values_mut().for_each(|address| *address = slow_link(address.clone()));
        assert_replicates(&mut cluster, 100_000);
    }
}

/// nginx buffers the whole request, and the transfer takes longer than a peer waits without progress.
#[test]
fn a_long_transfer_crosses_a_buffering_nginx() {
    if runs(NGINX, &["-v"]) {
        let mut cluster = machines();
        let _nginx = nginx(&cluster, "", identity);
        cluster.proxies.values_mut().for_each(|address| *address = slow_link(address.clone()));
        assert_replicates(&mut cluster, 600_000);
    }
}

#[test]
fn the_largest_value_passes_the_limits_of_nginx() {
    for directives in ["", "client_max_body_size 10k;", "keepalive_requests 3;"] {
        if runs(NGINX, &["-v"]) {
            let mut cluster = machines();
            let _nginx = nginx(&cluster, directives, identity);
            assert_replicates(&mut cluster, 1_048_000);
        }
    }
}

#[test]
fn the_largest_value_crosses_haproxy() {
    if runs(HAPROXY, &["-v"]) {
        let mut cluster = machines();
        let mut configuration =
            "defaults\n mode http\n timeout connect 5s\n timeout client 1m\n timeout server 1m\n".to_owned();
        for node in THREE {
            let (listen, target) = (address_of(cluster.port(node + 3)), cluster.address(node));
            configuration += &format!("listen node{node}\n bind {listen}\n server node {target}\n");
        }
        let _haproxy = start_proxy(&cluster, Command::new(HAPROXY).args(["-db", "-f"]), &configuration);
        assert_replicates(&mut cluster, 1_048_000);
    }
}

#[test]
fn a_proxy_may_add_interim_responses_and_send_chunks() {
    let mut cluster = Cluster::new(3);
    let proxies = THREE.map(|node| {
        Proxy::start(cluster.address(node), |_, forward| {
            let response = forward()?;
            let (status, body) = (response.lines().next()?, response.split_once("\r\n\r\n")?.1);
            let chunk = if body.is_empty() { String::new() } else { format!("{:x}\r\n{body}\r\n", body.len()) };
            Some(format!("HTTP/1.1 100 Continue\r\n\r\n{status}\r\nTransfer-Encoding: chunked\r\n\r\n{chunk}0\r\n\r\n"))
        })
    });
    cluster.proxies = THREE.into_iter().zip(proxies.iter().map(|proxy| proxy.address.clone())).collect();
    assert_replicates(&mut cluster, 100_000);
}
