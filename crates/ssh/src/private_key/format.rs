//! Reads private keys in the formats of `ssh-keygen` and OpenSSL, and writes them for storage and for `ssh`.

use aws_lc_rs::encoding::{AsBigEndian, AsDer};
use aws_lc_rs::rsa::{self, KeyPairComponents, PublicKeyComponents};
use aws_lc_rs::signature::{EcdsaKeyPair, Ed25519KeyPair, KeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use der::{AnyRef, Decode};
use hyperion_vault_engine::{EngineError, pem};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use ssh_key::private::{
    EcdsaKeypair, EcdsaPrivateKey, Ed25519Keypair, Ed25519PrivateKey, KeypairData, RsaKeypair, RsaPrivateKey,
};
use ssh_key::public::{EcdsaPublicKey, Ed25519PublicKey, RsaPublicKey};
use ssh_key::{LineEnding, Mpint};
use zeroize::Zeroizing;

use super::{Curve, P256, P384, P521, Pair, PrivateKey, failed};

/// Fits RSA-8192, the largest key of aws-lc-rs.
const PEM_BYTES_MAX: usize = 8_192;

/// A private key in a row or a response.
pub(crate) struct KeyText(pub(crate) Zeroizing<String>);

impl Serialize for KeyText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for KeyText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<KeyText, D::Error> {
        String::deserialize(deserializer).map(Zeroizing::new).map(KeyText)
    }
}

impl PrivateKey {
    /// Parses PEM with an OpenSSH, PKCS #8, PKCS #1 or SEC 1 key.
    pub fn parse(text: &str) -> Result<PrivateKey, EngineError> {
        let bytes = (text.len() <= PEM_BYTES_MAX).then(|| pem::find(text, "PRIVATE KEY")).flatten();
        let pair = bytes.and_then(|bytes| from_openssh(&bytes).or_else(|| from_der(&bytes)));
        if pair.as_ref().is_some_and(has_small_scalar) {
            return Err(EngineError::invalid(
                "private_key is too small a number to be random: generate a new key",
            ));
        }
        pair.map(PrivateKey).ok_or_else(|| {
            EngineError::invalid(
                "unable to parse private_key: send an Ed25519 or ECDSA key or an RSA key of 2048 to 8192 bits, as PEM \
                 without a passphrase",
            )
        })
    }

    pub fn to_openssh(&self) -> Result<Zeroizing<String>, EngineError> {
        let data = to_keypair_data(&self.0).ok_or_else(|| failed(()))?;
        ssh_key::PrivateKey::try_from(data).and_then(|key| key.to_openssh(LineEnding::LF)).map_err(failed)
    }

    /// Returns PKCS #8 in base64.
    pub(crate) fn to_stored(&self) -> Result<KeyText, EngineError> {
        let text = match &self.0 {
            Pair::Ed25519(pair) => STANDARD.encode(pair.to_pkcs8v1().map_err(failed)?),
            Pair::Ecdsa(_, pair) => STANDARD.encode(pair.to_pkcs8v1().map_err(failed)?),
            Pair::Rsa(pair) => STANDARD.encode(pair.as_der().map_err(failed)?.as_ref()),
        };
        Ok(KeyText(Zeroizing::new(text)))
    }

    pub(crate) fn from_stored(text: &KeyText) -> Result<PrivateKey, EngineError> {
        pem::decode(&text.0).and_then(|der| from_der(&der)).map(PrivateKey).ok_or_else(|| failed(()))
    }
}

/// The parser of OpenSSH's format refuses such a key, but those of the other formats accept it.
fn has_small_scalar(pair: &Pair) -> bool {
    let Pair::Ecdsa(_, pair) = pair else { return false };
    let Ok(scalar) = pair.private_key().as_be_bytes() else { return true };
    let scalar: &[u8] = scalar.as_ref();
    scalar.iter().skip_while(|byte| **byte == 0).count() < EcdsaPrivateKey::<32>::MIN_SIZE
}

fn on_any_curve(parse: impl Fn(&Curve) -> Option<EcdsaKeyPair>) -> Option<Pair> {
    [&P256, &P384, &P521].into_iter().find_map(|curve| Some(Pair::Ecdsa(curve, parse(curve)?)))
}

fn from_der(der: &[u8]) -> Option<Pair> {
    let rsa = rsa::KeyPair::from_pkcs8(der).or_else(|_| rsa::KeyPair::from_der(der)).map(Pair::Rsa);
    let pair = rsa.or_else(|_| Ed25519KeyPair::from_pkcs8(der).map(Pair::Ed25519)).ok();
    pair.or_else(|| on_any_curve(|curve| EcdsaKeyPair::from_private_key_der(curve.signing, der).ok()))
}

