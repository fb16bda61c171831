//! A port for a test that lets go of it and binds it again.
//!
//! One that the kernel chose will not do: in between it may go to any socket of another test, and
//! one test holds a thousand of them. The kernel chooses within `ip_local_port_range`, which begins
//! at 32768 (ip-sysctl); the end-to-end tests begin at 11000.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::sync::atomic::{AtomicU32, Ordering};

const FIRST: u32 = 10_000;
const COUNT: u32 = 1_000;

/// An address on the loopback that is free for TCP and UDP, and that no other test is given.
pub(crate) fn reserved() -> SocketAddr {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    // Two runs at a time begin at different places.
    let begin = std::process::id() % 100 * 10;
    let next = |_| FIRST + (begin + NEXT.fetch_add(1, Ordering::Relaxed)) % COUNT;
    (0..COUNT)
        .map(next)
        .map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, u16::try_from(port).unwrap())))
        .find(|at| TcpListener::bind(at).is_ok() && UdpSocket::bind(at).is_ok())
        .expect("a free port")
}
