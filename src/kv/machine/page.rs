//! The next part of a copy, read at the source: rows, then kept replies, then changes. Work is bounded by
//! the page; a bucket without keys costs one look.

use super::fault::{DamagedRow, PageError};
use super::layout::{Held, data_key, part_place};
use super::state::Machine;
use crate::controls::{Control, active};
use crate::ids::{Bucket, GroupId, Index};
use crate::kv::migration::{
    Item, Mark, MoveId, MoveLook, MoveRefusal, MoveSight, Outgoing, OutgoingPhase, Page, PartPlace,
    Place, Progress, Ranges,
};
use crate::limits::VALUE_BYTES_MAX;
use crate::rows::{Glance, Rows};
use bytes::Bytes;

/// Items of one page.
const PAGE_ITEMS_MAX: usize = 4_096;
/// Bytes of parts that one page passes over.
const PASSED_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Bytes of the scripts that go along. Each move has them again.
const SCRIPTS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Marks that are read for a page before it is known that more fit.
const MARKS_AT_FIRST: usize = 64;

/// A page that fills up.
struct Filling {
    items: Vec<Item>,
    bytes: usize,
    bytes_max: usize,
}

impl Filling {
    /// Room for one thing more of this size: a single larger one goes alone.
    fn fits(&self, bytes: usize) -> bool {
        self.items.is_empty()
            || (self.bytes + bytes <= self.bytes_max && self.items.len() < PAGE_ITEMS_MAX)
    }

    fn push(&mut self, item: Item) {
        self.bytes += item.bytes();
        self.items.push(item);
    }

    fn left(&self) -> usize {
        self.bytes_max.saturating_sub(self.bytes)
    }
}

impl Machine {
    /// Answers a look at a move away from here.
    #[must_use]
    pub fn look(&self, rows: &impl Rows, look: &MoveLook) -> MoveSight {
        let page = match look {
            MoveLook::Begin { to, ranges, bytes_max } => {
                return self.look_ahead(*to, ranges, *bytes_max);
            }
            MoveLook::Page { id, progress, bytes_max } => {
                self.page(rows, *id, progress, *bytes_max as usize)
            }
            MoveLook::FirstPage { id, bytes_max } => self
                .page(rows, *id, &Progress::START, *bytes_max as usize)
                .map(|page| self.with_scripts(page)),
        };
        match page {
            Ok(page) => MoveSight::Page(page),
            Err(PageError::Refused(refusal)) => MoveSight::Refused(refusal),
            Err(trouble) => MoveSight::Failed(trouble.to_string()),
        }
    }

    /// Adds the scripts to a first page, unless that becomes no chunk.
    fn with_scripts(&self, mut page: Page) -> Page {
        let room = VALUE_BYTES_MAX.saturating_sub(page.bytes as usize).min(SCRIPTS_BYTES_MAX);
        let texts = self.scripts.most_useful(room);
        if !texts.is_empty() && page.becomes != Progress::START {
            let item = Item::Scripts(texts);
            page.bytes += item.bytes() as u64;
            page.items.push(item);
        }
        page
    }

    fn look_ahead(&self, to: GroupId, ranges: &Ranges, bytes_max: u64) -> MoveSight {
        let mut moving = self.moves.get().outgoing();
        let known = moving.find(|(_, outgoing)| {
            outgoing.to == to && ranges.buckets().any(|bucket| outgoing.ranges.contains(bucket))
        });
        if let Some((number, outgoing)) = known {
            let id = MoveId { source: self.layout.group, number };
            return MoveSight::Moving(id, Box::new(outgoing.clone()));
        }
        match self.cut_move(ranges, bytes_max) {
            Some(ranges) => MoveSight::Free(ranges),
            None => {
                let bucket = ranges.as_slice()[0].first;
                MoveSight::Refused(MoveRefusal::NotOwned(bucket))
            }
        }
    }

