//! Where a search looks: a circle or a box around a point, and the few cells of the grid that cover it.

use super::earth::{DEPTH_MAX, LATITUDE, LONGITUDE, Point, RADIUS_METERS, scores_of};
use std::f64::consts::{FRAC_PI_2, PI};
use std::ops::Range;

/// The middle cell and its neighbours, as steps to the east and north. Results that are not sorted
/// come in this order, as in Redis.
const CELLS: [(i64, i64); 9] =
    [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)];
/// More than rounding can make of an angle, in degrees.
const SLACK: f64 = 1e-9;

/// In meters.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shape {
    Circle { radius: f64 },
    Box { width: f64, height: f64 },
}

/// See the module's first lines.
#[derive(Clone, Copy, Debug)]
pub(super) struct Area {
    pub(super) middle: Point,
    pub(super) shape: Shape,
}

impl Area {
    /// How far a point is from the middle, if it is inside.
    pub(super) fn distance(self, point: Point) -> Option<f64> {
        let distance = self.middle.distance(point);
        let is_inside = match self.shape {
            Shape::Circle { radius } => distance <= radius,
            Shape::Box { width, height } => {
                let corner = Point { latitude: point.latitude, ..self.middle };
                self.middle.distance(corner) <= height / 2.0
                    && corner.distance(point) <= width / 2.0
            }
        };
        is_inside.then_some(distance)
    }

    /// Ranges of scores that hold every point inside, and none twice.
    pub(super) fn cover(self) -> Vec<Range<u64>> {
        let mut depths = (0..=self.depth()).rev();
        depths.find_map(|depth| self.cover_at(depth)).expect("at depth 0 one cell is the world")
    }

    /// `None` if nine cells of this depth are not enough.
    fn cover_at(self, depth: u32) -> Option<Vec<Range<u64>>> {
        let (Point { longitude, latitude }, (east, north)) = (self.middle, self.reach());
        let count = 1 << depth;
        let [left, column, right] =
            [-east, 0.0, east].map(|by| LONGITUDE.step(longitude + by, depth));
        let [bottom, row, top] =
            [-north, 0.0, north].map(|by| LATITUDE.step(latitude + by, depth).clamp(0, count));
        if [column - left, right - column, row - bottom, top - row].iter().any(|far| *far > 1) {
            return None;
        }
        let cells = CELLS.iter().map(|(east, north)| (column + east, row + north));
        let cells = cells.filter(|(x, y)| (left..=right).contains(x) && (bottom..=top).contains(y));
        let mut ranges = Vec::new();
        for (x, y) in cells.map(|(x, y)| (x.rem_euclid(count), y)) {
            // Points at exactly 180° east have a column of their own, behind the last one.
            for x in std::iter::once(x).chain((x == 0).then_some(count)) {
                let range = scores_of(x, y, depth);
                if !ranges.contains(&range) {
                    ranges.push(range);
                }
            }
        }
        Some(ranges)
    }

    /// The finest grid at which a cell on the equator is at least twice as wide as the area's radius.
    fn depth(self) -> u32 {
        let radius = match self.shape {
            Shape::Circle { radius } => radius,
            Shape::Box { width, height } => libm::hypot(width, height) / 2.0,
        };
        let fits = |depth: &u32| radius * f64::from(1 << depth) < PI * RADIUS_METERS;
        (1..=DEPTH_MAX).rfind(fits).unwrap_or(1)
    }

    /// By how many degrees of longitude and of latitude a point inside may differ from the middle.
    fn reach(self) -> (f64, f64) {
        let (across, along) = match self.shape {
            Shape::Circle { radius } => (radius, radius),
            Shape::Box { width, height } => (width / 2.0, height / 2.0),
        };
        let [across, along] = [across, along].map(|meters| (meters / RADIUS_METERS).min(PI));
        // Meridians are closest at the edge that is next to a pole.
        let edge = (self.middle.latitude.abs().to_radians() + along).min(FRAC_PI_2);
        let east = 2.0 * libm::asin((libm::sin(across / 2.0) / libm::cos(edge)).min(1.0));
        (east.to_degrees() + SLACK, along.to_degrees() + SLACK)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chance::Chance;

    #[test]
    fn every_point_inside_is_covered_once_also_at_the_edges_of_the_map() {
        let (mut chance, mut inside) = (Chance::seeded(1), 0);
        let mut about = |most: f64| (chance.below(2_000_001) as f64 / 1e6 - 1.0) * most;
        let on_map = |longitude: f64, latitude: f64| Point {
            longitude: longitude.clamp(-180.0, 180.0),
            latitude: latitude.clamp(-85.051_128_78, 85.051_128_78),
        };
        for round in 0..20_000 {
            let (middle, size) = (on_map(about(200.0), about(95.0)), libm::exp10(4.0 + about(4.0)));
            let shape = match round % 2 {
                0 => Shape::Circle { radius: size },
                _ => Shape::Box { width: size + about(size), height: size },
            };
            let longitude =
                (middle.longitude + about(size / 4e4) + 180.0).rem_euclid(360.0) - 180.0;
            let longitude = if round % 7 == 0 { middle.longitude } else { longitude };
            let score = on_map(longitude, middle.latitude + about(size / 1e5)).score();
            let area = Area { middle, shape };
            if area.distance(Point::of_score(score as f64)).is_some() {
                inside += 1;
                let times = area.cover().iter().filter(|range| range.contains(&score)).count();
                assert_eq!(times, 1, "{area:?}, {score}");
            }
        }
        assert!(inside > 5_000, "{inside}");
    }
}
