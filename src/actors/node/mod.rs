//! A node: everything above, put together, started and stopped in order.

mod address;
mod admin;
mod anew;
mod birth;
mod certificates;
mod elastic;
mod execute;
mod host;
mod inbound;
mod jobs;
mod join;
mod memory;
mod meter;
mod past;
mod ports;
mod readiness;
mod recover;
mod roundabout;
mod save;
mod scheduling;
mod settings;
mod signals;
mod sink;
mod start;
mod stop;
mod storage;
mod systemd;
mod threads;
mod web;
mod workers;

pub use host::Host;
pub use memory::memory_limit;
pub use settings::{DashboardPort, LogFilter, NodeSettings, Published, RedisTls};
pub use start::{StartError, run};
