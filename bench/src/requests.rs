//! What is sent to a RESP server. Requests are templates in which only numbers and values are overwritten, so the
//! generator takes little of the processor that the servers need.

/// What a request does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Op {
    /// Write one value.
    Set,
    /// Read one value, linearizable where the system can.
    Get,
    /// These requests in turn: commands with `;` between them, `#` for a number, `$` for a value, `_` for a blank.
    Words(&'static [&'static str]),
}

/// [`Op::Set`] in words.
pub const SET: &str = "SET key:# $";
/// [`Op::Get`] in words.
pub const GET: &str = "GET key:#";
const DIGITS: usize = 12;

/// Random bytes that values are cut from, so that compression wins nothing.
pub struct Values(Vec<u8>);

impl Values {
    /// A pool from which values of up to `bytes` can be cut.
    pub fn new(bytes: usize) -> Values {
        let mut pool = vec![0; bytes + 64 * 1024];
        fastrand::Rng::with_seed(7).fill(&mut pool);
        Values(pool)
    }

    /// One value.
    pub fn cut(&self, bytes: usize) -> &[u8] {
        let at = fastrand::usize(..self.0.len() - bytes);
        &self.0[at..at + bytes]
    }
}

/// The key of a number; all have one length.
pub fn key(number: u64) -> String {
    format!("key:{number:0DIGITS$}")
}

impl Op {
    fn requests(self) -> &'static [&'static str] {
        match self {
            Op::Set => &[SET],
            Op::Get => &[GET],
            Op::Words(requests) => requests,
        }
    }

    /// Numbers that one request takes.
    pub fn numbers(self) -> usize {
        self.requests().iter().map(|request| request.matches('#').count()).fold(1, usize::max)
    }

    /// Its requests, with values of so many bytes.
    pub fn templates(self, value_bytes: usize) -> Vec<Template> {
        self.requests().iter().map(|request| Template::new(request, value_bytes)).collect()
    }
}

/// A formatted request and where its changing parts are.
#[derive(Default)]
pub struct Template {
    bytes: Vec<u8>,
    numbers_at: Vec<usize>,
    values_at: Vec<usize>,
    value_bytes: usize,
    /// How many replies come.
    pub commands: usize,
    /// Whether it changes anything.
    pub writes: bool,
}

impl Template {
    fn new(request: &str, value_bytes: usize) -> Template {
        let writes = !request.starts_with("GET") && !request.starts_with("MGET");
        let mut template = Template { value_bytes, writes, ..Template::default() };
        for command in request.split(';') {
            let words: Vec<&str> = command.split_whitespace().collect();
            template.bytes.extend(format!("*{}\r\n", words.len()).bytes());
            words.into_iter().for_each(|word| template.push(word));
            template.commands += 1;
        }
        template
    }

    fn push(&mut self, word: &str) {
        let text = match word {
            "$" => "x".repeat(self.value_bytes),
            word => word.replace('#', &"0".repeat(DIGITS)).replace('_', " "),
        };
        self.bytes.extend(format!("${}\r\n", text.len()).bytes());
        let start = self.bytes.len();
        self.numbers_at.extend(word.find('#').map(|at| start + at));
        self.values_at.extend((word == "$").then_some(start));
        self.bytes.extend(format!("{text}\r\n").bytes());
    }

    /// Appends the request with these numbers.
    pub fn append(&self, out: &mut Vec<u8>, numbers: &[u64], values: &Values) {
        let start = out.len();
        out.extend_from_slice(&self.bytes);
        for (at, mut rest) in self.numbers_at.iter().zip(numbers.iter().copied()) {
            for digit in out[start + at..][..DIGITS].iter_mut().rev() {
                *digit = b'0' + (rest % 10) as u8;
                rest /= 10;
            }
        }
        for at in &self.values_at {
            out[start + at..][..self.value_bytes].copy_from_slice(values.cut(self.value_bytes));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_are_valid_requests() {
        let sent = |request, numbers: &[u64]| {
            let mut out = Vec::new();
            Template::new(request, 4).append(&mut out, numbers, &Values(vec![b'v'; 9]));
            String::from_utf8(out).unwrap().replace("\r\n", "|")
        };
        assert_eq!(sent(GET, &[987]), format!("*2|$3|GET|$16|{}|", key(987)));
        assert_eq!(sent(SET, &[12]), "*3|$3|SET|$16|key:000000000012|$4|vvvv|");
        let both = "*2|$1|A|$12|000000000001|*2|$3|B C|$12|000000000002|";
        assert_eq!(sent("A #; B_C #", &[1, 2]), both);
    }
}
