//! `table`

use super::arguments::{Answer, text};
use crate::effort::Cost;
use crate::lua::number;
use crate::lua::value::{Arguments, Machine, Native, Table, Trouble, Value};

pub(super) static FUNCTIONS: &[Native] = &[
    Native { name: "concat", run: concat },
    Native { name: "foreach", run: foreach },
    Native { name: "foreachi", run: foreachi },
    Native {
        name: "getn",
        run: |machine, arguments| {
            Ok(vec![Value::Number(arguments.table(machine, 0)?.len() as f64)])
        },
    },
    Native { name: "insert", run: insert },
    Native { name: "maxn", run: maxn },
    Native { name: "remove", run: remove },
    Native { name: "sort", run: sort },
];

fn at(place: i64) -> Value {
    Value::Number(place as f64)
}

fn length(table: &Table) -> i64 {
    i64::try_from(table.len()).unwrap_or(i64::MAX)
}

fn concat(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let table = arguments.table(machine, 0)?;
    let between = if arguments.has(1) { arguments.text(1)? } else { bytes::Bytes::new() };
    let from = arguments.integer_or(2, 1)?;
    let to = arguments.integer_or(3, length(&table))?;
    let mut joined = Vec::new();
    let mut place = from;
    while place <= to {
        machine.meter().step(1)?;
        match table.get(&at(place)) {
            Value::Text(text) => joined.extend_from_slice(text.bytes()),
            Value::Number(number) => {
                let shown = number::show_for(machine.meter(), number);
                machine.meter().spend(Cost::Digits(shown.len()));
                joined.extend_from_slice(shown.as_bytes());
            }
            other => {
                machine.meter().toil(Cost::Search(joined.len()));
                let kind = other.kind();
                let text = format!("invalid value ({kind}) at index {place} in table for 'concat'");
                return Err(text.into());
            }
        }
        if place < to {
            joined.extend_from_slice(&between);
        }
        machine.meter().has_room(joined.len())?;
        place += 1;
    }
    machine.meter().walk(joined.len())?;
    Ok(vec![text(machine, joined)?])
}

fn foreach(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let (table, function) = (arguments.table(machine, 0)?, arguments.any(1)?);
    let mut key = Value::Nil;
    while let Some((next, value)) = table.next(&key)? {
        machine.meter().step(1)?;
        let result = machine.call(&function, vec![next.clone(), value])?.into_iter().next();
        if let Some(result) = result.filter(|result| !matches!(result, Value::Nil)) {
            return Ok(vec![result]);
        }
        key = next;
    }
    Ok(Vec::new())
}

fn foreachi(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let (table, function) = (arguments.table(machine, 0)?, arguments.any(1)?);
    for place in 1..=length(&table) {
        machine.meter().step(1)?;
        let pair = vec![at(place), table.get(&at(place))];
        let result = machine.call(&function, pair)?.into_iter().next();
        if let Some(result) = result.filter(|result| !matches!(result, Value::Nil)) {
            return Ok(vec![result]);
        }
    }
    Ok(Vec::new())
}

fn insert(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let table = arguments.table(machine, 0)?;
    let end = length(&table) + 1;
    let (place, value) = match arguments.list.len() {
        2 => (end, arguments.get(1)),
        3 => (arguments.integer(1)?, arguments.get(2)),
        _ => return Err("wrong number of arguments to 'insert'".into()),
    };
    if (1..end).contains(&place) {
        machine.meter().step((end - place).unsigned_abs() / 8)?;
        // Room for one more, and then it goes to its place. Fields that follow join the list, and stay.
        let longer = table.len() + 1;
        table.set(at(end), Value::Bool(true))?;
        let from = usize::try_from(place - 1).unwrap_or(0);
        let to = if machine.meter().has_quirks() { table.len() } else { longer };
        table.with_list(|list| {
            list[from..to].rotate_right(1);
            list[from] = value;
        })?;
        table.trim();
        return Ok(Vec::new());
    }
    table.set(at(place), value)?;
    Ok(Vec::new())
}

fn remove(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let table = arguments.table(machine, 0)?;
    let end = length(&table);
    let place = arguments.integer_or(1, end)?;
    if !(1..=end).contains(&place) {
        return Ok(Vec::new());
    }
    machine.meter().step((end - place).unsigned_abs() / 8)?;
    let from = usize::try_from(place - 1).unwrap_or(0);
    let removed = table.with_list(|list| {
        list[from..].rotate_left(1);
        list.last_mut().map(std::mem::take).unwrap_or_default()
    })?;
    table.trim();
    Ok(vec![removed])
}

fn maxn(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let (table, mut most, mut key) = (arguments.table(machine, 0)?, 0.0_f64, Value::Nil);
    while let Some((next, _)) = table.next(&key)? {
        machine.meter().step(1)?;
        if let Value::Number(number) = next {
            most = most.max(number);
        }
        key = next;
    }
    Ok(vec![Value::Number(most)])
}

/// Merges sorted runs, longer ones each time: whatever the comparison says, it ends.
fn sort(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    let table = arguments.table(machine, 0)?;
    let order = arguments.get(1);
    // Whoever compares may look at the table.
    let mut list = table.with_list(|list| list.clone())?;
    machine.meter().toil(Cost::Values(list.len()));
    machine.meter().hold(list.len() * 32)?;
    let mut run = 1;
    let mut done = Ok(());
    while run < list.len() && done.is_ok() {
        let mut merged = Vec::with_capacity(list.len());
        for pair in list.chunks(run * 2) {
            let (left, right) = pair.split_at(run.min(pair.len()));
            done = merge(machine, &order, left, right, &mut merged);
            if done.is_err() {
                break;
            }
        }
        if done.is_ok() {
            list = merged;
        }
        run *= 2;
    }
    machine.meter().release(list.len() * 32);
    done?;
    table.with_list(|held| {
        let both = held.iter_mut().zip(list);
        both.for_each(|(held, sorted)| *held = sorted);
    })?;
    Ok(Vec::new())
}

fn merge(
    machine: &mut dyn Machine,
    order: &Value,
    left: &[Value],
    right: &[Value],
    merged: &mut Vec<Value>,
) -> Result<(), Trouble> {
    let (mut left, mut right) = (left.iter().peekable(), right.iter().peekable());
    while let (Some(one), Some(other)) = (left.peek(), right.peek()) {
        machine.meter().step(1)?;
        let other_first = if matches!(order, Value::Nil) {
            machine.is_less(other, one)?
        } else {
            let pair = vec![(*other).clone(), (*one).clone()];
            machine.call(order, pair)?.first().is_some_and(Value::is_true)
        };
        merged.extend(if other_first { right.next() } else { left.next() }.cloned());
    }
    merged.extend(left.chain(right).cloned());
    Ok(())
}
