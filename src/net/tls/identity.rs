//! Who a program is towards a cluster: a role's certificate and key, and the authorities it trusts.

use super::credentials::{Credentials, FileError};
use super::issue::CA_CERTIFICATE;
use super::provider::provider;
use super::role::Role;
use super::verify::certificate_names;
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Why certificates could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A file is missing or no good.
    #[error(
        "{0}. Certificates are made by `eraftctl cert init` and `eraftctl cert issue`, and must be readable by this user"
    )]
    File(#[from] FileError),
    /// The certificate is somebody else's.
    #[error("{path} does not name {role}: issue one that does with `eraftctl cert issue`")]
    OtherRole {
        /// The file.
        path: PathBuf,
        /// What was asked for.
        role: Role,
    },
    /// No authority that it trusts has signed the certificate.
    #[error(
        "{path} is not from an authority in {CA_CERTIFICATE} ({error}): add that authority at all nodes first"
    )]
    Foreign {
        /// The file.
        path: PathBuf,
        /// What rustls says.
        error: rustls::Error,
    },
}

/// See the module's first line.
#[derive(Clone)]
pub struct Identity {
    role: Role,
    credentials: Arc<Credentials>,
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity").field("role", &self.role).finish_non_exhaustive()
    }
}

impl AsRef<Credentials> for Identity {
    fn as_ref(&self) -> &Credentials {
        &self.credentials
    }
}

impl Identity {
    /// Loads `ca.pem` and the role's certificate and key from `dir`.
    ///
    /// # Errors
    /// When one of the files is missing or no good, or the certificate names another role.
    pub fn load(dir: &Path, role: Role) -> Result<Self, IdentityError> {
        let path = dir.join(format!("{}.pem", role.file_stem()));
        let key = dir.join(format!("{}-key.pem", role.file_stem()));
        let credentials = Credentials::load(&path, &key, Some(&dir.join(CA_CERTIFICATE)))?;
        if !certificate_names(&credentials.chain, role) {
            return Err(IdentityError::OtherRole { path, role });
        }
        Ok(Self { role, credentials: Arc::new(credentials) })
    }

    /// What it is.
    #[must_use]
    pub fn role(&self) -> Role {
        self.role
    }

    /// Whether those who trust the same authorities would let it in. Its own dates are left aside.
    ///
    /// # Errors
    /// Why not.
    pub fn check_authority(&self) -> Result<(), IdentityError> {
        let ([own, between @ ..], [life, ..]) =
            (&self.credentials.chain[..], self.credentials.lives())
        else {
            return Ok(());
        };
        let now = UnixTime::now().as_secs().cast_signed().max(life.from).min(life.until);
        let now = UnixTime::since_unix_epoch(Duration::from_secs(now.cast_unsigned()));
        let verified =
            self.client_verifier().and_then(|it| it.verify_client_cert(own, between, now));
        verified
            .map(drop)
            .map_err(|error| IdentityError::Foreign { path: life.file.clone(), error })
    }

    pub(super) fn client_verifier(&self) -> Result<Arc<dyn ClientCertVerifier>, rustls::Error> {
        let builder = WebPkiClientVerifier::builder_with_provider(self.roots(), provider());
        builder.build().map_err(|error| rustls::Error::General(error.to_string()))
    }

    pub(super) fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.credentials.chain.clone()
    }

    pub(super) fn key(&self) -> PrivateKeyDer<'static> {
        self.credentials.key.clone_key()
    }

    pub(super) fn roots(&self) -> Arc<RootCertStore> {
        self.credentials.roots()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::NodeId;
    use crate::net::tls::{IssueError, create_ca, issue};
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn what_is_issued_loads_and_keys_are_private() {
        let dir = tempfile::tempdir().unwrap();
        let (ca, out) = (dir.path().join("ca"), dir.path().join("out"));
        create_ca(&ca).unwrap();
        for role in [Role::Node(NodeId(1)), Role::Admin, Role::Client] {
            issue(&ca, role, &out).unwrap();
            assert_eq!(Identity::load(&out, role).unwrap().role(), role);
        }
        for key in [ca.join("ca-key.pem"), out.join("node-1-key.pem"), out.join("admin-key.pem")] {
            assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600, "{key:?}");
        }
        assert!(!out.join("ca-key.pem").exists(), "the authority's key stays where it is");
        assert!(matches!(create_ca(&ca), Err(IssueError::Exists(_))));
        assert!(matches!(issue(&ca, Role::Admin, &out), Err(IssueError::Exists(_))));
        assert!(matches!(
            issue(&out, Role::Node(NodeId(2)), &out),
            Err(IssueError::NoAuthority(_))
        ));
    }

    #[test]
    fn what_is_wrong_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path();
        create_ca(path).unwrap();
        let one = Role::Node(NodeId(1));
        let missing = Identity::load(path, one).unwrap_err().to_string();
        assert!(missing.contains("node-1.pem") && missing.contains("cert issue"), "{missing}");

        issue(path, one, path).unwrap();
        issue(path, Role::Node(NodeId(2)), path).unwrap();
        fs::copy(path.join("node-1.pem"), path.join("admin.pem")).unwrap();
        fs::copy(path.join("node-1-key.pem"), path.join("admin-key.pem")).unwrap();
        let other = Identity::load(path, Role::Admin).unwrap_err();
        assert!(matches!(other, IdentityError::OtherRole { role: Role::Admin, .. }), "{other}");

        fs::copy(path.join("node-2-key.pem"), path.join("node-1-key.pem")).unwrap();
        let mixed = Identity::load(path, one).unwrap_err();
        assert!(mixed.to_string().contains("node-1-key.pem has"), "{mixed}");

        fs::write(path.join("node-2.pem"), "rubbish").unwrap();
        let rubbish = Identity::load(path, Role::Node(NodeId(2))).unwrap_err().to_string();
        assert!(rubbish.contains("node-2.pem"), "{rubbish}");
    }
}
