//! What a port shows and whom it trusts, loaded from files and found good.
//!
//! What is wrong is found here, with the file's name and the next step, and not at the first
//! handshake.

use super::facts::Facts;
use super::pem::{Contents, ENCRYPTED};
use super::point;
use super::provider::provider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SigningKey};
use rustls::{Error, RootCertStore};
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The largest file that is read, bytes: a hundred times the authorities of a whole system.
const FILE_BYTES_MAX: u64 = 32 * 1024 * 1024;
const DAY: i64 = 24 * 3600;
/// A certificate ought to have been renewed when it has fewer days left, and less than a fifth of
/// its life: ACME clients renew after two thirds of it.
const DUE_DAYS: i64 = 30;

/// What neither keys nor authorities may use, by the object identifiers that stand in them: `ring`
/// has no such algorithms (rustls has P-521 with `aws-lc-rs` only, see `rustls::crypto::ring`).
const UNKNOWN: [(&[u8], &str); 5] = [
    (&[6, 5, 0x2b, 0x81, 4, 0, 0x23], "the curve P-521"),
    (&[6, 5, 0x2b, 0x81, 4, 0, 0x0a], "the curve secp256k1"),
    (&[6, 9, 0x2b, 0x24, 3, 3, 2, 8, 1, 1], "a Brainpool curve"),
    (&[6, 3, 0x2b, 0x65, 0x71], "Ed448"),
    (&[6, 7, 0x2a, 0x86, 0x48, 0xce, 0x38, 4, 1], "DSA"),
];
/// What they may use (`ring::signature`; RSA keys of more bits cannot sign).
const KNOWN: &str = "P-256, P-384, Ed25519, or RSA of 2048 to 4096 bits";

/// Why a file with certificates or a key cannot be used, and what to do.
#[derive(Debug, thiserror::Error)]
#[error("{} {why}", .path.display())]
pub struct FileError {
    path: PathBuf,
    why: String,
}

impl FileError {
    fn new(path: &Path, why: impl Into<String>) -> Self {
        Self { path: path.to_owned(), why: why.into() }
    }
}

/// The life of a certificate that is in use; seconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Life {
    /// The file that it came from.
    pub file: PathBuf,
    /// Its place there, from 1. Of a chain the first is the port's own.
    pub number: usize,
    /// It is good from then on.
    pub from: i64,
    /// And until then.
    pub until: i64,
}

impl Life {
    /// Days that are left at this time; fewer than none when it is over.
    #[must_use]
    pub fn days_left(&self, now: i64) -> f64 {
        (self.until - now) as f64 / DAY as f64
    }

    /// Whether it ought to have been renewed by now.
    #[must_use]
    pub fn is_due(&self, now: i64) -> bool {
        self.until - now < (DUE_DAYS * DAY).min((self.until - self.from) / 5)
    }
}

/// See the module's first line.
#[derive(PartialEq, Eq)]
pub struct Credentials {
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) key: PrivateKeyDer<'static>,
    pub(super) authorities: Vec<CertificateDer<'static>>,
    lives: Vec<Life>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("lives", &self.lives).finish_non_exhaustive()
    }
}

impl Credentials {
    /// Loads a certificate chain and its key, in whichever of the two files each is, and the
    /// certificates of the authorities to trust, if any are given.
    ///
    /// # Errors
    /// When one of them is missing or no good.
    pub fn load(
        certificate: &Path,
        key: &Path,
        authorities: Option<&Path>,
    ) -> Result<Self, FileError> {
        let (chain, private) = load_pair(certificate, key)?;
        let trusted = authorities.map(load_authorities).transpose()?.unwrap_or_default();
        let mut lives = lives(certificate, &chain);
        lives.extend(authorities.iter().flat_map(|path| self::lives(path, &trusted)));
        Ok(Self { chain, key: private, authorities: trusted, lives })
    }

    /// The lives of all certificates in it, the port's own first.
    #[must_use]
    pub fn lives(&self) -> &[Life] {
        &self.lives
    }

    /// Whether the port's own certificate is good at this time.
    #[must_use]
    pub fn is_good(&self, now: i64) -> bool {
        self.lives.first().is_none_or(|life| (life.from..=life.until).contains(&now))
    }

    pub(super) fn roots(&self) -> Arc<RootCertStore> {
        let mut roots = RootCertStore::empty();
        for authority in &self.authorities {
            roots.add(authority.clone()).expect("it was added before, when it was loaded");
        }
        Arc::new(roots)
    }
}

