//! Whose certificate a Redis port accepts: what webpki does, and two kinds that it refuses and that recipes for Redis
//! make. Like webpki, it believes an authority whatever its own certificate says of its use and its life.
//!
//! - An authority's own, as where one self-signed certificate serves for everything. Who has that key could issue
//!   any other.
//! - One of X.509 version 1 that an authority has signed itself. `openssl x509 -req` makes these before OpenSSL 3.2,
//!   also in Redis' `gen-test-certs.sh`. It has no extensions, so its signature and its life are all there is to check.

use super::config::verifier_error;
use super::credentials::Credentials;
use super::facts::Facts;
use super::provider::provider;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use std::sync::Arc;
use webpki::RawPublicKeyEntity;

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Clients {
    webpki: Arc<dyn ClientCertVerifier>,
    algorithms: WebPkiSupportedAlgorithms,
    /// Those that may vouch for any name: what limits others is left to webpki.
    authorities: Vec<(CertificateDer<'static>, Facts)>,
}

impl Clients {
    pub(super) fn new(credentials: &Credentials) -> Result<Self, Error> {
        let roots = credentials.roots();
        let authorities = (credentials.authorities.iter().zip(&roots.roots))
            .filter(|(_, root)| root.name_constraints.is_none())
            .filter_map(|(authority, _)| Some((authority.clone(), Facts::read(authority)?)))
            .collect();
        let webpki = WebPkiClientVerifier::builder_with_provider(roots, provider()).build();
        let algorithms = provider().signature_verification_algorithms;
        Ok(Self { webpki: webpki.map_err(verifier_error)?, algorithms, authorities })
    }

    fn is_authority(&self, certificate: &CertificateDer<'_>) -> bool {
        self.authorities.iter().any(|(authority, _)| authority == certificate)
    }

    fn has_signed(&self, Facts { issuer, seal, .. }: &Facts) -> bool {
        let named =
            || self.algorithms.all.iter().filter(|it| *it.signature_alg_id() == seal.algorithm);
        let mut issuers = self.authorities.iter().filter(|(_, facts)| facts.subject == *issuer);
        issuers.any(|(_, signer)| is_signed_by(signer, named(), &seal.body, &seal.signature))
    }
}

impl ClientCertVerifier for Clients {
    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let facts = match Facts::read(certificate) {
            Some(facts) if self.is_authority(certificate) => facts,
            Some(facts) if facts.is_version_1 && self.has_signed(&facts) => facts,
            Some(facts) if facts.is_version_1 => return Err(CertificateError::UnknownIssuer.into()),
            _ => return self.webpki.verify_client_cert(certificate, intermediates, now),
        };
        match now.as_secs().cast_signed() {
            now if now < facts.from => Err(CertificateError::NotValidYet.into()),
            now if now > facts.until => Err(CertificateError::Expired.into()),
            _ => Ok(ClientCertVerified::assertion()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(facts) = Facts::of_version_1(certificate) else {
            return self.webpki.verify_tls12_signature(message, certificate, signed);
        };
        let schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let algorithms = schemes.flat_map(|(_, algorithms)| *algorithms);
        is_signed_by(&facts, algorithms, message, signed.signature())
            .then(HandshakeSignatureValid::assertion)
            .ok_or_else(|| CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match Facts::of_version_1(certificate) {
            Some(Facts { key, .. }) => {
                verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
            }
            None => self.webpki.verify_tls13_signature(message, certificate, signed),
        }
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.webpki.root_hint_subjects()
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

/// Whether a certificate's key has made this signature, by one of these algorithms.
fn is_signed_by<'a>(
    signer: &Facts,
    mut algorithms: impl Iterator<Item = &'a &'static dyn SignatureVerificationAlgorithm>,
    message: &[u8],
    signature: &[u8],
) -> bool {
    RawPublicKeyEntity::try_from(&signer.key).is_ok_and(|key| {
        algorithms.any(|algorithm| key.verify_signature(*algorithm, message, signature).is_ok())
    })
}
