//! The two kinds of Redis port.

use crate::actors::router::Mode;

/// Which of the two ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PortKind {
    /// Speaks for the whole cluster.
    Plain,
    /// Serves what is led here and redirects otherwise.
    Cluster,
}

impl PortKind {
    pub(super) fn mode(self) -> Mode {
        match self {
            Self::Plain => Mode::Anywhere,
            Self::Cluster => Mode::Here,
        }
    }

    pub(super) fn is_cluster(self) -> bool {
        self == Self::Cluster
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Cluster => "cluster",
        }
    }
}
