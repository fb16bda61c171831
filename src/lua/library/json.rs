//! `cjson`, as lua-cjson 2.1, which Redis has.

use super::arguments::{Answer, text};
use crate::effort::Cost;
use crate::lua::meter::Meter;
use crate::lua::number;
use crate::lua::value::{Arguments, Machine, Native, Table, Text, Trouble, Value};

pub(super) static FUNCTIONS: &[Native] = &[
    Native { name: "decode", run: decode },
    Native { name: "decode_invalid_numbers", run: switch },
    Native { name: "decode_max_depth", run: setting },
    Native { name: "encode", run: encode },
    Native { name: "encode_invalid_numbers", run: switch },
    Native { name: "encode_keep_buffer", run: switch },
    Native { name: "encode_max_depth", run: setting },
    Native { name: "encode_number_precision", run: setting },
    Native { name: "encode_sparse_array", run: sparse },
    Native {
        name: "new",
        run: |machine, _| {
            let name = text(machine, "cjson")?;
            Ok(vec![machine.ask_global(&name)?])
        },
    },
];

/// What a setting is at first. Redis keeps what a script sets for all others; here it ends with the script.
fn first(name: &str) -> i64 {
    match name {
        "decode_max_depth" | "encode_max_depth" => 1000,
        "encode_number_precision" => 14,
        "decode_invalid_numbers" | "encode_keep_buffer" => 1,
        "sparse_ratio" => 2,
        "sparse_safe" => 10,
        _ => 0,
    }
}

/// Whatever a script says: who reads or writes such data goes as deep.
const DEPTH_MAX: i64 = 1_000;

fn get(machine: &mut dyn Machine, name: &'static str) -> i64 {
    let value = machine.settings().get(name).copied().unwrap_or_else(|| first(name));
    if name.ends_with("_depth") { value.min(DEPTH_MAX) } else { value }
}

fn setting(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    if arguments.has(0) {
        let most =
            if arguments.name == "encode_number_precision" { 14 } else { i64::from(i32::MAX) };
        let value = arguments.integer(0)?;
        if !(1..=most).contains(&value) {
            return Err(arguments.bad(0, &format!("expected integer between 1 and {most}")));
        }
        machine.settings().insert(arguments.name, value);
    }
    Ok(vec![Value::Number(get(machine, arguments.name) as f64)])
}

fn switched(arguments: &Arguments, at: usize) -> Result<i64, Trouble> {
    match arguments.get(at) {
        Value::Bool(yes) => Ok(i64::from(yes)),
        Value::Text(text) => match text.bytes().as_ref() {
            b"off" => Ok(0),
            b"on" => Ok(1),
            b"null" => Ok(2),
            _ => Err(arguments.bad(at, "invalid option")),
        },
        _ => Err(arguments.bad(at, "boolean expected")),
    }
}

fn switch(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    if arguments.has(0) {
        let value = switched(&arguments, 0)?;
        machine.settings().insert(arguments.name, value);
    }
    Ok(vec![match get(machine, arguments.name) {
        2 => text(machine, "null")?,
        value => Value::Bool(value == 1),
    }])
}

fn sparse(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    if arguments.has(0) {
        let value = switched(&arguments, 0)?;
        machine.settings().insert("sparse_convert", value);
    }
    for (at, name) in [(1, "sparse_ratio"), (2, "sparse_safe")] {
        if arguments.has(at) {
            let value = arguments.integer(at)?;
            machine.settings().insert(name, value.max(0));
        }
    }
    let convert = get(machine, "sparse_convert") == 1;
    let (ratio, safe) = (get(machine, "sparse_ratio"), get(machine, "sparse_safe"));
    Ok(vec![Value::Bool(convert), Value::Number(ratio as f64), Value::Number(safe as f64)])
}

struct Writer<'a> {
    machine: &'a mut dyn Machine,
    json: Vec<u8>,
    depth_max: i64,
}

fn encode(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    if arguments.list.len() != 1 {
        return Err(arguments.bad(0, "expected 1 argument"));
    }
    let depth_max = get(machine, "encode_max_depth");
    let mut writer = Writer { machine, json: Vec::new(), depth_max };
    writer.value(&arguments.get(0), 0)?;
    let json = writer.json;
    Ok(vec![text(machine, json)?])
}