impl AsRef<Credentials> for Credentials {
    fn as_ref(&self) -> &Credentials {
        self
    }
}

fn lives(file: &Path, certificates: &[CertificateDer<'_>]) -> Vec<Life> {
    let life = |(place, certificate): (usize, &CertificateDer<'_>)| {
        let Facts { from, until, .. } = Facts::read(certificate)?;
        Some(Life { file: file.to_owned(), number: place + 1, from, until })
    };
    certificates.iter().enumerate().filter_map(life).collect()
}

/// The first private key in a file.
pub(super) fn load_key(path: &Path) -> Result<PrivateKeyDer<'static>, FileError> {
    let mut contents = read(path)?;
    match contents.keys.is_empty() {
        true => Err(no_key([(path, &contents); 2])),
        false => Ok(contents.keys.swap_remove(0)),
    }
}

fn read(path: &Path) -> Result<Contents, FileError> {
    let mut bytes = Vec::new();
    let opened = File::open(path).and_then(|file| match file.metadata()?.is_dir() {
        true => Err(io::ErrorKind::IsADirectory.into()),
        false => file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes),
    });
    opened.map_err(|error| FileError::new(path, format!("cannot be read: {error}")))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(FileError::new(path, "is too large for certificates; is it the right file?"));
    }
    Contents::read(&bytes).map_err(|flaw| FileError::new(path, flaw.to_string()))
}

/// What a file holds, for somebody who looked for something else in it.
fn listed(contents: &Contents) -> String {
    let mut found: Vec<&str> = contents.others.iter().map(String::as_str).collect();
    found.extend(contents.certificates.first().map(|_| "certificates"));
    found.extend(contents.keys.first().map(|_| "a private key"));
    match found.is_empty() {
        true => "and no line -----BEGIN …----- at all".to_owned(),
        false => format!("but {}", found.join(", ")),
    }
}

fn load_authorities(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let contents = read(path)?;
    if contents.certificates.is_empty() {
        let why = format!("holds no certificate of an authority, {}", listed(&contents));
        return Err(FileError::new(path, why));
    }
    let (mut roots, mut unknown) = (RootCertStore::empty(), Vec::new());
    for (place, certificate) in contents.certificates.iter().enumerate() {
        roots.add(certificate.clone()).map_err(|error| {
            let why = format!("cannot be used, for its certificate {}: {error}", place + 1);
            FileError::new(path, why)
        })?;
        let parsed = ParsedCertificate::try_from(certificate).ok();
        unknown.extend(parsed.and_then(|one| unknown_in(&one.subject_public_key_info())));
    }
    // Of many some may do.
    if unknown.len() == contents.certificates.len() {
        let why = format!(
            "is of no use: its authority has a key with {}, which this program does not know, so it \
             could check nobody's certificate. Make an authority with {KNOWN}",
            unknown[0]
        );
        return Err(FileError::new(path, why));
    }
    Ok(contents.certificates)
}

fn unknown_in(der: &[u8]) -> Option<&'static str> {
    let found = |part: &[u8]| der.windows(part.len()).any(|bytes| bytes == part);
    UNKNOWN.iter().find(|(part, _)| found(part)).map(|(_, name)| *name)
}

/// The chain with the port's own certificate first, and its key. People swap the two files, or have
/// all in one.
fn load_pair(
    certificate: &Path,
    key: &Path,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), FileError> {
    let (first, second) = (read(certificate)?, read(key)?);
    if first.keys.is_empty() && second.keys.is_empty() {
        return Err(no_key([(key, &second), (certificate, &first)]));
    }
    if first.certificates.is_empty() && second.certificates.is_empty() {
        let why = format!("holds no certificate, {}", listed(&first));
        return Err(FileError::new(certificate, why));
    }
    let certificates = match first.certificates.is_empty() {
        true => second.certificates,
        false => first.certificates,
    };
    let keys = second.keys.into_iter().map(|private| (key, private));
    let keys = keys.chain(first.keys.into_iter().map(|private| (certificate, private)));
    let mut trouble = None;
    for (path, private) in keys {
        let private = point::completed(private, &certificates);
        let loaded = provider().key_provider.load_private_key(private.clone_key());
        let place = loaded.ok().map(|signing| place_of(&signing, &certificates));
        let (path, why) = match place {
            Some(Ok(Some(own))) => return Ok((in_order(certificates, own), private)),
            Some(Ok(None)) => {
                let other = certificate.display();
                let why = "has a private key that does not belong to the certificate in";
                (path, format!("{why} {other}: put the key there that it was asked for with"))
            }
            Some(Err(error)) => {
                (certificate, format!("has a certificate that cannot be used: {error}"))
            }
            None => {
                let what =
                    unknown_in(private.secret_der()).unwrap_or("an unusual algorithm or size");
                let why = format!("has a private key with {what}, which this program cannot use");
                (path, format!("{why}: make a key and a certificate with {KNOWN}"))
            }
        };
        trouble.get_or_insert(FileError::new(path, why));
    }
    Err(trouble.expect("there was a key"))
}

