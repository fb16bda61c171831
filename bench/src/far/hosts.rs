//! Hosts of our own: network namespaces whose one device is a tun, with a thread that carries packets between them.
//!
//! They have no names and touch nothing of the machine's network. So the kernel removes them with the last process,
//! however that ends.

use std::fs::File;
use std::io::{Read, Write};
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use nix::errno::Errno;
use nix::libc;
use nix::sched::{CloneFlags, setns, unshare};

use super::wires::{HOSTS, Wires};
use crate::system::find_program;

const DEVICE: &str = "far";
const OWN_NETWORK: &str = "/proc/thread-self/ns/net";
/// Between two rounds of the carrier.
const STEP: Duration = Duration::from_micros(500);

/// All hosts; they count from 1.
#[derive(Clone)]
pub struct Hosts(Arc<[Host]>);

struct Host {
    network: File,
    device: File,
    sent_bytes: AtomicU64,
}

/// The address of a host.
pub fn ip(host: usize) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, host as u8)
}

impl Hosts {
    /// Makes them. The calling thread leaves the machine's network for good.
    pub fn create(wires: Wires) -> Result<Hosts> {
        let hosts: Arc<[Host]> = (1..=HOSTS).map(Host::create).collect::<Result<_>>()?;
        let carried = Arc::downgrade(&hosts);
        std::thread::Builder::new().name("carrier".into()).spawn(move || carry(&carried, wires))?;
        Ok(Hosts(hosts))
    }

    /// From now on this thread's new sockets, threads and programs are on that host.
    pub fn enter(&self, host: usize) -> Result<()> {
        Ok(setns(&self.0[host - 1].network, CloneFlags::CLONE_NEWNET)?)
    }

    /// All that has passed a host's link outwards, with headers.
    pub fn sent_bytes(&self, host: usize) -> u64 {
        self.0[host - 1].sent_bytes.load(Relaxed)
    }
}

impl Host {
    fn create(host: usize) -> Result<Host> {
        unshare(CloneFlags::CLONE_NEWNET).context("a network namespace needs root")?;
        let device = open_device().context("cannot make a tun device")?;
        let program = find_program("ip", "iproute2")?;
        for words in [
            "link set lo up",
            &format!("address add {}/24 dev {DEVICE}", ip(host)),
            &format!("link set {DEVICE} txqueuelen 10000 up"),
        ] {
            let status = Command::new(&program).args(words.split(' ')).status()?;
            ensure!(status.success(), "ip {words}: {status}");
        }
        Ok(Host { network: File::open(OWN_NETWORK)?, device, sent_bytes: AtomicU64::new(0) })
    }
}

fn carry(hosts: &Weak<[Host]>, mut wires: Wires) {
    let mut buffer = [0; 2048];
    while let Some(hosts) = hosts.upgrade() {
        let now = Instant::now();
        for (from, host) in (1..).zip(hosts.iter()) {
            while let Ok(length) = (&host.device).read(&mut buffer) {
                let packet = &buffer[..length];
                if receiver(packet).is_some_and(|to| wires.send(from, to, packet, now)) {
                    host.sent_bytes.fetch_add(length as u64, Relaxed);
                }
            }
        }
        while let Some((to, packet)) = wires.arrived(now) {
            // What a host does not take is lost, as on any network.
            let _ = (&hosts[to - 1].device).write_all(&packet);
        }
        std::thread::sleep(STEP);
    }
}

/// By the header of IPv4 (RFC 791).
fn receiver(packet: &[u8]) -> Option<usize> {
    let host = usize::from(*packet.get(19)?);
    (packet[0] >> 4 == 4 && (1..=HOSTS).contains(&host)).then_some(host)
}

#[expect(unsafe_code, reason = "a tun device is made by an ioctl")]
fn open_device() -> Result<File> {
    let mut options = File::options();
    let tun = options.read(true).write(true).custom_flags(libc::O_NONBLOCK).open("/dev/net/tun")?;
    let mut request = [0; size_of::<libc::ifreq>()];
    request[..DEVICE.len()].copy_from_slice(DEVICE.as_bytes());
    let flags = (libc::IFF_TUN | libc::IFF_NO_PI) as u16;
    request[libc::IFNAMSIZ..][..2].copy_from_slice(&flags.to_ne_bytes());
    // SAFETY: the call reads and writes an `ifreq`, which is as large as `request`.
    Errno::result(unsafe { libc::ioctl(tun.as_raw_fd(), libc::TUNSETIFF, request.as_mut_ptr()) })?;
    Ok(tun)
}
