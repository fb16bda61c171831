//! Access control lists, in the rules of Redis 7.2: users, and what each of them may do.
//!
//! A [`User`] has passwords and [`Rights`]. The rights alone travel with scripts and stand in the log, so that
//! every replica refuses the same.

mod needs;
mod rights;
mod selector;
#[cfg(test)]
mod tests;
mod user;

pub use needs::Denial;
pub use rights::Rights;
pub use user::{DEFAULT_USER, User};
