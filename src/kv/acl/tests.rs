use super::*;
use crate::chance::Chance;
use crate::codec;
use crate::kv::parse::resolve;
use bytes::Bytes;

fn words(line: &str) -> Vec<Bytes> {
    line.split(' ').map(|word| Bytes::from(word.to_owned())).collect()
}

fn user(rules: &str) -> User {
    User::new(b"u").unwrap().after(&words(rules)).unwrap()
}

#[test]
fn commands_are_judged_by_their_words() {
    for (rules, line, is_allowed) in [
        ("+@read ~*", "GET a", true),
        ("+@read ~*", "SET a b", false),
        ("+@all -@string +get ~*", "GET a", true),
        ("+get -@string ~*", "GET a", false),
        ("+client -client|kill", "CLIENT KILL a", false),
        ("+select|1", "SELECT 1", true),
        ("+select|1", "SELECT 2", false),
        ("+@all %W~a", "SET a b", true),
        ("+@all %W~a", "SET a b GET", false),
        ("+@all %W~a", "HINCRBY a f 0", false),
        ("+@all %W~a", "HINCRBYFLOAT a f 0", false),
        ("+@all %W~a", "ZINCRBY a 0 m", false),
        ("+@all %W~a", "SMISMEMBER a m", false),
        ("+@all ~a (+@all ~b)", "GET b", true),
        ("+@all ~a (+@all ~b)", "MGET a b", false),
        ("+@all &a*", "SUBSCRIBE ab", true),
        ("+@all &a*", "PSUBSCRIBE ab*", false),
        ("+@all ~a", "FLUSHALL", false),
        ("+@all ~a", "SORT a BY nosort GET # STORE a", true),
        ("+@all ~a", "SORT a GET b*", false),
        ("+@all ~a", "SORT a STORE a STORE b", false),
        ("+@all ~a ~STREAMS", "XREADGROUP COUNT 1 GROUP streams a STREAMS b >", false),
    ] {
        let asked = words(line);
        let judged = user(rules).rights().check(resolve(&asked).unwrap(), &asked);
        assert_eq!(judged.is_ok(), is_allowed, "{rules}: {line}");
    }
}

#[test]
fn the_password_of_a_node_counts_until_a_rule_speaks_of_passwords() {
    let changed = |rules| User::first().at_node(Some("one")).after(&words(rules)).unwrap();
    let admitted = |user: User| ["one", "two", "new"].map(|it| user.admits(it.as_bytes()));
    assert_eq!(admitted(changed("-keys").at_node(Some("two"))), [false, true, false]);
    assert_eq!(admitted(changed(">new").at_node(Some("two"))), [true, false, true]);
    assert_eq!(admitted(changed("resetpass >new").at_node(None)), [false, false, true]);
}

#[test]
fn the_line_of_a_user_makes_that_user_again() {
    let rules = words(
        "on off nopass >a <a >b reset ~a* %R~b %W~b ~* resetkeys &c &* +@all -@all +@read -@fast +get \
         -client +client|id +select|0 ( ) (+set ~d) clearselectors % + é",
    );
    let (mut chance, mut present, mut changes) = (Chance::new(1, 1), user(""), 0);
    for _ in 0..2_000 {
        let drawn = [(); 3].map(|()| rules[chance.next() as usize % rules.len()].clone());
        let Ok(changed) = present.clone().after(&drawn) else { continue };
        (present, changes) = (changed, changes + 1);
        assert_eq!(user(present.line().strip_prefix("user u ").unwrap()), present);
        assert!(codec::encode(present.rights()).len() <= present.rights().bytes());
    }
    assert!(changes > 500, "{changes}");
}

#[test]
fn the_bytes_of_a_user_never_change() {
    let bytes = codec::encode(&user("on nopass +get %R~k &c"));
    assert_eq!(bytes, b"\x01u\0\x01\x01\x03get\x01\x01\x01k\x01\x01c\0\x01\0\0\0");
}
