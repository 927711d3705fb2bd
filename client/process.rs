//! Facts about operating-system processes: from `/proc` on Linux, and from `ps` on other systems.

use std::env;
use std::fs;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, getsid};

/// The source of process information.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Procfs,
    Ps,
}

/// A row of the process table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProcessInfo {
    pub(crate) id: i32,
    pub(crate) parent: i32,
    pub(crate) group: i32,
    /// `None` from `ps`, which has no such column on macOS: see [`Self::session`].
    pub(crate) session: Option<i32>,
    pub(crate) is_zombie: bool,
}

impl ProcessInfo {
    /// The session ID; `None` if the process has exited before it could be looked up.
    pub(crate) fn session(&self) -> Option<i32> {
        self.session.or_else(|| Some(getsid(Some(Pid::from_raw(self.id)?)).ok()?.as_raw_pid()))
    }
}

impl Source {
    /// The source for this system.
    pub(crate) const NATIVE: Self = if cfg!(target_os = "linux") { Self::Procfs } else { Self::Ps };

    /// All visible processes.
    pub(crate) fn processes(self) -> io::Result<Vec<ProcessInfo>> {
        match self {
            Self::Procfs => {
                let row = |entry: fs::DirEntry| {
                    let id = entry.file_name().to_str()?.parse().ok()?;
                    parse_stat(id, &read_lossy(entry.path().join("stat"))?)
                };
                Ok(fs::read_dir("/proc")?.filter_map(|entry| row(entry.ok()?)).collect())
            }
            Self::Ps => {
                let (own, table) = ps(&["-A", "-o", "pid=", "-o", "ppid=", "-o", "pgid=", "-o", "stat="])?;
                // `ps` lists itself, as a child of this process.
                Ok(table.lines().filter_map(parse_ps_row).filter(|row| u32::try_from(row.id) != Ok(own)).collect())
            }
        }
    }

    /// The resident memory of a process.
    pub(crate) fn resident_kib(self, id: u32) -> Option<u64> {
        match self {
            Self::Procfs => kib(&status_field(&id.to_string(), "VmRSS:")?),
            Self::Ps => ps_field(id, "rss=")?.parse().ok(),
        }
    }

    /// The peak resident memory of this process; `ps` does not report it.
    pub(crate) fn peak_resident_kib(self) -> Option<u64> {
        match self {
            Self::Procfs => kib(&status_field("self", "VmHWM:")?),
            Self::Ps => None,
        }
    }

    /// The CPU time of all threads of a process, in user and kernel mode.
    pub(crate) fn cpu_time(self, id: u32) -> Option<Duration> {
        match self {
            Self::Procfs => {
                let ticks = ticks(&read_lossy(format!("/proc/{id}/stat"))?)?;
                Duration::from_secs(ticks).checked_div(rustix::param::clock_ticks_per_second().try_into().ok()?)
            }
            Self::Ps => parse_ps_time(&ps_field(id, "time=")?),
        }
    }

    /// A bit for each signal that this process ignores, the lowest for signal 1. Without `/proc` only SIGHUP is detected,
    /// which is the one that `nohup` ignores.
    pub(crate) fn ignored_signals(self) -> u64 {
        match self {
            Self::Procfs => status_field("self", "SigIgn:")
                .and_then(|bits| u64::from_str_radix(&bits, 16).ok())
                .unwrap_or_else(|| Self::Ps.ignored_signals()),
            Self::Ps => u64::from(survives_sighup(&mut Command::new("/bin/sh"))) << (Signal::HUP.as_raw() - 1),
        }
    }
}

/// The path of this executable. On Linux it works even if the file has been replaced, as by a build. Without `/proc`
/// it is the name under which the program was started.
pub(crate) fn this_program() -> io::Result<PathBuf> {
    let program = env::current_exe().or_else(|error| env::args_os().next().map(PathBuf::from).ok_or(error))?;
    let running = Path::new("/proc/self/exe");
    Ok(if !program.exists() && running.exists() { running.to_owned() } else { program })
}

/// Reads a file of `/proc`, in which a process's name may be invalid UTF-8.
fn read_lossy(path: impl AsRef<Path>) -> Option<String> {
    Some(String::from_utf8_lossy(&fs::read(path).ok()?).into_owned())
}

fn status_field(process: &str, name: &str) -> Option<String> {
    let status = read_lossy(format!("/proc/{process}/status"))?;
    Some(status.lines().find_map(|line| line.strip_prefix(name))?.trim().to_owned())
}

fn kib(field: &str) -> Option<u64> {
    field.strip_suffix(" kB")?.parse().ok()
}

/// The fields of `/proc/PID/stat` from the third on. The second is a name in parentheses, which may contain anything.
fn stat_fields(stat: &str) -> Option<impl Iterator<Item = &str>> {
    Some(stat.rsplit_once(')')?.1.split_whitespace())
}

fn parse_stat(id: i32, stat: &str) -> Option<ProcessInfo> {
    let mut fields = stat_fields(stat)?;
    let is_zombie = matches!(fields.next()?, "Z" | "X" | "x");
    let mut number = || fields.next()?.parse::<i32>().ok();
    Some(ProcessInfo { id, parent: number()?, group: number()?, session: Some(number()?), is_zombie })
}

