//! Finds the members within an area, and tells or stores them.

use super::super::ranges::store;
use super::super::scores::{SCORE_BYTES, Scores, score_of};
use super::area::Area;
use super::earth::Point;
use super::query::{Middle, Options, Query};
use crate::kv::answer::{Answer, Fault};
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

    fn are_enough(&self) -> bool {
        self.options.takes_any && self.options.count == Some(self.all.len())
    }

    fn keep_best(&mut self) {
        let Options { farthest_first, count, takes_any, .. } = *self.options;
        if farthest_first == Some(true) {
            self.all.sort_by(|one, other| other.distance.total_cmp(&one.distance));
        } else if farthest_first.is_some() || count.is_some() && !takes_any {
            self.all.sort_by(|one, other| one.distance.total_cmp(&other.distance));
        }
        self.all.truncate(count.unwrap_or(usize::MAX));
        self.bytes = self.all.iter().map(Hit::bytes).sum();
    }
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
    let hits =
        Scores::find(entry, ground)?.map_or(Ok(Vec::new()), |scores| find(&scores, query))?;
    if let Some(target) = options.store {
        let scored =
            |hit: Hit| (hit.member, if options.stores_distance { hit.distance } else { hit.score });
        return store(keys, target, hits.into_iter().map(scored).collect(), event);
    }
    let mut replies = Gathered::new(ground);
    hits.into_iter().all(|hit| replies.push(hit.shown(options)));
    Ok(Reply::Array(replies.finish()?))
}

fn find(scores: &Scores<'_>, query: &Query<'_>) -> Result<Vec<Hit>, Fault> {
    let unknown = || ReplyError::err("could not decode requested zset member");
    let middle = match query.middle {
        Middle::Point(point) => point,
        Middle::Member(member) => Point::of_score(scores.get(member)?.ok_or_else(unknown)?),
    };
    let (area, ground) = (Area { middle, shape: query.shape }, scores.ground);
    let mut hits = Hits { options: &query.options, all: Vec::new(), bytes: 0 };
    for range in area.cover() {
        let from = scores.rank(&[], range.start as f64)?;
        scores.held.reader(ground).walk(from, false, &mut |element| {
            let score = score_of(element.key);
            if score as u64 >= range.end || hits.are_enough() {
                return false;
            }
            ground.works(MEMBER_STEPS);
            if let Some(meters) = area.distance(Point::of_score(score)) {
                hits.push(Hit {
                    member: element.key_from(SCORE_BYTES),
                    score,
                    distance: meters / query.unit,
                });
            }
            hits.bytes <= ground.room()
        })?;
        if hits.bytes > ground.room() {
            return Err(ReplyError::reply_too_large().into());
        }
    }
    hits.keep_best();
    Ok(hits.all)
}
