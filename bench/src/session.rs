//! One connection to one server, and what is sent on it. The two protocols differ only here; the loop that drives
//! them is the same (`load`).
//!
//! Replies of RESP are only counted and checked for errors.

use anyhow::{Result, bail};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::requests::{Op, Template, Values, key};

const WAIT: &[u8] = b"*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n";

/// The protocol of a system.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Protocol {
    /// Redis and eraft.
    Resp,
    /// The same, with `WAIT 1 0` behind each pipeline that writes.
    RespWait,
    /// etcd v3 (gRPC).
    Etcd,
}

/// One connection.
pub enum Session {
    /// RESP over TCP.
    Resp(Box<Resp>),
    /// One HTTP/2 connection.
    Etcd(Box<Etcd>),
}

impl Session {
    /// Connects to `address` (host and port).
    pub async fn connect(protocol: Protocol, address: &str, value_bytes: usize) -> Result<Session> {
        Ok(match protocol {
            Protocol::Resp | Protocol::RespWait => {
                Session::Resp(Box::new(Resp::connect(protocol, address, value_bytes).await?))
            }
            Protocol::Etcd => Session::Etcd(Box::new(Etcd::connect(address, value_bytes).await?)),
        })
    }

    /// Sends one request for each [`Op::numbers`] keys and waits for all answers; returns how many were errors. On RESP
    /// they go out as one pipeline, on etcd (which has none) as one transaction.
    pub async fn call(&mut self, op: Op, keys: &[u64], values: &Values) -> Result<usize> {
        match self {
            Session::Resp(resp) => resp.call(op, keys, values).await,
            Session::Etcd(etcd) => etcd.call(op, keys, values).await,
        }
    }
}

/// See [`Session::Resp`].
pub struct Resp {
    stream: TcpStream,
    waits: bool,
    value_bytes: usize,
    /// What was done last, the numbers that it takes, and its requests with the next one first.
    last: Option<(Op, usize, Vec<Template>)>,
    out: Vec<u8>,
    replies: Replies,
}

impl Resp {
    async fn connect(protocol: Protocol, address: &str, value_bytes: usize) -> Result<Resp> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let waits = protocol == Protocol::RespWait;
        Ok(Resp {
            stream,
            waits,
            value_bytes,
            last: None,
            out: Vec::new(),
            replies: Replies::default(),
        })
    }

    async fn call(&mut self, op: Op, keys: &[u64], values: &Values) -> Result<usize> {
        self.last.take_if(|(last, ..)| *last != op);
        let (_, numbers, templates) =
            self.last.get_or_insert_with(|| (op, op.numbers(), op.templates(self.value_bytes)));
        self.out.clear();
        let (mut commands, mut writes) = (0, false);
        for numbers in keys.chunks(*numbers) {
            templates[0].append(&mut self.out, numbers, values);
            commands += templates[0].commands;
            writes |= templates[0].writes;
            templates.rotate_left(1);
        }
        if self.waits && writes {
            self.out.extend_from_slice(WAIT);
            commands += 1;
        }
        self.stream.write_all(&self.out).await?;
        self.replies.take(&mut self.stream, commands).await
    }
}

/// Replies as they arrive, counted.
struct Replies {
    buffer: Vec<u8>,
    filled: usize,
}

impl Default for Replies {
    fn default() -> Replies {
        Replies { buffer: vec![0; 32 * 1024], filled: 0 }
    }
}

impl Replies {
    /// Reads until `count` replies have come; returns how many were errors or "no such key".
    async fn take(&mut self, stream: &mut TcpStream, count: usize) -> Result<usize> {
        let (mut left, mut errors, mut at) = (count, 0, 0);
        loop {
            while left > 0 {
                let Some((end, error)) = reply(&self.buffer[at..self.filled])? else {
                    break;
                };
                at += end;
                left -= 1;
                errors += usize::from(error);
            }
            if left == 0 {
                self.buffer.copy_within(at..self.filled, 0);
                self.filled -= at;
                return Ok(errors);
            }
            self.buffer.copy_within(at..self.filled, 0);
            self.filled -= at;
            at = 0;
            if self.filled == self.buffer.len() {
                self.buffer.resize(self.buffer.len() * 2, 0);
            }
            let read = stream.read(&mut self.buffer[self.filled..]).await?;
            if read == 0 {
                bail!("the server closed the connection");
            }
            self.filled += read;
        }
    }
}

