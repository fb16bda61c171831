//! What a table holds, laid out as in Lua 5.1: an array, and a chained scatter table with Brent's variation
//! (Ierusalimschy, de Figueiredo, Celes: "The Implementation of Lua 5.0", section 4).
//!
//! Must hold: each key lies where the Lua of Redis 7 has it, unless that goes by an address or by when its
//! collector runs. Lua promises neither an order of fields nor a length among holes, but both follow from these places,
//! and programs store what comes of them.
//! Anybody can choose keys that collide, so long chains count as effort.

use super::{ELEMENT_BYTES, HOLES_PER_STEP, Node, Slots, Trouble, Value, list_place};
use crate::effort::Cost;
use crate::lua::meter::{Account, Excess, Meter};

/// Of the 40 that a node takes. At most every second one is spare, so a field counts no more than at earlier levels.
const NODE_BYTES: usize = 28;
/// An array has up to two to this power elements (`MAXBITS`).
const ARRAY_POWER_MAX: usize = 26;
/// So many nodes of a chain are passed within the time of a step.
const HOPS_FREE: u64 = 8;
/// Behind the last node of a chain.
const END: u32 = u32::MAX;

impl Node {
    const FREE: Self = Self { key: Value::Nil, value: Value::Nil, hash: 0, next: END };
}

/// As `luaS_newlstr` has it in Redis 7, where every byte counts.
fn text_hash(text: &[u8]) -> u32 {
    text.iter().rev().fold(text.len() as u32, |hash, byte| {
        hash ^ (hash << 5).wrapping_add(hash >> 2).wrapping_add(u32::from(*byte))
    })
}

#[inline]
fn hash_of(key: &Value) -> u32 {
    match key {
        Value::Text(text) => *text.0.hash.get_or_init(|| {
            text.0.meter.spend(Cost::Search(text.bytes().len()));
            text_hash(text.bytes())
        }),
        Value::Number(number) => {
            // There is one zero.
            let bits = (number + 0.0).to_bits();
            (bits as u32).wrapping_add((bits >> 32) as u32)
        }
        Value::Bool(yes) => u32::from(*yes),
        Value::Table(table) => table.name() as u32,
        Value::Function(function) => function.name as u32,
        Value::Thread(thread) => thread.name as u32,
        Value::Native(native) => text_hash(native.name.as_bytes()),
        Value::Library(library) => text_hash(library.name.as_bytes()),
        Value::Nil | Value::Null | Value::Shared(_) => 0,
    }
}

/// The least power of two whose array has this place.
fn power_of(place: usize) -> usize {
    (usize::BITS - place.leading_zeros()) as usize
}

/// Lua notes the sizes of a constructor with four binary digits, rounded up (`luaO_int2fb`).
fn rounded(count: usize) -> usize {
    let dropped = power_of(count).saturating_sub(4);
    count.div_ceil(1 << dropped) << dropped
}

fn weigh_hops(hops: u64, meter: &Meter) {
    if hops > HOPS_FREE {
        meter.spend(Cost::Units(2 * hops));
    }
}

/// The last place with a value before one without, by halving between one of each.
fn border(mut there: usize, mut missing: usize, is_there: impl Fn(usize) -> bool) -> usize {
    while missing - there > 1 {
        let middle = there.midpoint(missing);
        *(if is_there(middle) { &mut there } else { &mut missing }) = middle;
    }
    there
}

impl Slots {
    /// For a constructor of so many elements and fields.
    pub(super) fn new(elements: usize, fields: usize, account: &Account) -> Result<Self, Excess> {
        let mut slots = Self { size: rounded(elements), ..Self::default() };
        if fields > 0 {
            slots.renew_nodes(fields, account)?;
        }
        Ok(slots)
    }

    /// Where the chain of a key begins. There are nodes.
    #[inline]
    fn home(&self, key: &Value, hash: u32) -> usize {
        let last = self.nodes.len() as u32 - 1;
        match key {
            Value::Text(_) | Value::Bool(_) => (hash & last) as usize,
            _ => (hash % (last | 1)) as usize,
        }
    }

    #[inline]
    fn node_of(&self, key: &Value, meter: &Meter) -> Option<usize> {
        if self.nodes.is_empty() {
            return None;
        }
        let hash = hash_of(key);
        let (mut at, mut hops) = (self.home(key, hash), 0);
        while let Some(node) = self.nodes.get(at)
            && !(node.hash == hash && node.key.is_same(key))
        {
            (at, hops) = (node.next as usize, hops + 1);
        }
        weigh_hops(hops, meter);
        (at != END as usize).then_some(at)
    }

    #[inline]
    fn array_place(&self, key: &Value) -> Option<usize> {
        list_place(key).filter(|at| *at < self.size)
    }