    /// What follows this progress in the copy of a move away from here. It may be read on any replica of
    /// the source, at any time after the move began.
    ///
    /// # Errors
    /// When there is no such move, or the state cannot be read.
    pub fn page(
        &self,
        rows: &impl Rows,
        id: MoveId,
        progress: &Progress,
        bytes_max: usize,
    ) -> Result<Page, PageError> {
        let outgoing = self.leaving(id)?;
        let mut filling = Filling { items: Vec::new(), bytes: 0, bytes_max };
        let becomes = match bytes_max {
            // Only whether the move is there is asked for.
            0 => progress.clone(),
            _ => self.fill(rows, (id, outgoing), progress, &mut filling)?,
        };
        let handoff = match outgoing.phase {
            OutgoingPhase::Moving => None,
            OutgoingPhase::HandedOff(handoff) => Some(handoff),
        };
        let held = |bucket| self.buckets.get(bucket).map_or(0, |state| state.bytes);
        Ok(Page {
            bytes: filling.bytes as u64,
            items: filling.items,
            becomes,
            handoff,
            total: outgoing.ranges.buckets().map(held).sum(),
        })
    }

    /// Fills a page with what follows this progress; how far the copy is then.
    fn fill(
        &self,
        rows: &impl Rows,
        (id, outgoing): (MoveId, &Outgoing),
        progress: &Progress,
        filling: &mut Filling,
    ) -> Result<Progress, DamagedRow> {
        let mut at = progress.clone();
        loop {
            let next = match &at {
                Progress::Rows { behind } => {
                    self.rows_behind(rows, outgoing, behind.as_ref(), filling)?
                }
                Progress::Parts { behind } => {
                    self.parts_behind(rows, (id, outgoing), *behind, filling)?
                }
                Progress::Sessions { behind } => self.sessions_behind(outgoing, *behind, filling),
                Progress::Changes { through, within } => {
                    let from = (*through, within.as_ref());
                    self.changes_behind(rows, (id, outgoing), from, filling)?
                }
            };
            // It stays within a stage when the page is full or nothing more is known.
            let on = std::mem::discriminant(&next) != std::mem::discriminant(&at);
            at = next;
            if !on {
                return Ok(at);
            }
        }
    }

    fn rows_behind(
        &self,
        rows: &impl Rows,
        outgoing: &Outgoing,
        behind: Option<&Place>,
        filling: &mut Filling,
    ) -> Result<Progress, DamagedRow> {
        let first = behind.map_or(Bucket(0), |place| place.bucket);
        let mut last = behind.cloned();
        for bucket in outgoing.ranges.buckets_from(first) {
            let state = self.buckets.get(bucket).unwrap_or_default();
            if state.keys == 0 {
                continue;
            }
            let from = match behind.filter(|place| place.bucket == bucket) {
                Some(place) => {
                    let mut row =
                        self.layout.data(bucket, state.epoch, place.hash, &place.key).into_vec();
                    row.push(0);
                    row
                }
                None => self.layout.place(bucket, state.epoch, 0),
            };
            let to = self.layout.bucket_end(bucket, state.epoch);
            let mut end = Ok(false);
            rows.range(&from, &to, &mut |row, value| {
                end = take_row(row, value, filling);
                end == Ok(false)
            });
            if end? {
                if let Some(Item::Row { key, .. } | Item::Collection { key, .. }) =
                    filling.items.last()
                {
                    last = Some(self.place_of_key(key));
                }
                return Ok(Progress::Rows { behind: last });
            }
        }
        Ok(if outgoing.ranges.buckets().any(|bucket| self.has_parts(bucket)) {
            Progress::Parts { behind: None }
        } else {
            Progress::Sessions { behind: None }
        })
    }

    /// Whether there may be parts of collections in a bucket.
    fn has_parts(&self, bucket: Bucket) -> bool {
        let keys = self.buckets.get(bucket).map_or(0, |state| state.keys);
        self.trees.is_used() && (keys > 0 || self.trees.has_litter(bucket))
    }

