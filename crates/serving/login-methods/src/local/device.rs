//! Tokens for devices that a user has logged in from before. A device token does not authenticate the user;
//! it only exempts the device from the throttling caused by other clients.

use crate::{MacKey, Seed};
use data_encoding::HEXLOWER;
use ledger::TimestampNs;

const PURPOSE: &str = "known device";
const TOKEN_PREFIX: &str = "shd1";
const LIFETIME_SECONDS: u64 = 180 * 86_400;

/// A device that presented a valid device token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownDevice {
    /// The id under which the device's failures are counted.
    pub id: String,
}

impl KnownDevice {
    /// Issues the token that a device stores in an `HttpOnly` cookie after a login: `shd1_<key
    /// number>_<device id>_<expiry>_<MAC>`. Valid for 180 days.
    #[must_use]
    pub fn issue_token(user: &str, key: &MacKey, seed: &Seed, now: TimestampNs) -> String {
        let id = HEXLOWER.encode(&seed.derive_bytes::<8>(PURPOSE));
        let expiry = (now.0 / 1_000_000_000 + LIFETIME_SECONDS).to_string();
        let mac = HEXLOWER.encode(key.sign(PURPOSE, &[user, &id, &expiry]).as_ref());
        format!("{TOKEN_PREFIX}_{}_{id}_{expiry}_{mac}", key.number)
    }

    /// Returns the device if the token is valid for this user. `find_key` looks up a MAC key by its number.
    pub fn from_token<K: std::ops::Deref<Target = MacKey>>(
        token: &str,
        user: &str,
        now: TimestampNs,
        find_key: impl FnOnce(u32) -> Option<K>,
    ) -> Option<Self> {
        let mut parts = token.split('_');
        let mut next_part = || parts.next();
        let (prefix, key_number, id, expiry, mac) = (
            next_part()?,
            next_part()?,
            next_part()?,
            next_part()?,
            next_part()?,
        );
        let key = find_key(key_number.parse().ok()?)?;
        let mac = HEXLOWER.decode(mac.as_bytes()).ok()?;
        let is_genuine = prefix == TOKEN_PREFIX && key.verify(PURPOSE, &[user, id, expiry], &mac);
        let expires_at_s: u64 = expiry.parse().ok()?;
        (is_genuine && now.0 / 1_000_000_000 < expires_at_s).then(|| Self { id: id.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_token_is_valid_for_its_user_until_it_expires() {
        let key = MacKey::new(2, &[1; 32]);
        let find_key = |number| (number == 2).then_some(&key);
        let now = TimestampNs(1_000_000_000_000);
        let at_expiry = TimestampNs(now.0 + LIFETIME_SECONDS * 1_000_000_000);
        let token = KnownDevice::issue_token("anna", &key, &Seed::from_bytes([4; 32]), now);
        let device = KnownDevice::from_token(&token, "anna", now, find_key).expect("the token is valid");
        assert_eq!(device.id.len(), 16);
        assert_eq!(KnownDevice::from_token(&token, "bert", now, find_key), None);
        assert_eq!(KnownDevice::from_token(&token, "anna", at_expiry, find_key), None);
        let extended_token = token.replace("_15553000_", "_25553000_");
        assert_ne!(extended_token, token);
        assert_eq!(
            KnownDevice::from_token(&extended_token, "anna", at_expiry, find_key),
            None
        );
        assert_eq!(KnownDevice::from_token("", "anna", now, find_key), None);
    }
}
