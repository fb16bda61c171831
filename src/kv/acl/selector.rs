//! A selector: commands, keys and channels that may be used together.

use super::needs::{self, Denial, READ, WRITE};
use crate::kv::glob;
use crate::kv::spec::{Found, MISSING, Name, category, flag};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub(super) const SYNTAX: &str = "Syntax error";
const UNKNOWN: &str = "Unknown command or category name in ACL";

/// See the module's first line. The default allows nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Selector {
    /// What holds for a command of which no rule speaks.
    all_commands: bool,
    /// Whether each is allowed: `@category`, `command`, `command|subcommand` or `command|argument`. The last
    /// one that fits counts.
    commands: Vec<(bool, String)>,
    /// Globs, with how their keys may be used.
    keys: Vec<(u8, String)>,
    /// Globs.
    channels: Vec<String>,
}

impl Selector {
    /// Changes it by one rule of ACL SETUSER, or says what is wrong with that.
    pub(super) fn apply(&mut self, rule: &str) -> Result<(), &'static str> {
        if rule.contains(|sign: char| sign.is_whitespace() || sign == '\0') {
            return Err(SYNTAX);
        }
        let lower = rule.to_ascii_lowercase();
        match lower.as_str() {
            "allkeys" | "~*" => self.keys = vec![(READ | WRITE, "*".into())],
            "resetkeys" => self.keys.clear(),
            "allchannels" | "&*" => self.channels = vec!["*".into()],
            "resetchannels" => self.channels.clear(),
            "allcommands" | "+@all" => (self.all_commands, self.commands) = (true, Vec::new()),
            "nocommands" | "-@all" => (self.all_commands, self.commands) = (false, Vec::new()),
            _ => match rule.split_at_checked(1).ok_or(SYNTAX)? {
                ("~", pattern) => self.add_keys("rw", pattern)?,
                ("%", rest) => {
                    let (uses, pattern) = rest.split_once('~').ok_or(SYNTAX)?;
                    self.add_keys(&uses.to_ascii_lowercase(), pattern)?;
                }
                ("&", pattern) => self.add_channels(pattern)?,
                (sign @ ("+" | "-"), _) => self.add_commands(sign == "+", &lower[1..])?,
                _ => return Err(SYNTAX),
            },
        }
        Ok(())
    }

    fn add_keys(&mut self, uses: &str, pattern: &str) -> Result<(), &'static str> {
        let uses = match uses {
            "r" => READ,
            "w" => WRITE,
            "rw" | "wr" => READ | WRITE,
            _ => return Err(SYNTAX),
        };
        if self.keys.len() == 1 && self.has_all_keys(READ | WRITE) {
            return Err(
                "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not \
                        have any effect. Try 'resetkeys' to start with an empty list of patterns",
            );
        }
        match self.keys.iter_mut().find(|(_, known)| known == pattern) {
            Some((known, _)) => *known |= uses,
            None => self.keys.push((uses, pattern.into())),
        }
        Ok(())
    }

    fn add_channels(&mut self, pattern: &str) -> Result<(), &'static str> {
        if self.has_all_channels() {
            return Err(
                "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does \
                        not have any effect. Try 'resetchannels' to start with an empty list of channels",
            );
        }
        if !self.channels.iter().any(|known| known == pattern) {
            self.channels.push(pattern.into());
        }
        Ok(())
    }

    fn add_commands(&mut self, is_allowed: bool, name: &str) -> Result<(), &'static str> {
        check_name(is_allowed, name)?;
        let is_overruled = |known: &str| {
            known.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('|'))
        };
        self.commands.retain(|(_, known)| !is_overruled(known));
        self.commands.push((is_allowed, name.into()));
        Ok(())
    }

    /// Judges a command.
    pub(super) fn check(&self, level: u32, found: Found, words: &[Bytes]) -> Result<(), Denial> {
        if !self.has_command(found, words) {
            return Err(Denial::Command(found.full_name()));
        }
        let lacks_key = |(place, uses): &(usize, u8)| !self.has_key(&words[*place], *uses);
        if let Some((place, _)) = needs::keys(level, found, words).find(lacks_key) {
            return Err(Denial::Key(place, words[place].clone()));
        }
        let is_pattern = found.command.id == Name::PSubscribe;
        let lacks_channel = |place: &usize| !self.has_channel(&words[*place], is_pattern);
        if let Some(place) = needs::channels(found, words).find(lacks_channel) {
            return Err(Denial::Channel(place, words[place].clone()));
        }
        match needs::all_keys(found, words) {
            Some((uses, denial)) if !self.has_all_keys(uses) => Err(denial),
            _ => Ok(()),
        }
    }

    fn has_command(&self, found: Found, words: &[Bytes]) -> bool {
        let is_first = |first: &str| {
            words.get(1).is_some_and(|word| word.eq_ignore_ascii_case(first.as_bytes()))
        };
        let fits = |name: &str| match name.strip_prefix('@') {
            Some(name) => found.spec().all_categories() & category::by_name(name.as_bytes()) != 0,
            None => name.strip_prefix(found.command.name).is_some_and(|rest| {
                rest.is_empty() || rest.strip_prefix('|').is_some_and(is_first)
            }),
        };
        let last = self.commands.iter().rfind(|(_, name)| fits(name));
        last.map_or(self.all_commands, |(is_allowed, _)| *is_allowed)
            || found.spec().is(flag::NO_AUTH)
    }

    fn patterns(&self, uses: u8) -> impl Iterator<Item = &str> {
        self.keys.iter().filter(move |(may, _)| may & uses == uses).map(|(_, glob)| glob.as_str())
    }

    pub(super) fn has_key(&self, key: &[u8], uses: u8) -> bool {
        self.patterns(uses).any(|pattern| glob::matches(pattern.as_bytes(), key))
    }

    pub(super) fn has_all_keys(&self, uses: u8) -> bool {
        self.patterns(uses).any(|pattern| pattern == "*")
    }

    /// A pattern must be one of its own, letter by letter.
    pub(super) fn has_channel(&self, name: &[u8], is_pattern: bool) -> bool {
        let fits = |own: &[u8]| if is_pattern { own == name } else { glob::matches(own, name) };
        self.has_all_channels() || self.channels.iter().any(|own| fits(own.as_bytes()))
    }

    fn has_all_channels(&self) -> bool {
        self.channels == ["*"]
    }

    /// Whether it denies nothing.
    pub(super) fn is_unlimited(&self) -> bool {
        self.all_commands
            && self.commands.is_empty()
            && self.has_all_keys(READ | WRITE)
            && self.has_all_channels()
    }

    /// The rules for its commands, its keys and its channels.
    pub(super) fn rules(&self) -> [String; 3] {
        let all = [(self.all_commands, "@all".to_owned())];
        let commands = all.iter().chain(&self.commands);
        let commands =
            commands.map(|(may, name)| format!("{}{name}", if *may { '+' } else { '-' }));
        let keys = self.keys.iter().map(|(uses, pattern)| match *uses {
            READ => format!("%R~{pattern}"),
            WRITE => format!("%W~{pattern}"),
            _ => format!("~{pattern}"),
        });
        let channels = self.channels.iter().map(|pattern| format!("&{pattern}"));
        [commands.collect(), keys.collect(), channels.collect()]
            .map(|rules: Vec<_>| rules.join(" "))
    }

    /// The rules that make it, as ACL LIST has them.
    pub(super) fn line(&self) -> String {
        let [commands, keys, channels] = self.rules();
        let reset = if self.has_all_channels() { "" } else { "resetchannels" };
        let parts = [&keys, reset, &channels, &commands];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
    }

    /// At least what it takes when it is encoded.
    pub(super) fn bytes(&self) -> usize {
        let commands = self.commands.iter().map(|(_, name)| name);
        let texts = commands.chain(self.keys.iter().map(|(_, glob)| glob)).chain(&self.channels);
        16 + texts.map(|text| text.len() + 4).sum::<usize>()
    }
}

/// Whether a rule names a category, a command or, to allow it, the first argument of a command.
fn check_name(is_allowed: bool, name: &str) -> Result<(), &'static str> {
    let is_category =
        name.strip_prefix('@').is_some_and(|it| category::by_name(it.as_bytes()) != 0);
    let is_missing =
        name.split('|').take(1).chain([name]).any(|name| MISSING.iter().any(|it| it.0 == name));
    if is_category || is_missing || Found::by_full_name(name.as_bytes()).is_some() {
        return Ok(());
    }
    let (command, first) = name.rsplit_once('|').filter(|_| is_allowed).ok_or(UNKNOWN)?;
    match Found::by_full_name(command.as_bytes()).ok_or(UNKNOWN)? {
        Found { subcommand: Some(_), .. } => {
            Err("Allowing first-arg of a subcommand is not supported")
        }
        _ if first.is_empty() => Err(SYNTAX),
        found if found.command.subcommands.is_empty() => Ok(()),
        _ => Err(UNKNOWN),
    }
}
