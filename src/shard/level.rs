//! Feature levels: what all nodes of a cluster can read, and so what may be stored, sent and proposed.
//!
//! The table has the level in force. A program knows all levels up to its newest; the level is raised
//! when a person asks for it and every node runs such a program, and never goes down: what was written
//! since could not be read any more. Each level has a protocol of its own, so a hello tells which levels
//! a node knows.
//!
//! | level | what it brought |
//! |---|---|
//! | 1 | all of the first release |
//! | 2 | `ConfigCommand::Raise`, `PreferLeader`; `Command::IncrByDecimal`; large rows packed on disk |
//! | 3 | collections and transactions: `Command::Words`, `Together`, `Watch`; `Reply::Pairs` |
//! | 4 | `Command::Eval`, `Script`, `Whole`, `Move`, `DbSizes`, `RandomKeyOf`, `FlushDatabase`; keys of databases above 0; streams, SORT, commands that wait; long texts in parts; `Reply::Published`, `Lists`; `Work::Await`, `Forget`; `PeerMessage::Ask`, `Tell` |
//! | 5 | replies of any size: `Command::Within`, `Work::Piece`; limits of what sets have together; `Command::Compare` |
//! | 6 | DUMP, RESTORE; backups: `Command::Save`, `Work::Hold` |
//! | 7 | bitmaps, HyperLogLog, geo, fields that expire; `Command::Call`, `Limited`, `ScriptCommand::Function`, `Item::Functions`; entries of version 5; `ConfigCommand::Help`; `AdminRequest::Vitals`, `Samples` between nodes; users and settings: `ConfigCommand::Configure`, `ConfigQuery::WithSettings`, tables with settings; `PeerMessage::Ports` |
//! | 8 | entries of version 6; `Command::Traced`, `ClusterWide::Swap`, `Reply::BigNumber`; WAIT in scripts, ranges of names among different scores, draws of HRANDFIELD, a limit for FUNCTION RESTORE; `PortMessage::Use`; REPLCONF, SYNC |
//! | 9 | entries of version 7; no `redis.register_function` within a call |
//! | 10 | entries of version 8; scripts with any number of statements; SDIFF, ZDIFF, ZINTERCARD and SORT read no more than they need |
//! | 11 | entries of version 9; `Work::Piece` for every read of a collection, `Reply::Begins`, `Shape::Lists`, `Text`; bounds for LPOS, XINFO STREAM and large samples; intersections and ZUNION go through sets side by side; SCAN passes over buckets without keys of its database; a limit for a script's effort, and `Command::IncrByDecimal` within it; a way out in the error of COPY and RENAME |
//! | 12 | entries of version 10; what one step of a script goes through counts as effort; a script's map or set is not cut short; no script is begun behind two of its entry that were ended; ERR for a script that writes too much; sessions keep replies to reads; nothing overtakes a command that waits for a bucket; a flush looks at no forgotten row; EXEC that needs all keys is refused whole; popped values keep marks; XREADGROUP of one stream twice |
//! | 13 | entries of version 11; inner nodes of trees are cut into pairs at least; an entry removes as many nodes of dead trees as it adds; a watched key changes when its time is over; a flush pays for watches; a script stays known when it is learnt; limits of ZRANGESTORE, and of SORT for short elements; ranges of sorted sets are removed in portions; limits for the replies of an entry's writes, for pops of short elements, and for a script's messages and MGET |
//! | 14 | entries of version 12; Lua without [quirks](crate::lua::Limits::has_quirks), by [`Grammar::Exact`](crate::lua::Grammar::Exact); a script's error is cut short; no PUBLISH in a read-only script; scripts need the right to read for HINCRBY and its kin; patterns of database 0 reach no other; RANDOMKEY passes over other databases; FLUSHDB of up to 100,000 keys is one entry; `ConfigCommand::RecoverFrom` |
//! | 15 | entries of version 13; limits for the effort of an entry and of a command, for the nodes that an entry holds in memory, and for the elements of a RESTORE |
//! | 16 | entries of version 14; an entry removes as many keys that are due as it sets deadlines, and a tick more than others; XPENDING looks up names only if it needs them |
//! | 17 | entries of version 15; a script that removes many keys may run for longer; the order in which ZUNION and ZINTER add; `PeerMessage::Leads`; `Command::ServedSizes` |
//! | 18 | `Record::NoRoom`: scripts run on a disk that is nearly full |
//! | 19 | entries of version 16; cursors of SCAN, HSCAN and their kin below 10^14; [`Grammar::Full`](crate::lua::Grammar::Full); `~` trims large entries of streams; the lag of a group that a trim has overtaken; small hashes with the order of their fields in the row; few integers are sorted; both come in one step of a scan |
//! | 20 | entries of version 17; `Record::Unit`: limits for each unit, transaction and script in place of the entry's; a row that is written again counts once; a script's reply and what it unpacks count in full |
//! | 21 | entries of version 18; WATCH sees a collection that comes and goes within an entry, and is not revived where its bucket arrives; units behind two scripts that were ended are sent again |
//! | 22 | entries of version 19; XREADGROUP and XAUTOCLAIM give what fits; SPOP weighs what it has drawn; the last id of a stream is delivered once; `ZADD NX INCR`, weights of 0 in ZINTER and SSCAN of a small set as in Redis; the nodes that a script reads count as effort alone; a reply is kept for a while whatever its expiry |
//! | 23 | entries of version 20; a large element that is the only one has a node; large nodes and fields are removed fewer at a time; empty bounds, whole scores up to 2^62 and ZSCAN of a small sorted set as in Redis; XCLAIM gives what fits, XAUTOCLAIM reads fewer entries; no write of a transaction behind a command that has met a limit; single pops and scripts need room for their replies; each script has its own TIME; `redis.call` raises the errors of commands on several slots |
//! | 24 | entries of version 21; leaders tell what scripts and transactions publish: `Command::Publish`, `PortMessage::Bulletin`; no write of a transaction behind a SWAPDB, FLUSHDB or key that is too large, `CROSSSLOT` or `OOM`; what combines sets is limited by its result; WATCH removes a key that has expired; larger collections are copied; a collection that has expired while it comes is looked at ever more seldom; `PeerMessage::Burdened` |
//! | 25 | entries of version 22; `DIR/identity` names the level; a large reply that a session keeps has a row of its own; a request for which later ones wait gets into a full table of sessions |
//! | 26 | entries of version 23; `Record::ValueLimit`, and a limit for members; parts of a long string that are all zeros take no room; a trim that leaves little copies that; BITOP counts each string by its own length; a script pays fewer steps for the work of its commands |
//! | 27 | `PeerMessage::Witnessed` |
//! | 28 | entries of version 24; the names of consumers are kept by their numbers too; XPENDING and XINFO CONSUMERS count only for those who have entries |
//! | 29 | `PeerMessage::Scant`; a replica on a full disk takes what its group waits for |
//! | 30 | entries of version 25; `Reply::Postponed`; `PeerMessage::Bridged` |
//! | 31 | entries of version 26; a small desk outlasts transactions, scripts and commands on other keys; a large leaf stays as it is beside a new one; a node that grows joins none; the list of trees that are gone has the extent of small ones; reads of streams look at fewer nodes; keys of other databases count less in a SCAN; `Command::Heard`, `At` |
//! | 32 | entries of version 27; INFO in scripts |
//! | 33 | entries of version 28; scripts [follow Lua](crate::lua::Limits::follows_lua); RESTORE checks the length of names, and the last id of a stream; `PortMessage::Clients` |
//! | 34 | entries of version 29; a string that has expired while it comes waits as a collection does; `PeerMessage::Account` |
//! | 35 | `ConfigCommand::DrainAround`; `MoveLook::FirstPage`, `Item::Scripts`; `MoveRecord::Recovered`; entries say whether they have scripts, and one that fails at a limit is taken back |
//! | 36 | entries of version 30; RESTORE reads both kinds of list packs; a read-only script that is ended says that it has changed nothing |
//! | 37 | entries of version 31; sessions let a unit in whole, and those with few replies beyond their bound; a request that is refused acknowledges; what a page of a move acknowledges is room for it |
//! | 38 | entries of version 32; behind a command on several buckets that is sent back the rest of its unit is, and no other |
//! | 39 | entries of version 33; a recovery forgets watches; a page of a move needs room only for the replies that it adds; `DIR/table`, `ages` and `boots` have checksums |
//! | 40 | entries of version 34; comparisons, keys, `tonumber`, `gmatch` and `cmsgpack` count only the [part of a text](crate::lua::Limits::counts_whole_texts) that they look at |
//! | 41 | entries of version 35; a transaction that writes and meets a limit is discarded; to be taken back does not count as being ended |
//! | 42 | entries of version 36; scripts find `coroutine`, and `redis` as `server` too; a call pays for many registers |

/// The newest level that this program knows.
pub const LEVEL_NEWEST: u32 = 42;
/// The level from which on large rows are packed on disk (`store::state`).
pub const PACKED_LEVEL: u32 = 2;
/// The level from which on there are users and settings, and nodes tell each other which keys change.
pub const SETTINGS_LEVEL: u32 = 7;
/// The level from which on a data group that was recovered uses no number of a move again.
pub const RECOVERED_LEVEL: u32 = 35;

/// The protocol of nodes that know a level: 4 is that of the first.
#[must_use]
pub const fn protocol_of(level: u32) -> u16 {
    // Nobody knows a level beyond 65,532.
    if level < u16::MAX as u32 - 3 { level as u16 + 3 } else { u16::MAX }
}