fn no_key(files: [(&Path, &Contents); 2]) -> FileError {
    let is_locked = |contents: &Contents| contents.others.iter().any(|name| name == ENCRYPTED);
    match files.iter().find(|(_, contents)| is_locked(contents)) {
        Some((path, _)) => FileError::new(
            path,
            "has a private key that is encrypted, and nobody is there to give the passphrase: \
             `openssl pkey -in OLD -out NEW` writes it without one. Let the node's user alone read it",
        ),
        None => {
            let (path, contents) = files[0];
            FileError::new(path, format!("holds no private key, {}", listed(contents)))
        }
    }
}

/// Which of the certificates belongs to this key.
fn place_of(
    key: &Arc<dyn SigningKey>,
    certificates: &[CertificateDer<'static>],
) -> Result<Option<usize>, Error> {
    let mut trouble = None;
    for (place, certificate) in certificates.iter().enumerate() {
        let matches = match Facts::of_version_1(certificate) {
            Some(facts) if key.public_key().as_ref() == Some(&facts.key) => Ok(()),
            Some(_) => continue,
            None => CertifiedKey::new(vec![certificate.clone()], key.clone()).keys_match(),
        };
        match matches {
            Ok(()) => return Ok(Some(place)),
            Err(Error::InconsistentKeys(_)) => {}
            // Those behind the first are for others to read.
            Err(error) if place == 0 => trouble = Some(error),
            Err(_) => {}
        }
    }
    trouble.map_or(Ok(None), Err)
}

/// The port's own certificate first, then each that signed the one before (RFC 5246, 7.4.2), then
/// what else is there.
fn in_order(
    mut certificates: Vec<CertificateDer<'static>>,
    own: usize,
) -> Vec<CertificateDer<'static>> {
    let mut chain = vec![certificates.remove(own)];
    while let Some(next) = chain.last().and_then(|last| signer_of(last, &certificates)) {
        chain.push(certificates.remove(next));
    }
    chain.append(&mut certificates);
    chain
}