fn from_openssh(bytes: &[u8]) -> Option<Pair> {
    match ssh_key::PrivateKey::from_bytes(bytes).ok()?.key_data() {
        KeypairData::Ed25519(pair) => {
            Ed25519KeyPair::from_seed_and_public_key(pair.private.as_ref(), &pair.public.0)
                .ok()
                .map(Pair::Ed25519)
        }
        KeypairData::Ecdsa(pair) => on_any_curve(|curve| {
            EcdsaKeyPair::from_private_key_and_public_key(
                curve.signing,
                pair.private_key_bytes(),
                pair.public_key_bytes(),
            )
            .ok()
        }),
        KeypairData::Rsa(pair) => {
            let public = pair.public();
            let private = pair.private();
            let [n, e, d, p, q, inverse] =
                [public.n(), public.e(), private.d(), private.p(), private.q(), private.iqmp()]
                    .map(Mpint::as_bytes);
            let dp = crt_exponent(d, p);
            let dq = crt_exponent(d, q);
            let public_key = PublicKeyComponents { n, e };
            let numbers = KeyPairComponents {
                public_key,
                d,
                p,
                q,
                dP: dp.as_slice(),
                dQ: dq.as_slice(),
                qInv: inverse,
            };
            rsa::KeyPair::from_components(&numbers).ok().map(Pair::Rsa)
        }
        _ => None,
    }
}

/// Returns `d mod (prime - 1)`, which OpenSSH's format omits, by long division without branches on the numbers.
/// aws-lc verifies the result. All are big-endian.
fn crt_exponent(d: &[u8], prime: &[u8]) -> Zeroizing<Vec<u8>> {
    let mut divisor = Zeroizing::new([&[0], prime].concat());
    if let Some(last) = divisor.last_mut() {
        *last &= !1;
    }
    let mut rest = Zeroizing::new(vec![0_u8; divisor.len()]);
    let mut reduced = rest.clone();
    for mut carry in d.iter().flat_map(|byte| (0..8).rev().map(move |shift| (byte >> shift) & 1)) {
        let mut borrow = false;
        for ((rest, reduced), divisor) in rest.iter_mut().zip(reduced.iter_mut()).zip(divisor.iter()).rev() {
            (*rest, carry) = ((*rest << 1) | carry, *rest >> 7);
            (*reduced, borrow) = rest.borrowing_sub(*divisor, borrow);
        }
        let kept = u8::from(borrow).wrapping_neg();
        for (rest, reduced) in rest.iter_mut().zip(reduced.iter()) {
            *rest = (*rest & kept) | (reduced & !kept);
        }
    }
    rest
}

fn to_keypair_data(pair: &Pair) -> Option<KeypairData> {
    Some(match pair {
        Pair::Ed25519(pair) => KeypairData::Ed25519(Ed25519Keypair {
            public: Ed25519PublicKey::try_from(pair.public_key().as_ref()).ok()?,
            private: Ed25519PrivateKey::try_from(pair.seed().ok()?.as_be_bytes().ok()?.as_ref()).ok()?,
        }),
        Pair::Ecdsa(_, pair) => {
            let scalar = pair.private_key().as_be_bytes().ok()?;
            let scalar: &[u8] = scalar.as_ref();
            KeypairData::Ecdsa(match EcdsaPublicKey::from_sec1_bytes(pair.public_key().as_ref()).ok()? {
                EcdsaPublicKey::NistP256(public) => {
                    EcdsaKeypair::NistP256 { public, private: (*scalar.first_chunk::<32>()?).into() }
                }
                EcdsaPublicKey::NistP384(public) => {
                    EcdsaKeypair::NistP384 { public, private: (*scalar.first_chunk::<48>()?).into() }
                }
                EcdsaPublicKey::NistP521(public) => {
                    EcdsaKeypair::NistP521 { public, private: (*scalar.first_chunk::<66>()?).into() }
                }
            })
        }
        Pair::Rsa(pair) => {
            let pkcs8 = pair.as_der().ok()?;
            let [_version, _algorithm, pkcs1] = sequence(pkcs8.as_ref())?;
            let [_version, n, e, d, p, q, _dp, _dq, inverse] = sequence(pkcs1)?;
            let [n, e, d, p, q, inverse] =
                [n, e, d, p, q, inverse].map(|number| Mpint::from_bytes(number).ok());
            let private = RsaPrivateKey::new(d?, inverse?, p?, q?).ok()?;
            KeypairData::Rsa(RsaKeypair::new(RsaPublicKey::new(e?, n?).ok()?, private).ok()?)
        }
    })
}

/// Returns the contents of the first `N` elements of a DER sequence.
pub(super) fn sequence<const N: usize>(der: &[u8]) -> Option<[&[u8]; N]> {
    Some(Vec::<AnyRef<'_>>::from_der(der).ok()?.first_chunk::<N>()?.map(AnyRef::value))
}
