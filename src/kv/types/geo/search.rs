//! Finds the members within an area, and tells or stores them.

use super::super::passes::Passes;
use super::super::ranges::store;
use super::super::scores::{SCORE_BYTES, Scores, order, score_of};
use super::area::Area;
use super::earth::Point;
use super::query::{Middle, Options, Query};
use crate::kv::answer::{Answer, Fault};
use crate::kv::flow::{Outlet, Shape};
use crate::kv::keys::{Gathered, Keys};
use crate::kv::reply::{Reply, ReplyError};
use bytes::Bytes;

/// Steps of a script for which a member's distance is worked out.
const MEMBER_STEPS: u64 = 20;

/// A member within the area.
struct Hit {
    member: Bytes,
    score: f64,
    /// In the unit of the query.
    distance: f64,
}

/// Those that were found so far.
struct Hits<'a> {
    options: &'a Options<'a>,
    all: Vec<Hit>,
    bytes: usize,
}

impl Hit {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.member.len()
    }

    fn shown(self, options: &Options<'_>) -> Reply {
        if !options.has_details() {
            return Reply::Bulk(self.member);
        }
        let mut parts = vec![Reply::Bulk(self.member)];
        parts.extend(options.with_distance.then(|| shown_distance(self.distance)));
        parts.extend(options.with_score.then_some(Reply::Integer(self.score as i64)));
        parts.extend(options.with_point.then(|| shown_point(Point::of_score(self.score))));
        Reply::Array(parts)
    }
}

impl Hits<'_> {
    fn push(&mut self, hit: Hit) {
        self.bytes += hit.bytes();
        self.all.push(hit);
        // So the nearest few of millions take little memory.
        if self.options.count.is_some_and(|count| self.all.len() / 2 > count) {
            self.keep_best();
        }
    }

    fn keep_best(&mut self) {
        match farthest_first(self.options) {
            Some(true) => self.all.sort_by(|one, other| other.distance.total_cmp(&one.distance)),
            Some(false) => self.all.sort_by(|one, other| one.distance.total_cmp(&other.distance)),
            None => {}
        }
        self.all.truncate(self.options.count.unwrap_or(usize::MAX));
        self.bytes = self.all.iter().map(Hit::bytes).sum();
    }
}

/// In which order hits are told; `None`: as they are found.
fn farthest_first(options: &Options<'_>) -> Option<bool> {
    options.farthest_first.or((options.count.is_some() && !options.takes_any).then_some(false))
}

pub(super) fn shown_distance(distance: f64) -> Reply {
    Reply::text(format!("{distance:.4}"))
}

pub(super) fn shown_point(point: Point) -> Reply {
    Reply::Array(vec![Reply::Double(point.longitude), Reply::Double(point.latitude)])
}

/// Carries a search out; what it stores is told by this event.
pub(super) fn search(
    keys: &mut dyn Keys,
    key: &Bytes,
    query: &Query<'_>,
    event: &'static str,
) -> Answer {
    let (options, (entry, ground)) = (&query.options, keys.open(key)?);
    let hits = match (Scores::find(entry, ground)?, ground.outlet()) {
        (None, _) => Vec::new(),
        (Some(scores), None) => find(&scores, query)?,
        (Some(scores), Some(outlet)) => return flow(&scores, query, outlet),
    };
    if let Some(target) = options.store {
        let scored =
            |hit: Hit| (hit.member, if options.stores_distance { hit.distance } else { hit.score });
        return store(keys, target, hits.into_iter().map(scored).collect(), event);
    }
    let mut replies = Gathered::new(ground);
    hits.into_iter().all(|hit| replies.push(hit.shown(options)));
    replies.reply(Shape::Array)
}

fn find(scores: &Scores<'_>, query: &Query<'_>) -> Result<Vec<Hit>, Fault> {
    let mut hits = Hits { options: &query.options, all: Vec::new(), bytes: 0 };
    let room = scores.ground.room();
    each_hit(scores, query, |hit| {
        hits.push(hit);
        hits.bytes <= room
    })?;
    if hits.bytes > room {
        return Err(ReplyError::reply_too_large().into());
    }
    hits.keep_best();
    Ok(hits.all)
}

/// A reply of any size.
fn flow(scores: &Scores<'_>, query: &Query<'_>, outlet: &dyn Outlet) -> Answer {
    let (options, mut told) = (&query.options, Gathered::new(scores.ground));
    let most = options.count.unwrap_or(usize::MAX);
    let Some(is_back) = farthest_first(options).filter(|_| !outlet.only_counts()) else {
        each_hit(scores, query, |hit| told.push(hit.shown(options)) && told.len() < most as u64)?;
        return told.reply(Shape::Array);
    };
    let (mut passes, mut is_wanted) = (Passes::new(outlet.hearer().room(), (0, most)), true);
    while is_wanted && passes.goes_on() {
        let mut place = 0_u64;
        each_hit(scores, query, |Hit { member, score, distance }| {
            let (rank, bytes) = (order(if is_back { -distance } else { distance }), member.len());
            passes.offer((rank, place, member, [score, distance].map(f64::to_bits)), bytes);
            place += 1;
            true
        })?;
        is_wanted = passes.take().all(|(_, _, member, bits)| {
            let [score, distance] = bits.map(f64::from_bits);
            told.push(Hit { member, score, distance }.shown(options))
        });
    }
    told.reply(Shape::Array)
}

/// Hands over the members within the area, until there are enough or `each` answers `false`.
fn each_hit(
    scores: &Scores<'_>,
    query: &Query<'_>,
    mut each: impl FnMut(Hit) -> bool,
) -> Result<(), Fault> {
    let unknown = || ReplyError::err("could not decode requested zset member");
    let middle = match query.middle {
        Middle::Point(point) => point,
        Middle::Member(member) => Point::of_score(scores.get(member)?.ok_or_else(unknown)?),
    };
    let (area, ground) = (Area { middle, shape: query.shape }, scores.ground);
    let enough = query.options.count.filter(|_| query.options.takes_any);
    let (mut found, mut goes_on) = (0, true);
    for range in area.cover() {
        let from = scores.rank(&[], range.start as f64)?;
        scores.held.reader(ground).walk(from, false, &mut |element| {
            let score = score_of(element.key);
            if score as u64 >= range.end || enough == Some(found) {
                return false;
            }
            ground.works(MEMBER_STEPS);
            if let Some(meters) = area.distance(Point::of_score(score)) {
                let member = element.key_from(SCORE_BYTES);
                found += 1;
                goes_on = each(Hit { member, score, distance: meters / query.unit });
            }
            goes_on
        })?;
        if !goes_on {
            break;
        }
    }
    Ok(())
}
