//! Packets that come late, and out of order. Many kernels have no netem, so what a node sends to the others is led
//! through a tun device in its container's network, kept here for a while, and handed back to be forwarded.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::time::{Duration, Instant};

use nix::libc;

use crate::chance::Chance;
use crate::network::everybody;
use crate::nodes::Nodes;
use crate::shell::must;

/// Without it there are no delays.
pub(crate) const TUN: &str = "/dev/net/tun";
const DEVICE: &str = "late";
/// Only what begins here: what comes back from the device goes the ordinary way.
const RULE: &str = "iif lo lookup 7";

/// For so long each packet of this node takes 20 to 150 ms more.
pub(crate) fn delay(nodes: &Nodes, node: u16, lasts: Duration, chance: &mut Chance) {
    let network = File::open(format!("/proc/{}/ns/net", nodes.process(node))).expect("it runs");
    let within = || {
        let device = enter_with_device(&network).expect("a tun device in the container's network");
        // What comes back has an address of this network as its sender (ip-sysctl.rst).
        let own = |name| format!("conf/{DEVICE}/{name}");
        let on = [own("forwarding"), own("accept_local")].map(|name| (name, "1"));
        let off = [own("rp_filter"), "conf/all/rp_filter".into()].map(|name| (name, "0"));
        for (name, value) in on.into_iter().chain(off) {
            fs::write(format!("/proc/sys/net/ipv4/{name}"), value).expect("a setting of IPv4");
        }
        ip(&format!("link set {DEVICE} up"));
        for other in everybody().into_iter().filter(|other| *other != node) {
            ip(&format!("route add {} dev {DEVICE} table 7", nodes.ip(other)));
        }
        let before = forwarded();
        ip(&format!("rule add {RULE}"));
        hold_back(device, lasts, chance);
        ip(&format!("rule del {RULE}"));
        assert!(forwarded() > before, "no packet of node {node} came late");
    };
    std::thread::scope(|scope| drop(scope.spawn(within)));
}

fn hold_back(mut device: File, lasts: Duration, chance: &mut Chance) {
    let (begun, millis) = (Instant::now(), chance.between(20, 120));
    let (mut held, mut packet) = (BTreeMap::new(), vec![0; 65_536]);
    while begun.elapsed() < lasts {
        while let Ok(length) = device.read(&mut packet) {
            let late = Duration::from_millis(chance.between(millis, millis + millis / 4));
            held.insert(Instant::now() + late, packet[..length].to_vec());
        }
        while let Some(due) = held.first_entry().filter(|due| *due.key() <= Instant::now()) {
            device.write_all(&due.remove()).expect("the device takes its own packets");
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Packets that this thread's network has passed on.
fn forwarded() -> u64 {
    let text = fs::read_to_string("/proc/thread-self/net/snmp").expect("Linux counts them");
    let mut lines = text.lines().map(str::split_whitespace);
    let mut counts = lines.next().expect("names").zip(lines.next().expect("numbers"));
    let (_, count) = counts.find(|(name, _)| *name == "ForwDatagrams").expect("it is among them");
    count.parse().expect("a number")
}

fn ip(words: &str) {
    must("ip", &words.split(' ').collect::<Vec<_>>());
}

/// Puts this thread, and the programs that it starts, into that network. The device and its routes go with the file.
#[expect(unsafe_code, reason = "a tun device is made by an ioctl")]
fn enter_with_device(network: &File) -> io::Result<File> {
    let check = |result| if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) };
    // SAFETY: the call reads and writes no memory of ours.
    check(unsafe { libc::setns(network.as_raw_fd(), libc::CLONE_NEWNET) })?;
    let device = File::options().read(true).write(true).custom_flags(libc::O_NONBLOCK).open(TUN)?;
    let mut request = [0; size_of::<libc::ifreq>()];
    request[..DEVICE.len()].copy_from_slice(DEVICE.as_bytes());
    let flags = (libc::IFF_TUN | libc::IFF_NO_PI) as u16;
    request[libc::IFNAMSIZ..][..2].copy_from_slice(&flags.to_ne_bytes());
    // SAFETY: the call reads and writes an `ifreq`, which is as large as `request`.
    check(unsafe { libc::ioctl(device.as_raw_fd(), libc::TUNSETIFF, request.as_mut_ptr()) })?;
    Ok(device)
}