    #[inline]
    pub(super) fn get(&self, key: &Value, meter: &Meter) -> Option<&Value> {
        match self.array_place(key) {
            Some(at) => self.array.get(at),
            None => Some(&self.nodes[self.node_of(key, meter)?].value),
        }
    }

    /// A key that is new takes a place, also if its value is nil.
    #[inline]
    pub(super) fn set(
        &mut self,
        key: Value,
        value: Value,
        account: &Account,
    ) -> Result<(), Excess> {
        if let Some(at) = self.array_place(&key) {
            return self.set_element(at, value, account);
        }
        if self.is_followed_by(&key) {
            // What `rehash` would come to.
            self.size = (self.size + 1).next_power_of_two();
            return self.set_element(self.array.len(), value, account);
        }
        match self.node_of(&key, &account.meter) {
            Some(at) => self.nodes[at].value = value,
            None => self.add(key, value, account)?,
        }
        // A reply or a text may bring many keys within one step.
        account.meter.step(0)
    }

    /// Whether it is a full array and nothing else, and this key comes next.
    #[inline]
    fn is_followed_by(&self, key: &Value) -> bool {
        let is_full = self.holes == 0 && self.array.len() == self.size;
        is_full && self.nodes.is_empty() && list_place(key) == Some(self.size)
    }

    #[inline]
    fn set_element(&mut self, at: usize, value: Value, account: &Account) -> Result<(), Excess> {
        let length = self.array.len();
        if at >= length && !value.is_nil() {
            if at > length {
                self.fill_up_to(at, account)?;
            }
            account.hold(ELEMENT_BYTES)?;
            self.array.push(value);
        } else if at < length {
            self.holes += usize::from(value.is_nil());
            self.holes -= usize::from(std::mem::replace(&mut self.array[at], value).is_nil());
            // A stack has none.
            if self.array.pop_if(|last| at + 1 == length && last.is_nil()).is_some() {
                self.holes -= 1;
                self.shrink(1, account);
            }
        }
        Ok(())
    }

    #[cold]
    fn fill_up_to(&mut self, length: usize, account: &Account) -> Result<(), Excess> {
        let holes = length - self.array.len();
        account.meter.spend(Cost::Values(holes));
        account.meter.step(0)?;
        account.hold(holes * ELEMENT_BYTES)?;
        self.array.resize_with(length, Value::default);
        self.holes += holes;
        Ok(())
    }

    /// So many elements have left the array, and count no more. So their room must not stay.
    fn shrink(&mut self, gone: usize, account: &Account) {
        account.release(gone * ELEMENT_BYTES);
        if self.array.capacity() > 4 * (self.array.len() + 1) {
            self.array.shrink_to(2 * self.array.len());
        }
    }

    /// The elements of a constructor, after so many others.
    pub(super) fn place(
        &mut self,
        before: usize,
        values: impl ExactSizeIterator<Item = Value>,
        account: &Account,
    ) -> Result<(), Excess> {
        if before + values.len() > self.size {
            self.resize(before + values.len(), self.nodes.len(), account)?;
        }
        (before..).zip(values).try_for_each(|(at, value)| self.set_element(at, value, account))
    }

    /// A key that is not there.
    fn add(&mut self, key: Value, value: Value, account: &Account) -> Result<(), Excess> {
        loop {
            if let Some(at) = self.array_place(&key) {
                return self.set_element(at, value, account);
            }
            if let Some((at, hash)) = self.vacate(&key, &account.meter)? {
                let node = &mut self.nodes[at];
                (node.key, node.value, node.hash) = (key, value, hash);
                return Ok(());
            }
            self.rehash(&key, account)?;
        }
    }

    /// A node in the chain of a new key, and its hash, unless all are taken. Who is a guest at its home moves out.
    fn vacate(&mut self, key: &Value, meter: &Meter) -> Result<Option<(usize, u32)>, Excess> {
        if self.nodes.is_empty() {
            return Ok(None);
        }
        let hash = hash_of(key);
        let home = self.home(key, hash);
        if self.nodes[home].value.is_nil() {
            return Ok(Some((home, hash)));
        }
        let Some(spare) = self.nodes[..self.free].iter().rposition(|it| it.key.is_nil()) else {
            return Ok(None);
        };
        self.free = spare;
        let mut before = self.home(&self.nodes[home].key, self.nodes[home].hash);
        if before == home {
            self.nodes[spare].next = std::mem::replace(&mut self.nodes[home].next, spare as u32);
            return Ok(Some((spare, hash)));
        }
        let mut hops = 0;
        while self.nodes[before].next as usize != home {
            (before, hops) = (self.nodes[before].next as usize, hops + 1);
        }
        self.nodes[before].next = spare as u32;
        self.nodes.swap(home, spare);
        weigh_hops(hops, meter);
        meter.step(0).map(|()| Some((home, hash)))
    }

