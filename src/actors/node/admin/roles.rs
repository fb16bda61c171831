//! Who may ask what: one table. Each role does its own work alone.
//!
//! A *client* reads and writes keys, and learns where they are. An *admin* does everything a person
//! does. A *node* that is to become part of the cluster says so, and reads the table; for its
//! dashboard it asks how others are. All else it does as a peer.

use crate::ids::NodeId;
use crate::net::message::AdminRequest;
use crate::net::quic::Requester;
use crate::net::tls::Role;
use crate::shard::{Author, ConfigCommand};

/// What a role hears when it asks.
#[derive(Clone, Copy)]
enum Verdict {
    Yes,
    /// Only about itself.
    Only(NodeId),
    No(&'static str),
}

use Verdict::{No, Only, Yes};

const CLIENT: Verdict =
    No("this certificate may only read and write keys; use one with the admin role");
const NODE: Verdict =
    No("a node may add itself and change nothing else; use an admin's certificate");
const KEYS: Verdict = No("a node's certificate reads and writes no keys; use a client's");
const NOBODY: Verdict = No("nodes and groups say that of themselves; nobody says it for them");

/// What an admin, a node and a client hear.
#[rustfmt::skip]
fn row(request: &AdminRequest) -> [Verdict; 3] {
    use AdminRequest as Ask;
    use ConfigCommand as Change;
    match request {
        //                                            admin   node        client
        Ask::Status                               => [Yes,    Yes,        Yes],
        Ask::Vitals | Ask::Samples                => [Yes,    Yes,        CLIENT],
        Ask::Table(_)                             => [Yes,    Yes,        Yes],
        Ask::Execute(_) | Ask::Scan { .. }        => [Yes,    KEYS,       Yes],
        Ask::Init { .. }
        | Ask::Transfer { .. }
        | Ask::Panic { .. }
        | Ask::Recover { .. }
        | Ask::History { .. }
        | Ask::Compare { .. }
        | Ask::Compared { .. }
        | Ask::Save { .. }
        | Ask::Saved { .. }
        | Ask::Shift { .. }
        | Ask::Log(_)
        | Ask::Close { .. }
        | Ask::Upgrade { .. }                     => [Yes,    NODE,       CLIENT],
        Ask::Change(change) => match change {
            Change::AddNode { node, .. }          => [Yes,    Only(*node), CLIENT],
            Change::SetLimits(_)
            | Change::Replica { .. }
            | Change::SetHelper { .. }
            | Change::RemoveNode { .. }
            | Change::DrainNode { .. }
            | Change::DrainAround { .. }
            | Change::CreateGroup { .. }
            | Change::Join { .. }
            | Change::Leave { .. }
            | Change::Move { .. }
            | Change::Rebalance { .. }
            | Change::PauseMoves(_)
            | Change::ResumeMoves(_)
            | Change::CancelMoves(_)
            | Change::SetMoveRate(_)
            | Change::Configure(_)
            | Change::PreferLeader { .. }         => [Yes,    NODE,       CLIENT],
            Change::Init(_)
            | Change::NodeAddress { .. }
            | Change::Recover { .. }
            | Change::RecoverFrom { .. }
            | Change::AdoptDisk { .. }
            | Change::OwnerReport(_)
            | Change::Help { .. }
            | Change::Raise(_)                    => [NOBODY, NOBODY,     NOBODY],
        },
    }
}

/// As whom this is asked, or why not.
pub(super) fn author(from: &Requester, request: &AdminRequest) -> Result<Author, &'static str> {
    let [admin, node, client] = row(request);
    let verdict = match from.role {
        Role::Admin => admin,
        Role::Node(_) => node,
        Role::Client => client,
    };
    match (verdict, from.role) {
        (No(why), _) => Err(why),
        (Only(one), Role::Node(node)) if one != node => {
            Err("a node may add itself, and no other; use an admin's certificate")
        }
        (Yes | Only(_), Role::Node(node)) => Ok(Author::Node(node)),
        (Yes | Only(_), role) => Ok(Author::person(role, from.address.ip().to_canonical())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    /// What an admin, a node about itself, a node about another, and a client may do, by the
    /// numbers of the questions, and below `Change` by those of the commands.
    const ASKS: &[(&str, &str)] = &[
        ("Status", "anoc"),
        ("Init", "a..."),
        ("Table", "anoc"),
        ("Execute", "a..c"),
        ("Transfer", "a..."),
        ("Panic", "a..."),
        ("Recover", "a..."),
        ("Scan", "a..c"),
        ("Change", ""),
        ("History", "a..."),
        ("Upgrade", "a..."),
        ("Compare", "a..."),
        ("Compared", "a..."),
        ("Save", "a..."),
        ("Saved", "a..."),
        ("Shift", "a..."),
        ("Vitals", "ano."),
        ("Samples", "ano."),
        ("Log", "a..."),
        ("Close", "a..."),
    ];
    const CHANGES: &[(&str, &str)] = &[
        ("Init", "...."),
        ("NodeAddress", "...."),
        ("SetLimits", "a..."),
        ("Recover", "...."),
        ("AdoptDisk", "...."),
        ("Replica", "a..."),
        ("SetHelper", "a..."),
        ("AddNode", "an.."),
        ("RemoveNode", "a..."),
        ("DrainNode", "a..."),
        ("CreateGroup", "a..."),
        ("Join", "a..."),
        ("Leave", "a..."),
        ("Move", "a..."),
        ("Rebalance", "a..."),
        ("PauseMoves", "a..."),
        ("ResumeMoves", "a..."),
        ("CancelMoves", "a..."),
        ("SetMoveRate", "a..."),
        ("OwnerReport", "...."),
        ("Raise", "...."),
        ("PreferLeader", "a..."),
        ("Configure", "a..."),
        ("Help", "...."),
        ("RecoverFrom", "...."),
        ("DrainAround", "a..."),
    ];

    /// The question of this number, all of whose fields are nothing; `None` if there is none.
    fn question(numbers: &[u8]) -> Option<AdminRequest> {
        let nothing = [numbers, &[0; 256]].concat();
        postcard::take_from_bytes(&nothing).ok().map(|(request, _)| request)
    }

    fn heard(request: &AdminRequest) -> String {
        let address = "127.0.0.1:1".parse().unwrap();
        // Of nobody but node 0 is anything said in these questions.
        let roles = [Role::Admin, Role::Node(NodeId(0)), Role::Node(NodeId(7)), Role::Client];
        let may = |role| author(&Requester { role, address }, request).is_ok();
        roles
            .into_iter()
            .zip("anoc".chars())
            .map(|(role, c)| if may(role) { c } else { '.' })
            .collect()
    }

    #[test]
    fn each_role_does_its_own_work_alone() {
        let change = ASKS.iter().position(|(name, _)| *name == "Change").unwrap();
        let change = u8::try_from(change).unwrap();
        for (table, prefix) in [(ASKS, &[][..]), (CHANGES, &[change][..])] {
            for (number, (name, wanted)) in (0..).zip(table) {
                let request = question(&[prefix, &[number]].concat()).expect("a question");
                let shown = format!("{request:?}");
                assert!(shown.contains(name), "{shown} is no {name}");
                if !wanted.is_empty() {
                    assert_eq!(heard(&request), *wanted, "{shown}");
                }
                assert_eq!(codec::encode(&request)[prefix.len()], number);
            }
            let next = u8::try_from(table.len()).unwrap();
            assert!(question(&[prefix, &[next]].concat()).is_none(), "a question is missing here");
        }
    }
}
