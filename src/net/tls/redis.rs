//! TLS for the Redis ports: whatever certificate the operator has, TLS 1.2 and 1.3, and client
//! certificates if an authority for them is given.

use super::clients::Clients;
use super::credentials::Credentials;
use super::provider::provider;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{Error, ServerConfig};
use std::sync::{Arc, PoisonError, RwLock};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{Accept, TlsAcceptor};

/// Speaks TLS with Redis clients. Renewed certificates are good for those that connect from then
/// on.
#[derive(Clone)]
pub struct RedisAcceptor(Arc<RwLock<TlsAcceptor>>);

impl RedisAcceptor {
    /// With these certificates. If there are authorities among them, a client must show a
    /// certificate that one of them signed.
    ///
    /// # Errors
    /// When they cannot be used.
    pub fn new(credentials: &Credentials) -> Result<Self, Error> {
        Ok(Self(Arc::new(RwLock::new(acceptor(credentials)?))))
    }

    /// Takes these from now on.
    ///
    /// # Errors
    /// When they cannot be used; then it goes on with those that it has.
    pub fn renew(&self, credentials: &Credentials) -> Result<(), Error> {
        let renewed = acceptor(credentials)?;
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = renewed;
        Ok(())
    }

    /// Begins a client's handshake.
    pub fn accept<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> Accept<S> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).accept(stream)
    }
}

/// All of it is made anew, the memory of earlier sessions too: nobody resumes one that an authority
/// let in which is trusted no more.
fn acceptor(credentials: &Credentials) -> Result<TlsAcceptor, Error> {
    let builder = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13, &TLS12])?;
    let builder = if credentials.authorities.is_empty() {
        builder.with_no_client_auth()
    } else {
        builder.with_client_cert_verifier(Arc::new(Clients::new(credentials)?))
    };
    // That they belong together is known; rustls could not tell it of X.509 version 1.
    let key = provider().key_provider.load_private_key(credentials.key.clone_key())?;
    let shown = SingleCertAndKey::from(CertifiedKey::new(credentials.chain.clone(), key));
    let config = builder.with_cert_resolver(Arc::new(shown));
    Ok(TlsAcceptor::from(Arc::new(config)))
}