    fn parts_behind(
        &self,
        rows: &impl Rows,
        (id, outgoing): (MoveId, &Outgoing),
        behind: Option<PartPlace>,
        filling: &mut Filling,
    ) -> Result<Progress, DamagedRow> {
        let (first, mut last) = (behind.map_or(Bucket(0), |place| place.bucket), behind);
        let (buckets, mut passed) = (outgoing.ranges.buckets_from(first), 0);
        for bucket in buckets.filter(|bucket| self.has_parts(*bucket)) {
            let epoch = self.buckets.get(bucket).unwrap_or_default().epoch;
            let mut from = self.layout.part(bucket, epoch, 0, 0).to_vec();
            if let Some(place) = behind.filter(|place| place.bucket == bucket) {
                from = self.layout.part(bucket, epoch, place.tree, place.node).to_vec();
                from.push(0);
            }
            let to = self.layout.parts_end(bucket, epoch);
            let mut end = Ok(false);
            rows.range(&from, &to, &mut |row, value| {
                end = part_place(row).map(|(tree, node)| {
                    let place = PartPlace { bucket, tree, node };
                    // Nobody needs what is abandoned. What is marked comes with the changes: new nodes lie ahead, so a
                    // queue that is written faster than it is copied would have no end.
                    if self.is_abandoned(rows, bucket, tree)
                        || self.is_marked(rows, id.number, place, outgoing.begun)
                    {
                        (last, passed) = (Some(place), passed + row.len() + value.len());
                        return passed >= PASSED_BYTES_MAX;
                    }
                    let item = Item::Part { place, value: Some(Bytes::copy_from_slice(value)) };
                    let fits = filling.fits(item.bytes());
                    if fits {
                        if !(active(Control::LoseNodeInMove) && tree > 0 && node % 3 == 1) {
                            filling.push(item);
                        }
                        last = Some(place);
                    }
                    !fits
                });
                end == Ok(false)
            });
            if end? {
                return Ok(Progress::Parts { behind: last });
            }
        }
        Ok(Progress::Sessions { behind: None })
    }

    fn sessions_behind(
        &self,
        outgoing: &Outgoing,
        mut behind: Option<(u64, u64)>,
        filling: &mut Filling,
    ) -> Progress {
        if active(Control::ForgetSessionsOnMove) {
            return Progress::Changes { through: outgoing.begun, within: None };
        }
        loop {
            let next = self.sessions.next_piece(behind, &outgoing.ranges, filling.left());
            let Some((piece, place)) = next else {
                return Progress::Changes { through: outgoing.begun, within: None };
            };
            let item = Item::Session(piece);
            if !filling.fits(item.bytes()) {
                return Progress::Sessions { behind };
            }
            filling.push(item);
            behind = Some(place);
        }
    }

    fn changes_behind(
        &self,
        rows: &impl Rows,
        (id, outgoing): (MoveId, &Outgoing),
        (mut through, within): (Index, Option<&Mark>),
        filling: &mut Filling,
    ) -> Result<Progress, DamagedRow> {
        let newest = match outgoing.phase {
            OutgoingPhase::Moving => self.meta.applied,
            OutgoingPhase::HandedOff(handoff) => handoff.index,
        };
        let mut within = within.cloned();
        if active(Control::LoseTailOfChanges) && outgoing.phase != OutgoingPhase::Moving {
            return Ok(Progress::Changes { through: newest, within: None });
        }
        if through >= newest {
            return Ok(Progress::Changes { through, within });
        }
        // One large value may fill the page.
        let mut most = MARKS_AT_FIRST;
        loop {
            let from = (through, within.as_ref());
            let marks = self.marks(rows, id.number, from, newest, most)?;
            let all = marks.len() < most;
            most = PAGE_ITEMS_MAX.min(2 * most);
            for (index, mark) in marks {
                let behind = within.as_ref().filter(|_| index == through.next());
                let (item, mark) = self.item_of(rows, outgoing, mark, behind, filling.left())?;
                let whole = !matches!(mark, Mark::Session { through, .. } if through < u64::MAX);
                if let Some(item) = item {
                    if !filling.fits(item.bytes()) {
                        return Ok(Progress::Changes { through, within });
                    }
                    filling.push(item);
                }
                through = index.prev();
                within = Some(mark);
                if !whole {
                    return Ok(Progress::Changes { through, within });
                }
            }
            if all && self.add_functions(outgoing, filling) {
                return Ok(Progress::Changes { through: newest, within: None });
            }
            if all || !filling.fits(0) {
                return Ok(Progress::Changes { through, within });
            }
        }
    }

