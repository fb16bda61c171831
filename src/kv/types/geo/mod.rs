//! Places: sorted sets whose scores say where on the earth their members are.

mod area;
mod earth;
mod query;
mod search;

use super::arguments::{is, syntax};
use super::scores::Scores;
use super::sorted_sets::zadd;
use crate::kv::answer::{Answer, Fault};
use crate::kv::keys::{Keys, Run};
use crate::kv::reply::Reply;
use crate::kv::spec::facts::{KeySpec, Spec, category, flag};
use bytes::Bytes;
use earth::Point;
use flag::{DENYOOM, MOVABLE_KEYS, READONLY, WRITE};
use query::{Middle, Query, meters, point};
use search::{search, shown_distance, shown_point};

const READ: KeySpec = KeySpec::new(1, 0, 1, &["RO", "access"]);
const STORED: &[&str] = &["OW", "update"];
const SEARCH: &str = "O(N+log(M)) for N members in and near the area, of M";

const fn geo(name: &'static str, arity: i8, flags: u32, run: Run) -> Spec {
    Spec::typed(name, arity, flags, run).of("geo", category::GEO).of_level(7).keys(&[READ])
}

const fn radius(name: &'static str, arity: i8, flags: u32, run: Run) -> Spec {
    geo(name, arity, flags, run).costs(SEARCH).replaced("6.2.0", "`GEOSEARCH` and `GEOSEARCHSTORE`")
}

/// The keys of a command whose options begin at this place.
const fn storing(from: u8) -> [KeySpec; 3] {
    [READ, KeySpec::next_to("STORE", from, STORED), KeySpec::next_to("STOREDIST", from, STORED)]
}

#[rustfmt::skip]
pub(in crate::kv) const COMMANDS: &[Spec] = &[
    geo("geoadd", -5, WRITE | DENYOOM, geoadd).keys(&[KeySpec::new(1, 0, 1, &["RW", "update"])])
        .since("3.2.0", "Adds members at their coordinates, or moves them.").costs("O(log(N)) for each, of N members"),
    geo("geodist", -4, READONLY, geodist).since("3.2.0", "The distance between two members."),
    geo("geohash", -2, READONLY, geohash).since("3.2.0", "The geohashes of members.").costs("O(N) for N members"),
    geo("geopos", -2, READONLY, geopos).since("3.2.0", "The coordinates of members.").costs("O(N) for N members"),
    radius("georadius", -6, WRITE | DENYOOM | MOVABLE_KEYS, around_point).keys(&storing(6))
        .since("3.2.0", "Lists or stores the members around a point."),
    radius("georadius_ro", -6, READONLY, around_point).since("3.2.10", "Lists the members around a point."),
    radius("georadiusbymember", -5, WRITE | DENYOOM | MOVABLE_KEYS, around_member).keys(&storing(5))
        .since("3.2.0", "Lists or stores the members around one of them."),
    radius("georadiusbymember_ro", -5, READONLY, around_member)
        .since("3.2.10", "Lists the members around one of them."),
    geo("geosearch", -7, READONLY, geosearch).since("6.2.0", "Lists the members in a circle or a box.").costs(SEARCH),
    geo("geosearchstore", -8, WRITE | DENYOOM, geosearchstore)
        .keys(&[KeySpec::new(1, 0, 1, STORED), KeySpec { first: 2, ..READ }])
        .since("6.2.0", "Stores the members in a circle or a box.").costs(SEARCH),
];

fn geoadd(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let is_option = |word: &&Bytes| ["NX", "XX", "CH"].iter().any(|option| is(word, option));
    let (head, rest) = words.split_at(2 + words[2..].iter().take_while(is_option).count());
    let has = |option| head[2..].iter().any(|word| is(word, option));
    let (places, odd) = rest.as_chunks();
    if !odd.is_empty() || has("NX") && has("XX") {
        return syntax();
    }
    let mut scored = head.to_vec();
    for [longitude, latitude, member] in places {
        scored.extend([point(longitude, latitude)?.score().to_string().into(), member.clone()]);
    }
    zadd(keys, &scored)
}

/// Where each of these members is.
fn points(
    keys: &mut dyn Keys,
    key: &Bytes,
    members: &[Bytes],
) -> Result<Vec<Option<Point>>, Fault> {
    let (entry, ground) = keys.open(key)?;
    let Some(scores) = Scores::find(entry, ground)? else { return Ok(vec![None; members.len()]) };
    members.iter().map(|member| Ok(scores.get(member)?.map(Point::of_score))).collect()
}

fn geodist(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let unit = match &words[4..] {
        [] => 1.0,
        [unit] => meters(unit)?,
        _ => return syntax(),
    };
    Ok(match points(keys, &words[1], &words[2..4])?[..] {
        [Some(one), Some(other)] => shown_distance(one.distance(other) / unit),
        _ => Reply::Nil,
    })
}

fn geohash(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let points = points(keys, &words[1], &words[2..])?.into_iter();
    Ok(Reply::Array(
        points.map(|point| point.map(Point::geohash).map_or(Reply::Nil, Reply::text)).collect(),
    ))
}

fn geopos(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let points = points(keys, &words[1], &words[2..])?.into_iter();
    Ok(Reply::Array(points.map(|point| point.map_or(Reply::NilArray, shown_point)).collect()))
}

fn around_point(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let middle = Middle::Point(point(&words[2], &words[3])?);
    search(keys, &words[1], &Query::of_radius(&words[0], middle, &words[4..])?, "georadiusstore")
}

fn around_member(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let middle = Middle::Member(&words[2]);
    search(keys, &words[1], &Query::of_radius(&words[0], middle, &words[3..])?, "georadiusstore")
}

fn geosearch(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    search(keys, &words[1], &Query::of_search(&words[0], None, &words[2..])?, "geosearchstore")
}

fn geosearchstore(keys: &mut dyn Keys, words: &[Bytes]) -> Answer {
    let query = Query::of_search(&words[0], Some(&words[1]), &words[3..])?;
    search(keys, &words[2], &query, "geosearchstore")
}
