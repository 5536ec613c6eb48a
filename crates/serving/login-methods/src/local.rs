//! Authentication of local users, who have no identity provider: passwords, second factors and passkeys.

mod attempts;
mod device;
mod passkey;
mod password;
mod recovery;
mod totp;
mod weakness;

pub use attempts::{ClientTrust, LoginAttempts, network_of};
pub use device::KnownDevice;
pub use passkey::{Passkey, PasskeyChallenge, PasskeyError, PasskeyUser, PendingPasskey, RelyingParty};
pub use password::{Hasher, PasswordCheck};
pub use recovery::{NewRecoveryCodes, RecoveryCodes};
pub use totp::{Totp, TotpStep};
pub use weakness::{PASSWORD_LENGTH_MIN, Weakness, find_weakness};
