//! What operators are told of a cluster, by `eraftctl` and by the dashboard alike: made from the config table
//! and from what the nodes say of themselves. Nothing here asks anybody.

pub mod absence;
pub mod count;
pub mod document;
pub mod goal;
pub mod health;
pub mod history;
pub mod moves;
pub mod number;
pub mod plan;
pub mod query;
pub mod replica;
pub mod room;
pub mod said;
pub mod status;
pub mod stop;
pub mod table;
