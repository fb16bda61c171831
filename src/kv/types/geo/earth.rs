//! Points on the earth, their distances, and the grid by which they become scores.
//!
//! The constants are those of Redis (`geohash.h`, `geohash_helper.c`), so that scores and distances
//! are the same as there. Sines come from `libm`: all replicas must get the same digits.

use std::ops::Range;

pub(super) const RADIUS_METERS: f64 = 6_372_797.560_856;
pub(super) const LONGITUDE: Axis = Axis(180.0);
/// As far as the Web Mercator projection goes.
pub(super) const LATITUDE: Axis = Axis(85.051_128_78);
/// How often each axis is halved for a score: 52 bits, which a double holds exactly.
pub(super) const DEPTH_MAX: u32 = 26;

/// Degrees from minus this to this.
#[derive(Clone, Copy)]
pub(super) struct Axis(f64);

impl Axis {
    /// In which step an angle lies when the axis is halved so often.
    pub(super) fn step(self, degrees: f64, depth: u32) -> i64 {
        ((degrees + self.0) / (2.0 * self.0) * f64::from(1 << depth)).floor() as i64
    }

    /// The middle of one of the finest steps.
    fn middle(self, step: u64) -> f64 {
        let edge = |step| step as f64 / f64::from(1 << DEPTH_MAX) * (2.0 * self.0) - self.0;
        ((edge(step) + edge(step + 1)) / 2.0).clamp(-self.0, self.0)
    }
}

/// In degrees.
#[derive(Clone, Copy, Debug)]
pub(super) struct Point {
    pub(super) longitude: f64,
    pub(super) latitude: f64,
}

impl Point {
    /// `None` if it is not on the grid.
    pub(super) fn new(longitude: f64, latitude: f64) -> Option<Self> {
        (longitude.abs() <= LONGITUDE.0 && latitude.abs() <= LATITUDE.0)
            .then_some(Self { longitude, latitude })
    }

    pub(super) fn of_score(score: f64) -> Self {
        let even = |bits: u64| (0..32).fold(0, |all, at| all | (bits >> (2 * at) & 1) << at);
        let bits = score as u64;
        Self { longitude: LONGITUDE.middle(even(bits >> 1)), latitude: LATITUDE.middle(even(bits)) }
    }

    pub(super) fn score(self) -> u64 {
        self.bits(LATITUDE)
    }

    /// The usual geohash, whose latitudes go up to the poles. Redis fills it up to eleven letters.
    pub(super) fn geohash(self) -> String {
        const LETTERS: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
        let bits = self.bits(Axis(90.0));
        let letter =
            |nth: u32| char::from(LETTERS[(bits >> (2 * DEPTH_MAX - 5 * nth)) as usize % 32]);
        (1..=10).map(letter).chain(['0']).collect()
    }

    /// Meters along a great circle, by the haversine formula.
    pub(super) fn distance(self, other: Self) -> f64 {
        let (from, to) = (self.latitude.to_radians(), other.latitude.to_radians());
        let east = libm::sin((other.longitude.to_radians() - self.longitude.to_radians()) / 2.0);
        if east == 0.0 {
            return RADIUS_METERS * (to - from).abs();
        }
        let north = libm::sin((to - from) / 2.0);
        let haversine = north * north + libm::cos(from) * libm::cos(to) * east * east;
        2.0 * RADIUS_METERS * libm::asin(haversine.sqrt().min(1.0))
    }

    fn bits(self, latitudes: Axis) -> u64 {
        interleaved(
            LONGITUDE.step(self.longitude, DEPTH_MAX),
            latitudes.step(self.latitude, DEPTH_MAX),
        )
    }
}

/// The scores of all points in a cell of the grid of this depth.
pub(super) fn scores_of(column: i64, row: i64, depth: u32) -> Range<u64> {
    let (cell, finer) = (interleaved(column, row), 2 * (DEPTH_MAX - depth));
    cell << finer..(cell + 1) << finer
}

fn interleaved(column: i64, row: i64) -> u64 {
    let spread = |bits: u64| (0..32).fold(0, |all, at| all | (bits >> at & 1) << (2 * at));
    spread(column.cast_unsigned()) << 1 | spread(row.cast_unsigned())
}
