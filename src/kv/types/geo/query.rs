//! The words of GEOSEARCH, GEORADIUS and their kin.

use super::super::arguments::{integer, is, syntax};
use super::area::Shape;
use super::earth::Point;
use crate::kv::answer::Fault;
use crate::kv::number;
use crate::kv::reply::ReplyError;
use bytes::Bytes;

/// Around what is searched.
#[derive(Clone, Copy)]
pub(super) enum Middle<'a> {
    Point(Point),
    Member(&'a Bytes),
}

/// A search.
pub(super) struct Query<'a> {
    pub(super) middle: Middle<'a>,
    pub(super) shape: Shape,
    /// The meters of the unit in which distances are told.
    pub(super) unit: f64,
    pub(super) options: Options<'a>,
}

/// What is done with the members that are found.
#[derive(Default)]
pub(super) struct Options<'a> {
    pub(super) with_distance: bool,
    pub(super) with_score: bool,
    pub(super) with_point: bool,
    /// `None`: in any order.
    pub(super) farthest_first: Option<bool>,
    pub(super) count: Option<usize>,
    /// The first that are found will do.
    pub(super) takes_any: bool,
    pub(super) store: Option<&'a Bytes>,
    pub(super) stores_distance: bool,
}

fn refused<T>(text: impl Into<String>) -> Result<T, Fault> {
    Err(ReplyError::err(text).into())
}

pub(super) fn point(longitude: &[u8], latitude: &[u8]) -> Result<Point, Fault> {
    let float = |word| number::float(word).ok_or_else(ReplyError::not_a_float);
    let (longitude, latitude) = (float(longitude)?, float(latitude)?);
    let invalid =
        || refused(format!("invalid longitude,latitude pair {longitude:.6},{latitude:.6}"));
    Point::new(longitude, latitude).map_or_else(invalid, Ok)
}

/// The meters of a unit. The mile is that of Redis, 4 mm short.
pub(super) fn meters(unit: &[u8]) -> Result<f64, Fault> {
    let units = [("M", 1.0), ("KM", 1_000.0), ("FT", 0.3048), ("MI", 1_609.34)];
    match units.into_iter().find(|(name, _)| is(unit, name)) {
        Some((_, meters)) => Ok(meters),
        None => refused("unsupported unit provided. please use M, KM, FT, MI"),
    }
}

fn length(word: &[u8], what: &str) -> Result<f64, Fault> {
    number::float(word).map_or_else(|| refused(format!("need numeric {what}")), Ok)
}

fn circle(radius: &[u8], unit: &[u8]) -> Result<(Shape, f64), Fault> {
    let radius = length(radius, "radius")?;
    if radius < 0.0 {
        return refused("radius cannot be negative");
    }
    meters(unit).map(|unit| (Shape::Circle { radius: radius * unit }, unit))
}

fn rectangle(width: &[u8], height: &[u8], unit: &[u8]) -> Result<(Shape, f64), Fault> {
    let (width, height) = (length(width, "width")?, length(height, "height")?);
    if width < 0.0 || height < 0.0 {
        return refused("height or width cannot be negative");
    }
    meters(unit).map(|unit| (Shape::Box { width: width * unit, height: height * unit }, unit))
}

impl<'a> Query<'a> {
    /// Of GEORADIUS and its kin, whose words go on with the radius.
    pub(super) fn of_radius(
        name: &[u8],
        middle: Middle<'a>,
        words: &'a [Bytes],
    ) -> Result<Self, Fault> {
        let may_store = is(name, "GEORADIUS") || is(name, "GEORADIUSBYMEMBER");
        let (shape, unit) = circle(&words[0], &words[1])?;
        let (mut options, mut rest) = (Options::default(), &words[2..]);
        while let [option, more @ ..] = rest {
            let stores = may_store && (is(option, "STORE") || is(option, "STOREDIST"));
            rest = match more {
                // Once only: a second key would be unknown to who routes the command and checks rights.
                [key, more @ ..] if stores && options.store.is_none() => {
                    (options.store, options.stores_distance) = (Some(key), is(option, "STOREDIST"));
                    more
                }
                _ => options.take(option, more)?,
            };
        }
        options.check("STORE option in GEORADIUS")?;
        Ok(Self { middle, shape, unit, options })
    }

    /// Of GEOSEARCH and GEOSEARCHSTORE, from the words behind the keys.
    pub(super) fn of_search(
        name: &[u8],
        store: Option<&'a Bytes>,
        mut rest: &'a [Bytes],
    ) -> Result<Self, Fault> {
        let (mut middle, mut shape, mut options) =
            (None, None, Options { store, ..Options::default() });
        while let [option, more @ ..] = rest {
            rest = match more {
                [member, more @ ..] if is(option, "FROMMEMBER") && middle.is_none() => {
                    middle = Some(Middle::Member(member));
                    more
                }
                [east, north, more @ ..] if is(option, "FROMLONLAT") && middle.is_none() => {
                    middle = Some(Middle::Point(point(east, north)?));
                    more
                }
                [radius, unit, more @ ..] if is(option, "BYRADIUS") && shape.is_none() => {
                    shape = Some(circle(radius, unit)?);
                    more
                }
                [width, height, unit, more @ ..] if is(option, "BYBOX") && shape.is_none() => {
                    shape = Some(rectangle(width, height, unit)?);
                    more
                }
                _ if is(option, "STOREDIST") && store.is_some() => {
                    options.stores_distance = true;
                    more
                }
                _ => options.take(option, more)?,
            };
        }
        options.check("GEOSEARCHSTORE")?;
        let name = String::from_utf8_lossy(name);
        let missing =
            |what| ReplyError::err(format!("exactly one of {what} can be specified for {name}"));
        let middle = middle.ok_or_else(|| missing("FROMMEMBER or FROMLONLAT"))?;
        let (shape, unit) = shape.ok_or_else(|| missing("BYRADIUS and BYBOX"))?;
        Ok(Self { middle, shape, unit, options })
    }
}

impl Options<'_> {
    /// Whether more than its name is told of each member.
    pub(super) fn has_details(&self) -> bool {
        self.with_distance || self.with_score || self.with_point
    }

    /// Takes an option that all searches have; the words behind it.
    fn take<'w>(&mut self, option: &[u8], more: &'w [Bytes]) -> Result<&'w [Bytes], Fault> {
        match more {
            _ if is(option, "WITHDIST") => self.with_distance = true,
            _ if is(option, "WITHHASH") => self.with_score = true,
            _ if is(option, "WITHCOORD") => self.with_point = true,
            _ if is(option, "ANY") => self.takes_any = true,
            _ if is(option, "ASC") => self.farthest_first = Some(false),
            _ if is(option, "DESC") => self.farthest_first = Some(true),
            [count, more @ ..] if is(option, "COUNT") => {
                let Ok(count @ 1..) = usize::try_from(integer(count)?) else {
                    return refused("COUNT must be > 0");
                };
                self.count = Some(count);
                return Ok(more);
            }
            _ => return syntax(),
        }
        Ok(more)
    }

    fn check(&self, storing: &str) -> Result<(), Fault> {
        if self.store.is_some() && self.has_details() {
            return refused(format!(
                "{storing} is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
            ));
        }
        if self.takes_any && self.count.is_none() {
            return refused("the ANY argument requires COUNT argument");
        }
        Ok(())
    }
}
