//! One replica: the driver that decides, and the actor that carries.

pub mod actor;
mod backlog;
pub mod building;
pub mod caretaker;
mod clock;
mod deadlines;
pub mod driver;
pub mod era;
pub mod event;
mod freshness;
pub mod intake;
mod line;
mod log_span;
mod memberships;
pub mod message;
mod neighbours;
#[cfg(test)]
mod observer_tests;
mod passing;
#[cfg(test)]
mod passing_tests;
pub mod payload;
mod proposals;
mod reads;
mod receivers;
pub mod recovered;
pub mod recovery;
mod snapshots;
#[cfg(test)]
mod tests;
mod tidying;
mod window;
