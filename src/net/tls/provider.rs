//! The cryptography in use. It is always passed explicitly: the process-wide default belongs to nobody.

use rustls::crypto::CryptoProvider;
use std::sync::Arc;

/// The cryptography in use.
#[expect(deprecated, reason = "only for want of a post-quantum key exchange; see docs/access.md")]
pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
