//! A node of a dev cluster: a process of this same program, started, watched, ended.

use crate::plan::{DevNode, Plan, certs};
use crate::size::Size;
use crate::trouble::Trouble;
use crate::{parent, plan};
use eraft::actors::node::memory_limit;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs::OpenOptions;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// What a node takes of the machine's memory at most unless told, bytes: enough for its hot buffers.
const MEMORY_MAX: u64 = 1024 * 1024 * 1024;
/// The pause before a dead node is started again; it doubles up to the second figure.
const BACK_OFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
/// A node that lived this long starts with the shortest pause again.
const LIVED: Duration = Duration::from_secs(10);

/// What is passed on to every node.
#[derive(Clone, Debug)]
pub(crate) struct Passed {
    /// `--debug-commands`.
    pub(crate) debug_commands: bool,
    /// `--snapshot-rate`.
    pub(crate) snapshot_rate: Option<u32>,
    /// `--lease-reads`.
    pub(crate) lease_reads: bool,
    /// `--thrift`.
    pub(crate) thrift: Option<u64>,
    /// `--busy-poll`.
    pub(crate) busy_poll: Option<u64>,
    /// `--memory`.
    pub(crate) memory: Option<Size>,
    /// `--http-changes`.
    pub(crate) http_changes: bool,
    /// `--redis-socket`, for the first node alone.
    pub(crate) redis_socket: Option<PathBuf>,
    /// The port of the first node's `--redis-sentinel`; the others follow.
    pub(crate) sentinel_port: Option<u16>,
    /// `--log`.
    pub(crate) log: String,
}

impl Passed {
    /// The Unix socket on which this node serves.
    pub(crate) fn socket_of(&self, node: u32) -> Option<&Path> {
        self.redis_socket.as_deref().filter(|_| node == 1)
    }

    /// Where this node listens as a Sentinel.
    pub(crate) fn sentinel_of(&self, node: u32) -> Option<String> {
        self.sentinel_port.map(|first| format!("127.0.0.1:{}", u32::from(first) + node - 1))
    }
}

/// See the module's first lines.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) plan: DevNode,
    state: State,
    started: Instant,
    pause: Duration,
}

#[derive(Debug)]
enum State {
    Running(Child),
    /// To be started again then, if that is wanted.
    Dead(Instant),
}

impl Node {
    /// Starts a node.
    pub(crate) fn start(
        dir: &Path,
        whole: &Plan,
        node: &DevNode,
        passed: &Passed,
    ) -> Result<Self, Trouble> {
        let child = spawn(dir, whole, node, passed)?;
        Ok(Self {
            plan: node.clone(),
            state: State::Running(child),
            started: Instant::now(),
            pause: BACK_OFF.0,
        })
    }

    /// Its process id, while it lives.
    pub(crate) fn pid(&self) -> Option<u32> {
        match &self.state {
            State::Running(child) => Some(child.id()),
            State::Dead(_) => None,
        }
    }

    /// Looks whether it has died since it was last looked at; says of what.
    pub(crate) fn died(&mut self) -> Option<String> {
        let State::Running(child) = &mut self.state else { return None };
        let status = match child.try_wait() {
            Ok(None) => return None,
            Ok(Some(status)) => describe(status),
            Err(error) => format!("cannot be waited for: {error}"),
        };
        let said = format!("node {} (pid {}) {status}", self.plan.id, child.id());
        if self.started.elapsed() > LIVED {
            self.pause = BACK_OFF.0;
        }
        self.state = State::Dead(Instant::now() + self.pause);
        Some(said)
    }

    /// The pause before it is started again.
    pub(crate) fn pause(&self) -> Duration {
        self.pause
    }

    /// Starts it again, if it is dead and its pause is over.
    pub(crate) fn revive(
        &mut self,
        dir: &Path,
        whole: &Plan,
        passed: &Passed,
    ) -> Result<(), Trouble> {
        let State::Dead(due) = self.state else { return Ok(()) };
        if Instant::now() < due {
            return Ok(());
        }
        self.pause = (self.pause * 2).min(BACK_OFF.1);
        // Unless it starts: the next try is later.
        self.state = State::Dead(Instant::now() + self.pause);
        self.state = State::Running(spawn(dir, whole, &self.plan, passed)?);
        self.started = Instant::now();
        Ok(())
    }

