//! `cert`: makes certificates, and looks at them. Needs no cluster.

use crate::answer::{Answer, Trouble, print, print_json, say};
use crate::args::{Cert, Check, Issue};
use eraft::net::tls::{CA_CERTIFICATE, CA_KEY, Credentials, Role, create_ca, issue};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

/// Makes an authority or a certificate, or checks one.
pub(crate) fn run(cert: &Cert, certs: Option<&Path>, as_json: bool) -> Result<Answer, Trouble> {
    let made = match cert {
        Cert::Init { folder } => {
            let folder = place(folder.as_deref(), certs)?;
            tell_of_kept(&folder.join(CA_CERTIFICATE), &folder.join(CA_KEY));
            create_ca(&folder).map_err(|error| Trouble::new(error.to_string()))?;
            [folder.join(CA_CERTIFICATE), folder.join(CA_KEY)]
        }
        Cert::Check(asked) => return check(asked, as_json),
        Cert::Issue(asked) => {
            let folder = place(asked.folder.as_deref(), certs)?;
            let out = asked.out.clone().unwrap_or_else(|| folder.clone());
            let role = role(asked);
            let stem = role.file_stem();
            let made = [out.join(format!("{stem}.pem")), out.join(format!("{stem}-key.pem"))];
            tell_of_kept(&made[0], &made[1]);
            issue(&folder, role, &out).map_err(|error| Trouble::new(error.to_string()))?;
            let [own, beside] = [&folder, &out]
                .map(|it| fs::read_to_string(it.join(CA_CERTIFICATE)).unwrap_or_default());
            if !beside.contains(own.trim()) {
                say(&format!(
                    "the {CA_CERTIFICATE} in {} stays as it was, and differs from the one that has signed",
                    out.display()
                ));
            }
            made
        }
    };
    let names = made.map(|path| path.display().to_string());
    if as_json {
        print_json(&json!({ "certificate": names[0], "key": names[1] }))?;
    } else {
        print(format!("made {} and {}", names[0], names[1]))?;
    }
    Ok(Answer::Yes)
}

/// Whoever replaces a key that has leaked must not take the old one for new.
fn tell_of_kept(certificate: &Path, key: &Path) {
    if key.exists() && !certificate.exists() {
        say(&format!(
            "{} is there already, and is used again; for a new key, remove it and the certificate",
            key.display()
        ));
    }
}

fn check(asked: &Check, as_json: bool) -> Result<Answer, Trouble> {
    let key = asked.key.as_ref().unwrap_or(&asked.certificate);
    let loaded = Credentials::load(&asked.certificate, key, asked.ca.as_deref());
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let now = i64::try_from(now).unwrap_or(i64::MAX);
    let lives = loaded.as_ref().map_or(&[][..], |loaded| loaded.lives());
    let trouble = match &loaded {
        Err(error) => Some(error.to_string()),
        Ok(loaded) if !loaded.is_good(now) => {
            Some(format!("{} has ended, or is not good yet", asked.certificate.display()))
        }
        Ok(_) => None,
    };
    if as_json {
        let certificates = lives.iter().map(|life| {
            json!({ "file": life.file, "number": life.number, "days_left": life.days_left(now) })
        });
        let certificates: Vec<_> = certificates.collect();
        let good = trouble.is_none();
        print_json(&json!({ "good": good, "reason": trouble, "certificates": certificates }))?;
        return Ok(Answer::of(good));
    }
    for life in lives {
        let (file, left) = (life.file.display(), life.days_left(now));
        print(format!("certificate {} in {file}: {left:.1} days left", life.number))?;
    }
    if let Some(trouble) = &trouble {
        say(trouble);
    }
    Ok(Answer::of(trouble.is_none()))
}

fn place(folder: Option<&Path>, certs: Option<&Path>) -> Result<PathBuf, Trouble> {
    let place = folder.or(certs).map(Path::to_owned);
    place.ok_or_else(|| Trouble::new("which folder? `eraftctl cert init DIR`, or --certs DIR"))
}

fn role(asked: &Issue) -> Role {
    match (asked.role.node, asked.role.admin) {
        (Some(node), _) => Role::Node(node),
        (None, true) => Role::Admin,
        (None, false) => Role::Client,
    }
}
