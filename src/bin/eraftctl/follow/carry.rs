//! Brings rounds into the cluster. What goes together shares one budget there, so some of it may have to be sent again.
//!
//! Must always hold: the commands on one key are carried out in their order, or told as refused.

use super::stream::{Round, Stream, as_one};
use crate::answer::Trouble;
use eraft::client::{Client, ClientError};
use eraft::kv::parse::COMMAND_BYTES_MAX;
use eraft::kv::{Command, Reply, ReplyError};
use eraft::limits::VALUE_BYTES_MAX;
use std::collections::{BTreeSet, VecDeque};

/// So often in a row commands are sent again of which none was taken: others fill the entries that they get into.
const IN_VAIN_MAX: u32 = 20;

/// A command, and why it was not carried out.
pub(super) type Fate = (Command, Option<ReplyError>);

/// What became of a round.
#[derive(Default)]
pub(super) struct Carried {
    /// Those of each key in their order.
    pub(super) fates: Vec<Fate>,
    /// Keys that were sent together are in several groups.
    pub(super) was_torn: bool,
}

pub(super) async fn carry(client: &Client, round: Round) -> Result<Carried, Trouble> {
    let (mut carried, mut rounds) = (Carried::default(), VecDeque::from([round]));
    while let Some(mut round) = rounds.pop_front() {
        // No request could carry them.
        let too_large = || Some(ReplyError::value_too_large(VALUE_BYTES_MAX as u64));
        let large = round.extract_if(.., |command| command.bytes() > COMMAND_BYTES_MAX);
        carried.fates.extend(large.map(|command| (command, too_large())));
        for (result, command) in client.execute_all(round.clone()).await.into_iter().zip(round) {
            let commands = match command {
                Command::Together { commands, .. } => commands,
                command => vec![command],
            };
            if let Err(ClientError::Rejected(error)) = &result
                && commands.len() > 1
                && (error.code == "CROSSSLOT" || error.discards())
            {
                carried.was_torn |= !error.discards();
                let apart =
                    if error.discards() { halves(commands) } else { Stream::apart(commands) };
                // Nothing else of its round is on its keys.
                apart.into_iter().rev().for_each(|round| rounds.push_front(round));
                continue;
            }
            let errors = errors(result, commands.len())?;
            let mut fates = Vec::from_iter(commands.into_iter().zip(errors));
            send_again(client, &mut fates).await?;
            carried.fates.extend(fates);
        }
    }
    Ok(carried)
}

/// One of these has met a limit, or all together have.
fn halves(mut commands: Vec<Command>) -> Vec<Round> {
    let second = commands.split_off(commands.len() / 2);
    vec![vec![as_one(commands)], vec![as_one(second)]]
}

/// Of so many commands that went as one.
fn errors(
    result: Result<Reply, ClientError>,
    count: usize,
) -> Result<Vec<Option<ReplyError>>, Trouble> {
    let error = |reply| if let Reply::Error(error) = reply { Some(error) } else { None };
    match result {
        Ok(Reply::Array(replies)) if count > 1 => Ok(replies.into_iter().map(error).collect()),
        Ok(_) => Ok(vec![None; count]),
        Err(ClientError::Rejected(error)) => Ok(vec![Some(error); count]),
        Err(error) => Err(Trouble::new(error.to_string())),
    }
}

async fn send_again(client: &Client, fates: &mut [Fate]) -> Result<(), Trouble> {
    let (mut places, mut in_vain) = (repeatable(fates), 0);
    while !places.is_empty() && in_vain < IN_VAIN_MAX {
        let again = as_one(places.iter().map(|place| fates[*place].0.clone()).collect());
        for (place, error) in places.iter().zip(errors(client.execute(again).await, places.len())?)
        {
            fates[*place].1 = error;
        }
        let before = std::mem::replace(&mut places, repeatable(fates));
        in_vain = if places.len() < before.len() { 0 } else { in_vain + 1 };
    }
    Ok(())
}

/// The places of those that found no room, and were not overtaken on any key: below feature level 23 removals go on.
fn repeatable(fates: &[Fate]) -> Vec<usize> {
    let found_no_room = |(_, error): &Fate| error.as_ref().is_some_and(|it| it.code == "TRYAGAIN");
    let first = fates.iter().position(found_no_room).unwrap_or(fates.len());
    let (mut places, mut overtaken) = (Vec::new(), BTreeSet::new());
    for (place, fate) in fates.iter().enumerate().skip(first).rev() {
        let keys = fate.0.stored_keys();
        if fate.1.is_none() {
            overtaken.extend(keys);
        } else if found_no_room(fate) && !keys.iter().any(|key| overtaken.contains(key)) {
            places.push(place);
        }
    }
    places.reverse();
    places
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn what_found_no_room_is_sent_again_unless_it_was_overtaken() {
        let fate = |(key, code): (&'static str, &'static str)| {
            let error = (!code.is_empty()).then(|| ReplyError::new(code, "no"));
            (Command::Del { keys: vec![Bytes::from(key)] }, error)
        };
        let no_room = "TRYAGAIN";
        let all =
            [("a", ""), ("a", no_room), ("b", no_room), ("c", "ERR"), ("b", ""), ("b", no_room)];
        assert_eq!(repeatable(&all.map(fate)), [1, 5]);
    }
}