    /// Sends it a signal.
    pub(crate) fn signal(&self, signal: Signal) {
        if let Some(pid) = self.pid().and_then(|pid| i32::try_from(pid).ok()) {
            // It may have ended in this moment.
            let _ = kill(Pid::from_raw(pid), signal);
        }
    }

    /// Waits for its end, which must have been asked for.
    pub(crate) fn wait(&mut self) {
        if let State::Running(child) = &mut self.state {
            let _ = child.wait();
        }
    }
}

fn spawn(dir: &Path, whole: &Plan, node: &DevNode, passed: &Passed) -> Result<Child, Trouble> {
    let log = node.log(dir);
    let open = || OpenOptions::new().create(true).append(true).open(&log);
    let out = open().map_err(|error| Trouble::file("open", &log, error))?;
    let err = out.try_clone().map_err(|error| Trouble::file("open", &log, error))?;
    let program = std::env::current_exe()
        .map_err(|error| Trouble::new(format!("cannot find this program itself: {error}")))?;
    // What is in there from an earlier life is nobody now.
    let _ = std::fs::remove_file(node.pid_file(dir));
    let mut command = Command::new(&program);
    for (name, _) in std::env::vars_os() {
        // Meant for somebody else: a dev cluster is what its flags say.
        if name.to_string_lossy().starts_with("ERAFT_") {
            command.env_remove(name);
        }
    }
    command
        .args(["--log", &passed.log, "run", "--node-id", &node.id.to_string()])
        .arg("--data-dir")
        .arg(node.folder(dir).join("data"))
        .args(["--quic", &node.quic, "--redis", &node.redis, "--redis-cluster", &node.cluster])
        .args(["--http", &node.http, "--cluster", &whole.cluster()])
        .arg("--certs")
        .arg(certs(dir))
        .arg("--pid-file")
        .arg(node.pid_file(dir))
        .env(parent::VARIABLE, std::process::id().to_string())
        .stdin(Stdio::null())
        .stdout(out)
        .stderr(err);
    // They share this machine, or the container, with whatever is developed here.
    let share = memory_limit() / whole.nodes.len().max(1) as u64;
    let memory = passed.memory.unwrap_or(Size(share.min(MEMORY_MAX)));
    command.args(["--memory", &memory.to_string()]);
    if passed.debug_commands {
        command.arg("--debug-commands");
    }
    if passed.http_changes {
        command.arg("--http-changes");
    }
    if passed.lease_reads {
        command.arg("--lease-reads");
    }
    if let Some(millis) = passed.thrift {
        command.args(["--thrift", &millis.to_string()]);
    }
    if let Some(micros) = passed.busy_poll {
        command.args(["--busy-poll", &micros.to_string()]);
    }
    if let Some(rate) = passed.snapshot_rate {
        command.args(["--snapshot-rate", &rate.to_string()]);
    }
    if let Some(path) = passed.socket_of(node.id) {
        command.arg("--redis-socket").arg(path);
    }
    if let Some(address) = passed.sentinel_of(node.id) {
        command.args(["--redis-sentinel", &address]);
    }
    command.spawn().map_err(|error| Trouble::file("start", &program, error))
}

fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(0), _) => "has ended".into(),
        (Some(code), _) => format!("has ended with code {code}"),
        (None, Some(number)) => match Signal::try_from(number) {
            Ok(signal) => format!("was killed by signal {number} ({signal})"),
            Err(_) => format!("was killed by signal {number}"),
        },
        (None, None) => "has ended".into(),
    }
}

/// Makes the folder of a node.
pub(crate) fn make_folder(dir: &Path, node: &plan::DevNode) -> Result<(), Trouble> {
    let folder = node.folder(dir);
    std::fs::create_dir_all(&folder).map_err(|error| Trouble::file("make", &folder, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_end_is_told_in_words() {
        assert_eq!(describe(ExitStatus::from_raw(9)), "was killed by signal 9 (SIGKILL)");
        assert_eq!(describe(ExitStatus::from_raw(2 << 8)), "has ended with code 2");
        assert_eq!(describe(ExitStatus::from_raw(0)), "has ended");
    }
}