impl Writer<'_> {
    fn value(&mut self, value: &Value, depth: i64) -> Result<(), Trouble> {
        self.machine.meter().step(1)?;
        match value {
            Value::Text(text) => self.text(text.bytes())?,
            Value::Number(number) => {
                let before = self.json.len();
                self.number(*number)?;
                self.machine.meter().spend(Cost::Digits(self.json.len() - before));
            }
            Value::Bool(yes) => self.json.extend_from_slice(if *yes { b"true" } else { b"false" }),
            Value::Nil | Value::Null => self.json.extend_from_slice(b"null"),
            Value::Table(table) => {
                if depth >= self.depth_max {
                    return Err(
                        format!("Cannot serialise, excessive nesting ({})", depth + 1).into()
                    );
                }
                match self.length(table)? {
                    Some(length) => self.array(table, length, depth + 1)?,
                    None => self.object(table, depth + 1)?,
                }
            }
            other => return Err(unfit(other, "type not supported")),
        }
        Ok(self.machine.meter().has_room(self.json.len())?)
    }

    fn number(&mut self, value: f64) -> Result<(), Trouble> {
        if !value.is_finite() {
            match get(self.machine, "encode_invalid_numbers") {
                0 => return Err(unfit(&Value::Number(value), "must not be NaN or Inf")),
                1 if value.is_nan() => self.json.extend_from_slice(b"nan"),
                1 => self.json.extend_from_slice(number::special(value).as_bytes()),
                _ => self.json.extend_from_slice(b"null"),
            }
            return Ok(());
        }
        let precision = usize::try_from(get(self.machine, "encode_number_precision")).unwrap_or(14);
        number::weigh(self.machine.meter(), value);
        self.json.extend_from_slice(number::general(value, precision, false).as_bytes());
        Ok(())
    }

    fn text(&mut self, bytes: &[u8]) -> Result<(), Trouble> {
        self.machine.meter().has_room(self.json.len() + bytes.len())?;
        self.machine.meter().walk(bytes.len() * 4)?;
        self.json.push(b'"');
        for byte in bytes {
            match byte {
                b'"' | b'\\' | b'/' => self.json.extend_from_slice(&[b'\\', *byte]),
                0x08 => self.json.extend_from_slice(b"\\b"),
                b'\t' => self.json.extend_from_slice(b"\\t"),
                b'\n' => self.json.extend_from_slice(b"\\n"),
                0x0c => self.json.extend_from_slice(b"\\f"),
                b'\r' => self.json.extend_from_slice(b"\\r"),
                0..0x20 | 0x7f => {
                    let [high, low] = [byte >> 4, byte & 0xf]
                        .map(|digit| b"0123456789abcdef"[usize::from(digit)]);
                    self.json.extend_from_slice(&[b'\\', b'u', b'0', b'0', high, low]);
                }
                byte => self.json.push(*byte),
            }
        }
        self.json.push(b'"');
        Ok(())
    }

    /// The largest index if all keys are some, and not many are missing.
    fn length(&mut self, table: &Table) -> Result<Option<usize>, Trouble> {
        let (mut most, mut items, mut key) = (0.0_f64, 0.0, Value::Nil);
        while let Some((next, _)) = table.next(&key)? {
            self.machine.meter().step(1)?;
            match next {
                Value::Number(number) if number >= 1.0 && number.fract() == 0.0 => {
                    (most, items) = (most.max(number), items + 1.0);
                }
                _ => return Ok(None),
            }
            key = next;
        }
        let ratio = get(self.machine, "sparse_ratio") as f64;
        if ratio > 0.0 && most > items * ratio && most > get(self.machine, "sparse_safe") as f64 {
            if get(self.machine, "sparse_convert") == 0 {
                return Err(unfit(&Value::Table(table.clone()), "excessively sparse array"));
            }
            return Ok(None);
        }
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "it is an index"
        )]
        let length = most as usize;
        // An empty table is an object.
        Ok((length > 0).then_some(length))
    }

    fn array(&mut self, table: &Table, length: usize, depth: i64) -> Result<(), Trouble> {
        self.json.push(b'[');
        for at in 1..=length {
            if at > 1 {
                self.json.push(b',');
            }
            self.value(&table.get(&Value::Number(at as f64)), depth)?;
        }
        self.json.push(b']');
        Ok(())
    }

    fn object(&mut self, table: &Table, depth: i64) -> Result<(), Trouble> {
        self.json.push(b'{');
        let mut key = Value::Nil;
        while let Some((next, value)) = table.next(&key)? {
            if !matches!(key, Value::Nil) {
                self.json.push(b',');
            }
            match &next {
                Value::Text(text) => self.text(text.bytes())?,
                Value::Number(number) => {
                    self.json.push(b'"');
                    self.number(*number)?;
                    self.json.push(b'"');
                }
                other => return Err(unfit(other, "table key must be a number or string")),
            }
            self.json.push(b':');
            self.value(&value, depth)?;
            key = next;
        }
        self.json.push(b'}');
        Ok(())
    }
}

