//! What is read from a certificate besides what rustls checks: whose it is, who signed it and how, and
//! until when it is good (RFC 5280, section 4.1).

use rustls::pki_types::SubjectPublicKeyInfoDer;
use yasna::{ASN1Result, BERReader, BERReaderSeq};

const VERSION: u8 = 0xa0;
const UTC_TIME: u8 = 0x17;

/// See the module's first lines.
#[derive(Debug)]
pub(super) struct Facts {
    /// It has no extensions, and webpki does not read it.
    pub(super) is_version_1: bool,
    /// The name of who signed it, as it stands there.
    pub(super) issuer: Vec<u8>,
    /// Its own.
    pub(super) subject: Vec<u8>,
    /// From when on it is good, seconds since 1970.
    pub(super) from: i64,
    /// Until when.
    pub(super) until: i64,
    pub(super) key: SubjectPublicKeyInfoDer<'static>,
    pub(super) seal: Seal,
}

/// What its issuer has signed, and how.
#[derive(Debug)]
pub(super) struct Seal {
    pub(super) body: Vec<u8>,
    /// As it stands in the body, without its tag and length.
    pub(super) algorithm: Vec<u8>,
    pub(super) signature: Vec<u8>,
}

impl Facts {
    /// Those of a certificate in DER; `None` if it is none.
    pub(super) fn read(der: &[u8]) -> Option<Self> {
        let (body, signature) = yasna::parse_der(der, |certificate| {
            certificate.read_sequence(|parts| {
                let (body, _algorithm) = (parts.next().read_der()?, parts.next().read_der()?);
                Ok((body, parts.next().read_bitvec_bytes()?.0))
            })
        })
        .ok()?;
        let read = |parts: &mut BERReaderSeq<'_, '_>| Self::read_body(parts, &body, signature);
        yasna::parse_der(&body, |body| body.read_sequence(read)).ok()
    }

    pub(super) fn of_version_1(der: &[u8]) -> Option<Self> {
        Self::read(der).filter(|facts| facts.is_version_1)
    }

    fn read_body(
        parts: &mut BERReaderSeq<'_, '_>,
        body: &[u8],
        signature: Vec<u8>,
    ) -> ASN1Result<Self> {
        // The first version has no number.
        let has_version = parts.next().read_der()?.first() == Some(&VERSION);
        if has_version {
            parts.next().read_der()?;
        }
        let algorithm = parts.next().read_tagged_der()?.value().to_vec();
        let issuer = parts.next().read_der()?;
        let times =
            |times: &mut BERReaderSeq<'_, '_>| Ok((time(times.next())?, time(times.next())?));
        let (from, until) = parts.next().read_sequence(times)?;
        let (subject, key) = (parts.next().read_der()?, parts.next().read_der()?.into());
        let mut is_version_1 = !has_version;
        while parts.read_optional(|part| part.read_der())?.is_some() {
            is_version_1 = false;
        }
        let seal = Seal { body: body.to_vec(), algorithm, signature };
        Ok(Self { is_version_1, issuer, subject, from, until, key, seal })
    }
}

fn time(reader: BERReader<'_, '_>) -> ASN1Result<i64> {
    let der = reader.read_der()?;
    if der.first() == Some(&UTC_TIME) {
        let time = yasna::parse_der(&der, |time| time.read_utctime())?;
        return Ok(time.datetime().unix_timestamp());
    }
    let time = yasna::parse_der(&der, |time| time.read_generalized_time())?;
    Ok(time.datetime().unix_timestamp())
}
