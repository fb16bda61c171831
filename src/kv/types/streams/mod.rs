//! Streams: entries of fields and values that are only ever added at the end, and groups whose consumers share
//! them out.

mod claims;
mod dumping;
mod groups;
mod held;
mod id;
mod info;
mod members;
mod owners;
mod progress;
mod reading;
mod writing;

use crate::kv::keys::Run;
use crate::kv::spec::facts::{KeySpec, Name, Spec, category, flag};
pub(super) use dumping::{Restored, dump_stream};
use flag::{BLOCKING, DENYOOM, FAST, LOADING, READONLY, STALE, WRITE};
pub(in crate::kv) use reading::{awaited, reading_patience, wanted_by_reader};

const READ: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RO", "access"])];
const LENGTH: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RO"])];
const UPDATE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "update"])];
const DELETE: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "delete"])];
const ADD: &[KeySpec] = &[KeySpec::new(1, 0, 1, &["RW", "update"])
    .because("UPDATE instead of INSERT because of the optional trimming feature")];
const SOURCES: &[KeySpec] = &[KeySpec::behind("STREAMS", 1, &["RO", "access"])];
const SHARED: &[KeySpec] = &[KeySpec::behind("STREAMS", 4, &["RO", "access"])];
const SUB_READ: &[KeySpec] = &[KeySpec::new(2, 0, 1, &["RO", "access"])];
const SUB_INSERT: &[KeySpec] = &[KeySpec::new(2, 0, 1, &["RW", "insert"])];
const SUB_UPDATE: &[KeySpec] = &[KeySpec::new(2, 0, 1, &["RW", "update"])];
const SUB_DELETE: &[KeySpec] = &[KeySpec::new(2, 0, 1, &["RW", "delete"])];
const CHANGING: &[&str] = &["nondeterministic_output"];
/// From this feature level on all nodes know these commands.
const LEVEL: u32 = 4;

const fn stream(name: &'static str, arity: i8, flags: u32, run: Run) -> Spec {
    Spec::typed(name, arity, flags, run).of("stream", category::STREAM).of_level(LEVEL)
}

const fn container(name: &'static str, subcommands: &'static [Spec]) -> Spec {
    Spec::new(Name::Typed, name, -2, 0)
        .of("stream", 0)
        .subcommands(subcommands)
        .costs("depends on the subcommand")
        .of_level(LEVEL)
}

const fn help() -> Spec {
    Spec::new(Name::Typed, "help", 2, LOADING | STALE)
        .of("stream", category::STREAM)
        .since("5.0.0", "Lists the subcommands.")
}

#[rustfmt::skip]
const XGROUP: &[Spec] = &[
    stream("create", -5, WRITE | DENYOOM, members::create).keys(SUB_INSERT)
        .since("5.0.0", "Makes a consumer group."),
    stream("createconsumer", 5, WRITE | DENYOOM, members::create_consumer).keys(SUB_INSERT)
        .since("6.2.0", "Makes a consumer of a group."),
    stream("delconsumer", 5, WRITE, members::delete_consumer).keys(SUB_DELETE)
        .since("5.0.0", "Removes a consumer and what is pending for it."),
    stream("destroy", 4, WRITE, members::destroy).keys(SUB_DELETE)
        .since("5.0.0", "Removes a consumer group.").costs("O(N) for N pending entries"),
    help(),
    stream("setid", -5, WRITE, members::set_id).keys(SUB_UPDATE)
        .since("5.0.0", "Says up to where a group has read."),
];

#[rustfmt::skip]
const XINFO: &[Spec] = &[
    stream("consumers", 4, READONLY, info::consumers).keys(SUB_READ).tips(CHANGING)
        .since("5.0.0", "Lists the consumers of a group."),
    stream("groups", 3, READONLY, info::groups).keys(SUB_READ)
        .since("5.0.0", "Lists the groups of a stream."),
    help(),
    stream("stream", -3, READONLY, info::stream).keys(SUB_READ)
        .since("5.0.0", "What is known of a stream."),
];

#[rustfmt::skip]
pub(in crate::kv) const COMMANDS: &[Spec] = &[
    stream("xack", -4, WRITE | FAST, claims::xack).keys(UPDATE)
        .since("5.0.0", "Says that entries of a group are done.").costs("O(1) for each ID"),
    stream("xadd", -5, WRITE | DENYOOM | FAST, writing::xadd).keys(ADD).tips(CHANGING)
        .since("5.0.0", "Adds an entry to a stream.").costs("O(log(N)); O(M) for M entries trimmed"),
    stream("xautoclaim", -6, WRITE | FAST, claims::xautoclaim).keys(DELETE).tips(CHANGING)
        .since("6.2.0", "Takes over entries that have been pending for long.")
        .costs("O(N) for N entries looked at"),
    stream("xclaim", -6, WRITE | FAST, claims::xclaim).keys(UPDATE).tips(CHANGING)
        .since("5.0.0", "Takes over entries that are pending.").costs("O(log(N)) for each ID"),
    stream("xdel", -3, WRITE | FAST, writing::xdel).keys(DELETE)
        .since("5.0.0", "Deletes entries of a stream.").costs("O(log(N)) for each ID"),
    container("xgroup", XGROUP).since("5.0.0", "Consumer groups."),
    container("xinfo", XINFO).since("5.0.0", "What is known of streams."),
    stream("xlen", 2, READONLY | FAST, writing::xlen).keys(LENGTH)
        .since("5.0.0", "Counts the entries of a stream."),
    stream("xpending", -3, READONLY, claims::xpending).keys(READ).tips(CHANGING)
        .since("5.0.0", "Lists what was delivered and not acknowledged.")
        .costs("O(N + M) for N entries looked at and M consumers"),
    stream("xrange", -4, READONLY, writing::xrange).keys(READ).flows()
        .since("5.0.0", "Reads the entries between two IDs.").costs("O(log(N)+M) for M entries"),
    stream("xread", -4, READONLY | BLOCKING, reading::xread).keys(SOURCES).flows_lately()
        .since("5.0.0", "Reads what is behind an ID in several streams, or waits for it.")
        .costs("O(log(N)+M) for M entries"),
    stream("xreadgroup", -7, WRITE | BLOCKING, reading::xreadgroup).keys(SHARED)
        .since("5.0.0", "Gives a consumer its share of several streams, or waits for it.")
        .costs("O(log(N)+M) for M entries"),
    stream("xrevrange", -4, READONLY, writing::xrevrange).keys(READ).flows()
        .since("5.0.0", "Reads the entries between two IDs, the last first.")
        .costs("O(log(N)+M) for M entries"),
    stream("xsetid", -3, WRITE | DENYOOM | FAST, writing::xsetid).keys(UPDATE)
        .since("5.0.0", "Sets the last ID of a stream; for copies of streams."),
    stream("xtrim", -4, WRITE, writing::xtrim).keys(DELETE).tips(CHANGING)
        .since("5.0.0", "Takes out the oldest entries of a stream.").costs("O(N) for N entries taken out"),
];