/// The clock ticks in user and kernel mode, which are the 14th and the 15th field.
fn ticks(stat: &str) -> Option<u64> {
    let mut fields = stat_fields(stat)?.skip(11).map(str::parse::<u64>);
    Some(fields.next()?.ok()? + fields.next()?.ok()?)
}

/// Runs `ps`, and returns its process ID and its output.
fn ps(args: &[&str]) -> io::Result<(u32, String)> {
    let mut command = Command::new("ps");
    // Run `ps` in its own process group, so that Ctrl-C does not truncate its output.
    command.args(args).process_group(0).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let child = command.spawn()?;
    let (id, output) = (child.id(), child.wait_with_output()?);
    if !output.status.success() {
        return Err(io::Error::other(format!("ps exited with {}", output.status)));
    }
    Ok((id, String::from_utf8_lossy(&output.stdout).into_owned()))
}

fn ps_field(id: u32, column: &str) -> Option<String> {
    Some(ps(&["-o", column, "-p", &id.to_string()]).ok()?.1.trim().to_owned())
}

fn parse_ps_row(line: &str) -> Option<ProcessInfo> {
    let mut fields = line.split_whitespace();
    let mut number = || fields.next()?.parse::<i32>().ok();
    let (id, parent, group) = (number()?, number()?, number()?);
    Some(ProcessInfo { id, parent, group, session: None, is_zombie: fields.next()?.starts_with('Z') })
}

/// Parses `[[days-]hours:]minutes:seconds[.fraction]`.
fn parse_ps_time(text: &str) -> Option<Duration> {
    let parts = text.rsplit([':', '-']).zip([1.0, 60.0, 3600.0, 86_400.0]);
    let seconds: Option<f64> = parts.map(|(part, unit)| Some(part.parse::<f64>().ok()? * unit)).sum();
    Duration::try_from_secs_f64(seconds?).ok()
}

/// Detects whether SIGHUP is ignored: `sh` inherits an ignored signal, and then survives sending SIGHUP to itself.
/// Calling `sigaction` directly would need `unsafe`.
fn survives_sighup(sh: &mut Command) -> bool {
    sh.args(["-c", "kill -HUP $$"]).output().is_ok_and(|output| output.status.success())
}

/// Whether `ps` is installed; tests of [`Source::Ps`] are skipped without it.
#[cfg(test)]
pub(crate) fn has_ps() -> bool {
    !Source::Ps.processes().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proc_stat_is_parsed_for_any_process_name() {
        let stat = "4711 (a b) 1 (c)) S 1 4712 4713 0 -1 4194560 977 0 0 0 123 45 0 0 20 0 1 0 300 1 2";
        assert_eq!(ticks(stat), Some(168));
        assert_eq!(ticks("4711 (x) S 1"), None);
        assert_eq!(ticks(""), None);
        let expected = ProcessInfo { id: 4711, parent: 1, group: 4712, session: Some(4713), is_zombie: false };
        assert_eq!(parse_stat(4711, stat), Some(expected));
    }

    #[test]
    fn ps_output_of_macos_and_linux_is_parsed() {
        let row = |is_zombie| Some(ProcessInfo { id: 501, parent: 1, group: 499, session: None, is_zombie });
        assert_eq!(parse_ps_row("  501     1   499 Ss+ "), row(false));
        assert_eq!(parse_ps_row("501 1 499 Z+"), row(true));
        assert_eq!(parse_ps_row("  PID  PPID  PGID STAT"), None);
        for (text, ms) in
            [("0:00.25", 250), ("125:03.50", 7_503_500), ("01:02:03", 3_723_000), ("1-00:00:01", 86_401_000)]
        {
            assert_eq!(parse_ps_time(text), Some(Duration::from_millis(ms)), "{text}");
        }
        assert_eq!(parse_ps_time(""), None);
    }

    #[test]
    fn ps_agrees_with_the_native_source() {
        if !has_ps() {
            return;
        }
        let id = std::process::id();
        let [native, listed] = [Source::NATIVE, Source::Ps]
            .map(|source| source.processes().unwrap().into_iter().find(|row| u32::try_from(row.id) == Ok(id)).unwrap());
        assert_eq!((listed.parent, listed.group, listed.is_zombie), (native.parent, native.group, false));
        // In a container the session's leader may be outside, and has no ID then.
        if native.session != Some(0) {
            assert_eq!(listed.session(), Some(native.session().unwrap()));
        }
        assert!(Source::Ps.resident_kib(id).unwrap() > 0);
        assert!(Source::Ps.cpu_time(id).unwrap() <= Source::NATIVE.cpu_time(id).unwrap());
    }

    #[test]
    fn ignored_sighup_is_detected_without_procfs() {
        assert_eq!(Source::Ps.ignored_signals(), Source::NATIVE.ignored_signals() & 1);
        assert!(survives_sighup(Command::new("sh").args(["-c", "trap '' HUP; exec sh \"$@\"", "sh"])));
    }
}
