//! The client's own CPU time: per call beside plain ureq, and for idle watches. It needs a running cluster without TLS.
//!
//!     SYNOD_CONNECT=127.0.0.1:8000 cargo bench -p synod-client
#![expect(clippy::print_stdout, reason = "it prints its results")]

use std::error::Error;
use std::thread;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use synod_client::Client;

const ROUNDS: usize = 9;
const CALLS: u32 = 1000;
const WATCHES: usize = 100;
const IDLE: Duration = Duration::from_secs(20);

type BenchResult<T = ()> = Result<T, Box<dyn Error>>;

/// The CPU time of all threads during `work`, in seconds.
fn cpu_seconds(work: impl FnOnce() -> BenchResult) -> BenchResult<f64> {
    let now = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    let before = now()?;
    work()?;
    Ok((now()? - before).as_secs_f64())
}

/// Prints the medians of alternating rounds. ureq posts a prepared body, and does not decode the response.
fn compare(url: &str, method: &str, params: &[&str], call: &dyn Fn() -> synod_client::Result<()>) -> BenchResult {
    let (agent, mut body) = (ureq::Agent::config_builder().proxy(None).build().new_agent(), Vec::new());
    synod_xmlrpc::to_call(method, params, &mut body)?;
    let post = || agent.post(url).header("Content-Type", "text/xml").send(&body)?.body_mut().read_to_vec().map(drop);
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        times[0].push(cpu_seconds(|| Ok((0..CALLS).try_for_each(|_| call())?))?);
        times[1].push(cpu_seconds(|| Ok((0..CALLS).try_for_each(|_| post())?))?);
    }
    let [client, plain] = times.map(|mut times| {
        times.sort_by(f64::total_cmp);
        times[ROUNDS / 2] * 1e6 / f64::from(CALLS)
    });
    println!("{method}: {client:.1} µs per call, ureq {plain:.1} µs, ratio {:.2}", client / plain);
    Ok(())
}

fn main() -> BenchResult {
    let Ok(address) = std::env::var("SYNOD_CONNECT") else {
        println!("skipped: set SYNOD_CONNECT to the address of one node");
        return Ok(());
    };
    let (client, url) = (Client::connect([&address])?, format!("http://{address}/RPC2"));
    let (key, value) = ("bench/cost", "v".repeat(256));
    compare(&url, "kv.put", &[key, &value], &|| client.put(key, &value).map(drop))?;
    compare(&url, "kv.get", &[key], &|| client.get::<String>(key).map(drop))?;
    client.delete(key)?;

    for _ in 0..WATCHES {
        let mut watch = client.watch::<String>(key, client.revision()?);
        thread::spawn(move || println!("a watch has ended: {:?}", watch.next()));
    }
    let idle = cpu_seconds(|| {
        thread::sleep(IDLE);
        Ok(())
    })?;
    println!("{WATCHES} idle watches: {:.1} % of a core", 100.0 * idle / IDLE.as_secs_f64());
    Ok(())
}