fn unfit(value: &Value, why: &str) -> Trouble {
    format!("Cannot serialise {}: {why}", value.kind()).into()
}

#[derive(Debug)]
enum Token {
    Sign(u8),
    Text(Vec<u8>),
    Value(Value),
    End,
    Wrong(&'static str),
}

impl Token {
    fn name(&self) -> &'static str {
        match self {
            Self::Sign(b'{') => "T_OBJ_BEGIN",
            Self::Sign(b'}') => "T_OBJ_END",
            Self::Sign(b'[') => "T_ARR_BEGIN",
            Self::Sign(b']') => "T_ARR_END",
            Self::Sign(b':') => "T_COLON",
            Self::Sign(_) => "T_COMMA",
            Self::Text(_) => "T_STRING",
            Self::Value(Value::Number(_)) => "T_NUMBER",
            Self::Value(Value::Bool(_)) => "T_BOOLEAN",
            Self::Value(_) => "T_NULL",
            Self::End => "T_END",
            Self::Wrong(why) => why,
        }
    }
}

struct Reader<'a> {
    machine: &'a mut dyn Machine,
    json: &'a [u8],
    at: usize,
    /// Where the last token began.
    from: usize,
    depth: i64,
    depth_max: i64,
    takes_all_numbers: bool,
}

fn decode(machine: &mut dyn Machine, arguments: Arguments) -> Answer {
    if arguments.list.len() != 1 {
        return Err(arguments.bad(0, "expected 1 argument"));
    }
    let json = arguments.text(0)?;
    if json.len() >= 2 && (json[0] == 0 || json[1] == 0) {
        return Err("JSON parser does not support UTF-16 or UTF-32".into());
    }
    machine.meter().walk(json.len() * 4)?;
    let depth_max = get(machine, "decode_max_depth");
    let takes_all_numbers = get(machine, "decode_invalid_numbers") == 1;
    let mut reader =
        Reader { machine, json: &json, at: 0, from: 0, depth: 0, depth_max, takes_all_numbers };
    let first = reader.next();
    let value = reader.value(first)?;
    match reader.next() {
        Token::End => Ok(vec![value]),
        other => Err(reader.wrong("the end", &other)),
    }
}

