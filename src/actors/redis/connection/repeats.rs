//! Reads that are asked a second time: their replies had no room, or stand behind one that had none.

use super::{Batch, Connection, Pending};
use crate::actors::redis::output::Output;
use crate::kv::parse::{Parsed, parse, resolve};
use crate::kv::{Reply, ReplyError, Words};
use bytes::Bytes;
use std::time::Instant;
use tokio::io::{AsyncRead, AsyncWrite};

impl Connection {
    /// Asks anew, and alone, for a reply; `None` if the command is no matter of keys.
    pub(super) async fn repeat<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        arguments: &[Bytes],
        database: u8,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<Option<Reply>> {
        let mut alone = Batch::new(Instant::now(), &self.value_size, 1);
        self.add_again(&mut alone, arguments, database, output).await?;
        self.make_room(&mut alone.turn, 0, output).await?;
        Ok(self.finish(&mut alone.turn, output.given_up()).await.pop())
    }

    /// Adds a read to those that are asked anew together.
    pub(super) async fn add_stale<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        stale: &mut Option<Box<Batch>>,
        pending: Pending,
        reply: Reply,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<()> {
        let new = || Batch { is_repeated: true, ..Batch::new(Instant::now(), &self.value_size, 1) };
        let batch = stale.get_or_insert_with(|| Box::new(new()));
        if !self.add_again(batch, &pending.request.arguments, pending.database, output).await? {
            batch.turn.ready(reply);
        }
        batch.pending.push(pending);
        Ok(())
    }

    /// Gives a command a place in a batch's turn; `false` if it is no matter of keys.
    async fn add_again<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        batch: &mut Batch,
        arguments: &[Bytes],
        database: u8,
        output: &mut Output<'_, S>,
    ) -> std::io::Result<bool> {
        match self.parsed(arguments, database) {
            Ok(Parsed::Data(command)) => self.data(batch, command, output).await?,
            Ok(Parsed::Split(split)) => self.split(batch, split, output).await?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// By which words the reply to a command can be told at any size.
    pub(super) fn long_read(&self, pending: &Pending) -> Option<Words> {
        match self.parsed(&pending.request.arguments, pending.database) {
            Ok(Parsed::Data(command)) => command.as_long_read(self.caller.router.level()),
            _ => None,
        }
    }

    fn parsed(&self, arguments: &[Bytes], database: u8) -> Result<Parsed, ReplyError> {
        self.place(parse(resolve(arguments)?, arguments)?, database)
    }
}
