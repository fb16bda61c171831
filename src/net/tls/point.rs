//! A private key on a curve may leave out its public point (RFC 5915, section 3), and those of Java do. `ring` wants it,
//! and checks that it fits. The certificate has it.

use super::facts::Facts;
use super::provider::provider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use yasna::{ASN1Result, Tag};

/// The key with the point of the one among these certificates that is its own; as it was, if that is of no use.
pub(super) fn completed(
    key: PrivateKeyDer<'static>,
    certificates: &[CertificateDer<'_>],
) -> PrivateKeyDer<'static> {
    let loads =
        |key: &PrivateKeyDer<'_>| provider().key_provider.load_private_key(key.clone_key()).is_ok();
    let Some(secret) = secret_of(&key).ok().filter(|_| !loads(&key)) else { return key };
    let mut tries = certificates.iter().filter_map(|it| with_point(&secret, it));
    tries.find(loads).unwrap_or(key)
}

fn secret_of(key: &PrivateKeyDer<'_>) -> ASN1Result<Vec<u8>> {
    match key {
        PrivateKeyDer::Pkcs8(_) => octets_at(2, key.secret_der()).and_then(|it| octets_at(1, &it)),
        _ => octets_at(1, key.secret_der()),
    }
}

/// The octet string behind so many parts of a sequence.
fn octets_at(place: usize, der: &[u8]) -> ASN1Result<Vec<u8>> {
    yasna::parse_der(der, |all| {
        all.read_sequence(|parts| {
            (0..place).try_for_each(|_| parts.next().read_der().map(drop))?;
            let octets = parts.next().read_bytes()?;
            while parts.read_optional(|part| part.read_der())?.is_some() {}
            Ok(octets)
        })
    })
}

fn with_point(secret: &[u8], certificate: &CertificateDer<'_>) -> Option<PrivateKeyDer<'static>> {
    let point = yasna::parse_der(&Facts::read(certificate)?.key, |key| {
        key.read_sequence(|parts| parts.next().read_der().and_then(|_| parts.next().read_der()))
    });
    let point = point.ok()?;
    let der = yasna::construct_der(|key| {
        key.write_sequence(|parts| {
            parts.next().write_u8(1);
            parts.next().write_bytes(secret);
            parts.next().write_tagged(Tag::context(1), |part| part.write_der(&point));
        });
    });
    Some(PrivateKeyDer::Sec1(der.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384};

    #[test]
    fn a_key_without_its_point_gets_that_of_its_own_certificate() {
        for curve in [&PKCS_ECDSA_P256_SHA256, &PKCS_ECDSA_P384_SHA384] {
            let pairs = [(); 2].map(|()| KeyPair::generate_for(curve).unwrap());
            let signed = |pair| CertificateParams::default().self_signed(pair).unwrap().into();
            let certificates = pairs.each_ref().map(signed);
            let secret = secret_of(&PrivateKeyDer::Pkcs8(pairs[1].serialize_der().into())).unwrap();
            let bare = PrivateKeyDer::Sec1(yasna::encode_der(&(1_u32, secret)).into());
            let loads = |certificates| {
                let key = completed(bare.clone_key(), certificates);
                provider().key_provider.load_private_key(key).is_ok()
            };
            assert!(loads(&certificates[..]) && !loads(&certificates[..1]));
        }
    }
}