impl Reader<'_> {
    fn wrong(&self, wanted: &str, found: &Token) -> Trouble {
        let at = self.from + 1;
        format!("Expected {wanted} but found {} at character {at}", found.name()).into()
    }

    fn next(&mut self) -> Token {
        while matches!(self.json.get(self.at), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
        self.from = self.at;
        match self.json.get(self.at) {
            None => Token::End,
            Some(sign @ (b'{' | b'}' | b'[' | b']' | b':' | b',')) => {
                self.at += 1;
                Token::Sign(*sign)
            }
            Some(b'"') => self.text(),
            Some(_) => self.word(),
        }
    }

    fn word(&mut self) -> Token {
        let rest = &self.json[self.at..];
        for (word, value) in
            [("true", Value::Bool(true)), ("false", Value::Bool(false)), ("null", Value::Null)]
        {
            if rest.starts_with(word.as_bytes()) {
                self.at += word.len();
                return Token::Value(value);
            }
        }
        let is_part = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
        let length = rest.iter().take_while(is_part).count();
        let word = &rest[..length];
        let digits = word.strip_prefix(b"-").unwrap_or(word);
        let is_plain = match digits {
            [b'0', next, ..] => !next.is_ascii_digit() && !matches!(next, b'x' | b'X'),
            [first, ..] => first.is_ascii_digit(),
            [] => false,
        };
        let number = if is_plain || self.takes_all_numbers {
            number(self.machine.meter(), word)
        } else {
            None
        };
        match number {
            Some(number) => {
                self.at += length;
                Token::Value(Value::Number(number))
            }
            None if is_plain || b"+-".contains(&rest[0]) => Token::Wrong("invalid number"),
            None => Token::Wrong("invalid token"),
        }
    }

    fn text(&mut self) -> Token {
        self.at += 1;
        let mut text = Vec::new();
        loop {
            let Some(byte) = self.json.get(self.at).copied() else {
                return Token::Wrong("unexpected end of string");
            };
            self.at += 1;
            match byte {
                b'"' => return Token::Text(text),
                b'\\' => {
                    let Some(escape) = self.json.get(self.at).copied() else {
                        return Token::Wrong("unexpected end of string");
                    };
                    self.at += 1;
                    match escape {
                        b'"' | b'\\' | b'/' => text.push(escape),
                        b'b' => text.push(0x08),
                        b't' => text.push(b'\t'),
                        b'n' => text.push(b'\n'),
                        b'f' => text.push(0x0c),
                        b'r' => text.push(b'\r'),
                        b'u' => match self.character() {
                            Some(character) => {
                                text.extend_from_slice(
                                    character.encode_utf8(&mut [0; 4]).as_bytes(),
                                );
                            }
                            None => return Token::Wrong("invalid unicode escape code"),
                        },
                        _ => return Token::Wrong("invalid escape code"),
                    }
                }
                byte => text.push(byte),
            }
        }
    }

    /// A character as four hexadecimal digits, or as two times four.
    fn character(&mut self) -> Option<char> {
        let mut unit = || {
            let digits = std::str::from_utf8(self.json.get(self.at..self.at + 4)?).ok()?;
            self.at += 4;
            digits.bytes().all(|digit| digit.is_ascii_hexdigit()).then_some(())?;
            u32::from_str_radix(digits, 16).ok()
        };
        let high = unit()?;
        if !(0xd800..0xdc00).contains(&high) {
            return char::from_u32(high);
        }
        self.json[self.at..].starts_with(b"\\u").then_some(())?;
        self.at += 2;
        let digits = std::str::from_utf8(self.json.get(self.at..self.at + 4)?).ok()?;
        let low =
            u32::from_str_radix(digits, 16).ok().filter(|low| (0xdc00..0xe000).contains(low))?;
        self.at += 4;
        char::from_u32(0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00))
    }

    fn value(&mut self, token: Token) -> Result<Value, Trouble> {
        self.machine.meter().step(1)?;
        match token {
            Token::Text(text) => Ok(Value::Text(Text::new(self.machine.meter(), text)?)),
            Token::Value(value) => Ok(value),
            Token::Sign(b'{') => self.deeper(Self::object),
            Token::Sign(b'[') => self.deeper(Self::array),
            other => Err(self.wrong("value", &other)),
        }
    }

    fn deeper(&mut self, read: fn(&mut Self) -> Result<Table, Trouble>) -> Result<Value, Trouble> {
        self.depth += 1;
        if self.depth > self.depth_max {
            let (depth, at) = (self.depth, self.at);
            let text = format!("Found too many nested data structures ({depth}) at character {at}");
            return Err(text.into());
        }
        let table = read(self)?;
        self.depth -= 1;
        Ok(Value::Table(table))
    }

    fn object(&mut self) -> Result<Table, Trouble> {
        let table = Table::new(self.machine.meter())?;
        let mut token = self.next();
        if let Token::Sign(b'}') = token {
            return Ok(table);
        }
        loop {
            let Token::Text(key) = token else {
                return Err(self.wrong("object key string", &token));
            };
            match self.next() {
                Token::Sign(b':') => {}
                other => return Err(self.wrong("colon", &other)),
            }
            let next = self.next();
            let value = self.value(next)?;
            table.set(Value::Text(Text::new(self.machine.meter(), key)?), value)?;
            match self.next() {
                Token::Sign(b'}') => return Ok(table),
                Token::Sign(b',') => token = self.next(),
                other => return Err(self.wrong("comma or object end", &other)),
            }
        }
    }

    fn array(&mut self) -> Result<Table, Trouble> {
        let table = Table::new(self.machine.meter())?;
        let mut token = self.next();
        if let Token::Sign(b']') = token {
            return Ok(table);
        }
        loop {
            let value = self.value(token)?;
            table.push(value)?;
            match self.next() {
                Token::Sign(b']') => return Ok(table),
                Token::Sign(b',') => token = self.next(),
                other => return Err(self.wrong("comma or array end", &other)),
            }
        }
    }
}

/// As C reads it: also `inf` and `nan`.
fn number(meter: &Meter, word: &[u8]) -> Option<f64> {
    number::parse_for(meter, word).or_else(|| number::named(word))
}