fn signer_of(signed: &CertificateDer<'_>, among: &[CertificateDer<'_>]) -> Option<usize> {
    let signed = Facts::read(signed)?;
    among.iter().position(|one| Facts::read(one).is_some_and(|one| one.subject == signed.issuer))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::tls::{Role, create_ca, issue};
    use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
    use std::fs;

    /// Nobody's key, made by `openssl ecparam -name secp521r1 -genkey`.
    const P521: &str = "-----BEGIN PRIVATE KEY-----\n\
        MIHuAgEAMBAGByqGSM49AgEGBSuBBAAjBIHWMIHTAgEBBEIAck5EZba7jteIOkWH\n\
        dzh53XmddCXGc5JFlMPN0g1YQ9DZIgqObiDZ0N+mETeoy6IqwdchPlMCbxso3AN+\n\
        IquPuPWhgYkDgYYABAGHLcZO2/atemSxczKdVySNISPCXpDNE2PTMqWi7jOJ1Le/\n\
        Pz9TqZsQTUZzbxGnbBJotY/Bbf7qll68GMT6p5it4wCp4lTX10OrXKjfaCoyTqqX\n\
        LEHe555T9JmQ2/s/fbE5aVXLNHc5RunT/zabyLQHP1w+L+7PzyNJWdj5oEJZiruP\n\
        ig==\n\
        -----END PRIVATE KEY-----";

    struct Files(tempfile::TempDir);

    impl Files {
        fn new() -> Self {
            let dir = tempfile::tempdir().unwrap();
            create_ca(dir.path()).unwrap();
            issue(dir.path(), Role::Admin, dir.path()).unwrap();
            issue(dir.path(), Role::Client, dir.path()).unwrap();
            Self(dir)
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn text(&self, name: &str) -> String {
            fs::read_to_string(self.path(name)).unwrap()
        }

        fn load(&self, certificate: &str, key: &str) -> Result<Credentials, String> {
            let ca = self.path("ca.pem");
            let loaded = Credentials::load(&self.path(certificate), &self.path(key), Some(&ca));
            loaded.map_err(|error| error.to_string())
        }
    }

    #[test]
    fn wherever_key_and_certificate_are_they_are_found() {
        let files = Files::new();
        let right = files.load("admin.pem", "admin-key.pem").unwrap();
        assert!(right.is_good(1_600_000_000) && right.lives().len() == 2);
        let swapped = files.load("admin-key.pem", "admin.pem").unwrap();
        assert_eq!((&swapped.chain, &swapped.key), (&right.chain, &right.key));
        // All of it in one file, the authority first, and somebody else's key.
        let names = ["ca.pem", "client-key.pem", "admin-key.pem", "admin.pem"];
        fs::write(files.path("all.pem"), names.map(|name| files.text(name)).concat()).unwrap();
        for key in ["all.pem", "admin-key.pem"] {
            let all = files.load("all.pem", key).unwrap();
            assert_eq!((&all.chain[0], &all.key), (&right.chain[0], &right.key));
        }
    }

    #[test]
    fn a_chain_is_put_in_order() {
        let authority = |name: &str| {
            let mut params = CertificateParams::new(Vec::<String>::new()).unwrap();
            params.distinguished_name.push(rcgen::DnType::CommonName, name);
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params
        };
        let [root_key, middle_key, key] = [(); 3].map(|()| KeyPair::generate().unwrap());
        let root = authority("root").self_signed(&root_key).unwrap();
        let issuer = Issuer::new(authority("root"), &root_key);
        let middle = authority("middle").signed_by(&middle_key, &issuer).unwrap();
        let issuer = Issuer::new(authority("middle"), &middle_key);
        let own = CertificateParams::new(["a.test".to_owned()]).unwrap();
        let own = own.signed_by(&key, &issuer).unwrap();
        let files = Files::new();
        fs::write(files.path("chain"), [root.pem(), own.pem(), middle.pem()].concat()).unwrap();
        fs::write(files.path("key"), key.serialize_pem()).unwrap();
        let chain = files.load("chain", "key").unwrap().chain;
        assert_eq!(chain, [own.der().clone(), middle.der().clone(), root.der().clone()]);
    }

    #[test]
    fn what_is_wrong_is_named_with_the_next_step() {
        let files = Files::new();
        let locked =
            "-----BEGIN ENCRYPTED PRIVATE KEY-----\nMIIB\n-----END ENCRYPTED PRIVATE KEY-----";
        let old = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n\
                   MIIB\n-----END RSA PRIVATE KEY-----";
        let half = files.text("admin.pem").len() / 2;
        for (name, text) in [
            ("locked", locked),
            ("old", old),
            ("p521", P521),
            ("half", &files.text("admin.pem")[..half]),
            ("empty", ""),
            ("letter", "good morning"),
        ] {
            fs::write(files.path(name), text).unwrap();
        }
        for (certificate, key, said) in [
            ("none", "admin-key.pem", ["none cannot be read", "No such file"]),
            ("admin.pem", "client-key.pem", ["client-key.pem has", "does not belong"]),
            ("admin.pem", "locked", ["locked has", "openssl pkey"]),
            ("admin.pem", "old", ["old has", "openssl pkey"]),
            ("admin.pem", "p521", ["p521 has", "P-521"]),
            ("admin.pem", "ca.pem", ["ca.pem holds no private key", "certificates"]),
            ("admin.pem", "letter", ["letter holds no private key", "BEGIN"]),
            ("admin-key.pem", "admin-key.pem", ["no certificate", "a private key"]),
            ("half", "admin-key.pem", ["half ends before", "copy"]),
            ("empty", "admin-key.pem", ["empty", "is empty"]),
        ] {
            let error = files.load(certificate, key).unwrap_err();
            assert!(
                said.iter().all(|words| error.contains(words)),
                "{certificate}, {key}: {error}"
            );
        }
    }

    #[test]
    fn a_certificate_is_due_before_it_ends() {
        let life = |days: i64| Life { file: PathBuf::new(), number: 1, from: 0, until: days * DAY };
        for (days, due) in [(6, 2), (90, 18), (7_000, 30)] {
            let life = life(days);
            let left = |left: i64| life.until - left * DAY;
            assert!(!life.is_due(left(due)) && life.is_due(left(due - 1)), "{days}");
            assert_eq!(life.days_left(left(-1)), -1.0);
        }
    }
}