    /// Makes room for one more key. The array becomes the largest that is more than half full.
    #[inline(never)]
    fn rehash(&mut self, new: &Value, account: &Account) -> Result<(), Excess> {
        account.meter.spend(Cost::Bytes(self.array.len() * ELEMENT_BYTES));
        let (mut by_power, mut all) = ([0; ARRAY_POWER_MAX + 1], 0);
        let mut count = |place: Option<usize>| {
            all += 1;
            if let Some(count) = place.and_then(|at| by_power.get_mut(power_of(at))) {
                *count += 1;
            }
        };
        let elements = self.array.iter().enumerate().filter(|(_, value)| !value.is_nil());
        elements.for_each(|(at, _)| count(Some(at)));
        let fields = self.nodes.iter().filter(|node| !node.value.is_nil()).map(|node| &node.key);
        fields.chain([new]).for_each(|key| count(list_place(key)));
        let (mut size, mut within, mut up_to) = (0, 0, 0);
        for (power, count) in by_power.iter().enumerate().take(power_of(all) + 1) {
            up_to += count;
            if 2 * up_to > 1 << power {
                (size, within) = (1 << power, up_to);
            }
        }
        self.resize(size, all - within, account)
    }

    fn resize(&mut self, size: usize, fields: usize, account: &Account) -> Result<(), Excess> {
        self.size = size;
        let nodes = self.renew_nodes(fields, account)?;
        if size < self.array.len() {
            let beyond = self.array.split_off(size);
            self.holes -= beyond.iter().filter(|value| value.is_nil()).count();
            self.shrink(beyond.len(), account);
            for (at, value) in (size + 1..).zip(beyond).filter(|(_, value)| !value.is_nil()) {
                self.add(Value::Number(at as f64), value, account)?;
            }
        }
        let mut fields = nodes.into_iter().rev().filter(|node| !node.value.is_nil());
        fields.try_for_each(|node| self.add(node.key, node.value, account))
    }

    /// Free ones for so many fields; those that it had.
    fn renew_nodes(&mut self, fields: usize, account: &Account) -> Result<Box<[Node]>, Excess> {
        let count = if fields == 0 { 0 } else { fields.next_power_of_two() };
        account.release(self.nodes.len() * NODE_BYTES);
        account.hold(count * NODE_BYTES)?;
        account.meter.spend(Cost::Values(4 * (count + self.nodes.len())));
        self.free = count;
        Ok(std::mem::replace(&mut self.nodes, (0..count).map(|_| Node::FREE).collect()))
    }

    /// Some place with a value that is followed by none.
    pub(super) fn len(&self, meter: &Meter) -> usize {
        let is_in_array = |at: usize| self.array.get(at - 1).is_some_and(|it| !it.is_nil());
        if self.size > 0 && !is_in_array(self.size) {
            return if self.holes == 0 {
                self.array.len()
            } else {
                border(0, self.size, is_in_array)
            };
        }
        if self.nodes.is_empty() {
            return self.size;
        }
        let is_there = |at: usize| {
            meter.spend(Cost::Units(1));
            self.get(&Value::Number(at as f64), meter).is_some_and(|it| !it.is_nil())
        };
        let (mut there, mut missing) = (self.size, self.size + 1);
        while is_there(missing) {
            (there, missing) = (missing, 2 * missing);
            if missing > i32::MAX as usize {
                return (1..).take_while(|at| is_there(*at)).count();
            }
        }
        border(there, missing, is_there)
    }

    /// See [`Table::next`](super::Table::next).
    pub(super) fn next(
        &self,
        key: &Value,
        meter: &Meter,
    ) -> Result<Option<(Value, Value)>, Trouble> {
        let (element, node) = match self.array_place(key) {
            _ if key.is_nil() => (0, 0),
            Some(at) => (at + 1, 0),
            None => (self.size, self.node_of(key, meter).ok_or("invalid key to 'next'")? + 1),
        };
        let elements = self.array.get(element..).unwrap_or_default();
        let holes = elements.iter().take_while(|value| value.is_nil()).count();
        if let Some(value) = elements.get(holes) {
            meter.step(holes as u64 / HOLES_PER_STEP)?;
            return Ok(Some((Value::Number((element + holes + 1) as f64), value.clone())));
        }
        let nodes = &self.nodes[node..];
        let gone = nodes.iter().take_while(|node| node.value.is_nil()).count();
        meter.step((holes + gone) as u64 / HOLES_PER_STEP)?;
        Ok(nodes.get(gone).map(|node| (node.key.clone(), node.value.clone())))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.array.is_empty() && self.nodes.is_empty()
    }

    /// Hands over all keys and values.
    pub(super) fn give_up(self, mut each: impl FnMut(Value)) {
        self.array.into_iter().for_each(&mut each);
        self.nodes.into_iter().flat_map(|node| [node.key, node.value]).for_each(each);
    }
}
