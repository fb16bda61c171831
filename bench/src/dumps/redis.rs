//! A Redis that makes keys, or loads a dump file and says what it has.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::port;
use crate::process::Server;
use crate::session::ask;
use crate::system::find_program;

/// Half of the keys are strings, a tenth is of each other type, and each seventh expires.
const MAKE: &str = "
local digits = ''
for n = 1, 2000 do digits = digits .. redis.sha1hex(n) end
local function text(bytes) local at = math.random(#digits - bytes) return digits:sub(at, at + bytes - 1) end
for n = 1, ARGV[1] do
  local key, kind = 'made:' .. n, n % 10
  if kind >= 5 then redis.call('SET', key, text(128)) else
    local a, b, c, d = text(32), text(32), text(32), text(32)
    if kind == 0 then redis.call('HSET', key, 'a', a, 'b', b, 'c', c, 'd', d)
    elseif kind == 1 then redis.call('RPUSH', key, a, b, c, d)
    elseif kind == 2 then redis.call('SADD', key, a, b, c, d)
    elseif kind == 3 then redis.call('ZADD', key, n, a, 0.5, b, 2, c, 3, d)
    else redis.call('XADD', key, n, 'a', a, 'b', b, 'c', c, 'd', d) end
  end
  if n % 7 == 0 then redis.call('PEXPIREAT', key, 4000000000000 + n) end
end";
/// DEBUG DIGEST knows whether a key expires, and not when.
const WRONG_EXPIRIES: &str = "
local wrong = 0
for n = 7, ARGV[1], 7 do
  if redis.call('PEXPIRETIME', 'made:' .. n) ~= 4000000000000 + n then wrong = wrong + 1 end
end
return wrong";

/// Ends when dropped.
pub struct Redis {
    pub address: String,
    _server: Server,
}

impl Redis {
    /// With the `dump.rdb` of this folder, if there is one.
    pub async fn start(folder: &Path) -> Result<Redis> {
        let (port, log) = (port::row(1)?.to_string(), folder.join("redis.log"));
        let folder = folder.to_string_lossy();
        let flags = [
            ["--bind", "127.0.0.1"],
            ["--port", &port],
            ["--dir", &folder],
            ["--save", ""],
            ["--rdbcompression", "no"],
            ["--enable-debug-command", "local"],
            // Else each stream takes 4 KiB.
            ["--stream-node-max-bytes", "256"],
        ];
        let program = find_program("redis-server", "redis-server")?;
        let mut server = Server::start(&program, flags.concat(), &log)?;
        let address = format!("127.0.0.1:{port}");
        while !ask(&address, "DBSIZE").await.is_ok_and(|reply| reply.starts_with(':')) {
            server.check(&log)?;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(Redis { address, _server: server })
    }

    /// With so many new keys, which are in the folder's `dump.rdb` too.
    pub async fn filled(folder: &Path, keys: u64) -> Result<Redis> {
        eprintln!("making {keys} keys");
        let redis = Redis::start(folder).await?;
        redis.eval(MAKE, keys).await?;
        redis.ask("SAVE").await?;
        Ok(redis)
    }

    /// The first line of a reply that is no error.
    pub async fn ask(&self, command: &str) -> Result<String> {
        let reply = ask(&self.address, command).await?;
        ensure!(!reply.starts_with('-'), "Redis says: {reply}");
        Ok(reply)
    }

    /// The same of a script.
    pub async fn eval(&self, script: &str, argument: u64) -> Result<String> {
        self.ask(&format!("EVAL {script:?} 0 {argument}")).await
    }

    /// The same wherever all values are, and the expiries of so many keys that were made.
    pub async fn digest(&self, keys: u64) -> Result<String> {
        Ok(self.ask("DEBUG DIGEST").await? + &self.eval(WRONG_EXPIRIES, keys).await?)
    }
}
