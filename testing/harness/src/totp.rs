//! An authenticator app (RFC 6238), written independently of the product's verifier.

use aws_lc_rs::hmac;
use data_encoding::BASE32_NOPAD;
use std::time::UNIX_EPOCH;

/// The code for a base32 secret, `step_offset` steps of 30 seconds from now.
pub fn totp_code(secret: &str, step_offset: i64) -> String {
    let now = UNIX_EPOCH.elapsed().expect("the clock is after 1970").as_secs();
    let step = (now / 30).checked_add_signed(step_offset).expect("the step fits");
    let key = BASE32_NOPAD
        .decode(secret.as_bytes())
        .expect("the secret is base32");
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &key);
    let hash = hmac::sign(&key, &step.to_be_bytes());
    let offset = usize::from(hash.as_ref()[19] & 15);
    let truncated = hash.as_ref()[offset..offset + 4]
        .try_into()
        .expect("the slice has four bytes");
    format!("{:06}", (u32::from_be_bytes(truncated) & 0x7fff_ffff) % 1_000_000)
}