/// The first whole reply in `bytes`: its length, and whether it is or has an error. RESP2 only.
fn reply(bytes: &[u8]) -> Result<Option<(usize, bool)>> {
    let Some(line) = bytes.iter().position(|&b| b == b'\n') else {
        return Ok(None);
    };
    match bytes[0] {
        b'+' | b':' => Ok(Some((line + 1, false))),
        b'-' => Ok(Some((line + 1, true))),
        kind @ (b'$' | b'*') => {
            let digits = std::str::from_utf8(&bytes[1..line.saturating_sub(1)])?;
            let length: i64 = digits.parse()?;
            let Ok(length) = usize::try_from(length) else {
                return Ok(Some((line + 1, true)));
            };
            if kind == b'*' {
                return elements(bytes, line + 1, length);
            }
            let end = line + 1 + length + 2;
            Ok((bytes.len() >= end).then_some((end, false)))
        }
        other => bail!("unexpected reply kind {:?}", other as char),
    }
}

/// The same of so many replies from there on.
fn elements(bytes: &[u8], mut at: usize, count: usize) -> Result<Option<(usize, bool)>> {
    let mut has_error = false;
    for _ in 0..count {
        let Some((length, is_error)) = reply(&bytes[at..])? else { return Ok(None) };
        at += length;
        has_error |= is_error;
    }
    Ok(Some((at, has_error)))
}

/// Sends one command to a RESP server on a connection of its own; returns the first line of the reply.
pub async fn ask(address: &str, command: &str) -> Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(format!("{command}\r\n").as_bytes()).await?;
    let mut text = Vec::new();
    while !text.contains(&b'\n') {
        if stream.read_buf(&mut text).await? == 0 {
            bail!("{address} closed the connection");
        }
    }
    let line = text.split(|&b| b == b'\r' || b == b'\n').next().unwrap_or_default();
    Ok(String::from_utf8_lossy(line).into_owned())
}

/// See [`Session::Etcd`].
pub struct Etcd {
    kv: etcd_client::KvClient,
    value_bytes: usize,
}

impl Etcd {
    async fn connect(address: &str, value_bytes: usize) -> Result<Etcd> {
        let client = etcd_client::Client::connect([address], None).await?;
        Ok(Etcd { kv: client.kv_client(), value_bytes })
    }

    async fn call(&mut self, op: Op, keys: &[u64], values: &Values) -> Result<usize> {
        match (op, keys) {
            (Op::Words(_), _) => bail!("etcd has no commands of Redis"),
            (Op::Set, [number]) => {
                let outcome = self.kv.put(key(*number), values.cut(self.value_bytes), None).await;
                Ok(usize::from(outcome.is_err()))
            }
            // A plain range request of etcd is linearizable.
            (Op::Get, [number]) => match self.kv.get(key(*number), None).await {
                Ok(answer) => Ok(usize::from(answer.kvs().len() != 1)),
                Err(_) => Ok(1),
            },
            _ => {
                let operations: Vec<etcd_client::TxnOp> = keys
                    .iter()
                    .map(|&number| match op {
                        Op::Set => {
                            etcd_client::TxnOp::put(key(number), values.cut(self.value_bytes), None)
                        }
                        _ => etcd_client::TxnOp::get(key(number), None),
                    })
                    .collect();
                let outcome = self.kv.txn(etcd_client::Txn::new().and_then(operations)).await;
                Ok(if outcome.is_err() { keys.len() } else { 0 })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_cut_and_judged() {
        assert_eq!(reply(b"+OK\r\n+OK\r\n").unwrap(), Some((5, false)));
        assert_eq!(reply(b"-ERR no\r\n").unwrap(), Some((9, true)));
        assert_eq!(reply(b"$3\r\nabc\r\n").unwrap(), Some((9, false)));
        assert_eq!(reply(b"$3\r\nabc\r").unwrap(), None);
        assert_eq!(reply(b"$-1\r\n").unwrap(), Some((5, true)));
        assert_eq!(reply(b"$1").unwrap(), None);
        assert_eq!(reply(b"*2\r\n:1\r\n-E\r\n").unwrap(), Some((12, true)));
        assert_eq!(reply(b"*2\r\n:1\r\n").unwrap(), None);
        assert!(reply(b"%1\r\n").is_err());
    }
}