    /// Ends the last page of a move with the functions; `false` if they need a page of their own.
    fn add_functions(&self, outgoing: &Outgoing, filling: &mut Filling) -> bool {
        let libraries = &self.functions.libraries;
        if outgoing.phase == OutgoingPhase::Moving || libraries.version == 0 {
            return true;
        }
        let item = Item::Functions(libraries.clone());
        let fits = filling.fits(item.bytes());
        if fits {
            filling.push(item);
        }
        fits
    }

    /// What a mark stands for, as it is now, and how much of it that is.
    fn item_of(
        &self,
        rows: &impl Rows,
        outgoing: &Outgoing,
        mark: Mark,
        behind: Option<&Mark>,
        bytes_max: usize,
    ) -> Result<(Option<Item>, Mark), DamagedRow> {
        Ok(match mark {
            Mark::Emptied(bucket) => {
                let epoch = self.buckets.get(bucket).unwrap_or_default().epoch;
                (Some(Item::Emptied { bucket, epoch }), mark)
            }
            Mark::Key(ref place) => {
                let epoch = self.buckets.get(place.bucket).unwrap_or_default().epoch;
                let row = self.layout.data(place.bucket, epoch, place.hash, &place.key);
                let key = place.key.clone();
                let item = match rows.look(&row, Held::read) {
                    Some(held) => item_of_row(key, held?),
                    None => Item::Gone { key },
                };
                (Some(item), mark)
            }
            // Who replaces a large value again and again would else have each of its versions copied.
            Mark::Part(place) if self.is_abandoned(rows, place.bucket, place.tree) => {
                (Some(Item::Part { place, value: None }), mark)
            }
            Mark::Part(place) => {
                let epoch = self.buckets.get(place.bucket).unwrap_or_default().epoch;
                let row = self.layout.part(place.bucket, epoch, place.tree, place.node);
                (Some(Item::Part { place, value: rows.get(&row) }), mark)
            }
            Mark::Session { client, .. } => {
                let after = match behind {
                    Some(Mark::Session { client: same, through }) if *same == client => {
                        Some(*through)
                    }
                    _ => None,
                };
                match self.sessions.piece_of(client, after, &outgoing.ranges, bytes_max) {
                    Some((piece, (client, through))) => {
                        (Some(Item::Session(piece)), Mark::Session { client, through })
                    }
                    None => (None, mark),
                }
            }
        })
    }
}

/// Takes a row into the page; `true` if there is no room for it.
fn take_row(row: &[u8], value: &[u8], filling: &mut Filling) -> Result<bool, DamagedRow> {
    let key = data_key(row)?;
    // The flags and the deadline count for a little more than they are.
    if !filling.fits(key.len() + value.len() + 24) {
        return Ok(true);
    }
    let held = Held::read(Glance::Lent(value))?;
    filling.push(item_of_row(Bytes::copy_from_slice(key), held));
    Ok(false)
}

fn item_of_row(key: Bytes, held: Held) -> Item {
    let Held { deadline, is_collection, value } = held;
    if is_collection {
        Item::Collection { key, deadline, value }
    } else {
        Item::Row { key, deadline, value }
    }
}
