//! Wraps keys with AES-GCM or AES key wrap under a secret key in a PKCS#11 token, such as a hardware security module.
//!
//! The module is initialized for each operation and finalized afterwards, so a token that was restarted or
//! reconnected needs no special handling.

use crate::KeyProvider;
use crate::settings::{Settings, invalid, read_secret};
use account_keys::CredentialState;
use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::aead::GcmParams;
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::Slot;
use cryptoki::types::AuthPin;
use data_encoding::HEXLOWER;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use storage::{KeyError, NONCE_BYTES, Nonce, ProviderSettings, StoredKey};

pub(crate) const NAME: &str = "pkcs11";
pub(crate) const SETTINGS: &[&str] = &["module", "token", "key", "pin_file", "mechanism"];
const ASSOCIATED_DATA: &[u8] = b"shanraq data key";
const TAG_BITS: u64 = 128;

/// A token's label and a PIN that it rejected. A token locks its PIN after a few failures, so a process that
/// retries must not present that PIN again.
type RejectedPins = Vec<(String, String)>;

/// The lock also serializes operations, because a module's initialization belongs to the whole process.
static REJECTED_PINS: Mutex<RejectedPins> = Mutex::new(Vec::new());

pub(crate) struct Pkcs11Token {
    module: PathBuf,
    token_label: String,
    key_label: String,
    pin_file: PathBuf,
    uses_key_wrap: bool,
}

impl Pkcs11Token {
    pub(crate) fn new(settings: &ProviderSettings) -> Result<Self, KeyError> {
        let settings = Settings::new(settings, SETTINGS)?;
        let uses_key_wrap = match settings.optional("mechanism") {
            None | Some("aes-gcm") => false,
            Some("aes-key-wrap") => true,
            Some(other) => {
                return Err(invalid(
                    "mechanism",
                    format!("{other:?} is not one of aes-gcm and aes-key-wrap"),
                ));
            }
        };
        Ok(Self {
            module: settings.path("module")?,
            token_label: settings.required("token")?.to_owned(),
            key_label: settings.required("key")?.to_owned(),
            pin_file: settings.path("pin_file")?,
            uses_key_wrap,
        })
    }

    /// Runs an operation with the wrapping key, in a session of its own.
    fn with_key(
        &self,
        operation: impl FnOnce(&Session, ObjectHandle) -> Result<Vec<u8>, Error>,
    ) -> Result<Vec<u8>, String> {
        self.with_module(|module, rejected_pins| {
            let session = self.log_in(module, rejected_pins)?;
            operation(&session, self.find_key(&session)?).map_err(describe_error)
        })
    }

    fn with_module<T>(
        &self,
        operation: impl FnOnce(&Pkcs11, &mut RejectedPins) -> Result<T, String>,
    ) -> Result<T, String> {
        let mut rejected_pins = REJECTED_PINS.lock().unwrap_or_else(PoisonError::into_inner);
        let module = self.load_module()?;
        let arguments = CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK);
        module.initialize(arguments).map_err(describe_error)?;
        let result = operation(&module, &mut rejected_pins);
        // The operation's result stands, and the next initialization reports a module that is left unusable.
        let _ = module.finalize();
        result
    }

    /// Loading a module runs its code, so a key file must not make root load what another user can write.
    fn load_module(&self) -> Result<Pkcs11, String> {
        let path = self.module.display();
        let cannot_read = |error| format!("module: cannot read {path}: {error}");
        let resolved = self.module.canonicalize().map_err(cannot_read)?;
        for component in resolved.ancestors() {
            let owner = component.metadata().map_err(cannot_read)?.uid();
            if ![0, rustix::process::geteuid().as_raw()].contains(&owner) {
                return Err(format!(
                    "module: {} must belong to root or to this user",
                    component.display()
                ));
            }
        }
        if resolved.metadata().map_err(cannot_read)?.mode() & 0o022 != 0 {
            return Err(format!(
                "module: {path} is writable by other users; run chmod go-w on it"
            ));
        }
        Pkcs11::new(resolved).map_err(|error| format!("module: cannot load {path}: {error}"))
    }

    fn log_in(&self, module: &Pkcs11, rejected_pins: &mut RejectedPins) -> Result<Session, String> {
        let pin = read_secret("pin_file", &self.pin_file)?;
        let attempt = (self.token_label.clone(), pin.reveal().to_owned());
        let rejection = || {
            format!(
                "pin_file: the token rejected the PIN in {}",
                self.pin_file.display()
            )
        };
        if rejected_pins.contains(&attempt) {
            return Err(rejection());
        }
        // Some devices, such as CloudHSM, refuse read-only sessions.
        let slot = self.find_slot(module)?;
        let session = match module.open_rw_session(slot) {
            Err(Error::Pkcs11(RvError::TokenWriteProtected, _)) => module.open_ro_session(slot),
            session => session,
        };
        let session = session.map_err(describe_error)?;
        match session.login(UserType::User, Some(&AuthPin::from(pin.reveal()))) {
            Ok(()) | Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => Ok(session),
            Err(Error::Pkcs11(RvError::PinIncorrect | RvError::PinInvalid | RvError::PinLenRange, _)) => {
                rejected_pins.push(attempt);
                Err(rejection())
            }
            Err(error) => Err(describe_error(error)),
        }
    }

    fn find_slot(&self, module: &Pkcs11) -> Result<Slot, String> {
        let slots = module.get_slots_with_token().map_err(describe_error)?;
        let has_label = |slot: &Slot| {
            let token = module.get_token_info(*slot);
            token.is_ok_and(|token| token.label() == self.token_label)
        };
        let slot = slots.into_iter().find(has_label);
        slot.ok_or_else(|| "token: no token with this label is present".to_owned())
    }

    fn find_key(&self, session: &Session) -> Result<ObjectHandle, String> {
        let template = [
            Attribute::Class(ObjectClass::SECRET_KEY),
            Attribute::KeyType(KeyType::AES),
            Attribute::Label(self.key_label.clone().into_bytes()),
        ];
        match session.find_objects(&template).map_err(describe_error)?[..] {
            [key] => Ok(key),
            ref keys => Err(format!(
                "key: the token has {} AES keys with the label {:?}, and must have exactly one",
                keys.len(),
                self.key_label
            )),
        }
    }
}

impl KeyProvider for Pkcs11Token {
    fn describe(&self) -> String {
        format!("{NAME} with the token {:?}", self.token_label)
    }

    /// Returns hexadecimal text. With AES-GCM, it holds the nonce, the ciphertext and the tag.
    fn wrap(&self, key: &[u8; 32]) -> Result<String, String> {
        if self.uses_key_wrap {
            let wrapped = self.with_key(|session, handle| aes_key_wrap(session, handle, key))?;
            return Ok(HEXLOWER.encode(&wrapped));
        }
        let wrapped = self.with_key(|session, handle| {
            encrypt_with_nonce(|nonce| session.encrypt(&aes_gcm(nonce)?, handle, key))
        })?;
        Ok(HEXLOWER.encode(&wrapped))
    }

    fn unwrap(&self, wrapped: &str) -> Result<Vec<u8>, String> {
        let mut bytes = HEXLOWER.decode(wrapped.as_bytes()).unwrap_or_default();
        if self.uses_key_wrap {
            return self.with_key(|session, handle| aes_key_unwrap(session, handle, &bytes));
        }
        let parts = bytes.split_first_chunk_mut::<NONCE_BYTES>();
        let (nonce, ciphertext) = parts.ok_or("a wrapped key in the key file is malformed")?;
        self.with_key(|session, handle| session.decrypt(&aes_gcm(nonce)?, handle, ciphertext))
    }

    /// It does not log in: after a change of the PIN, the probes of all processes together would lock the token.
    fn probe(&self, _: &[StoredKey]) -> Result<CredentialState, String> {
        read_secret("pin_file", &self.pin_file)?;
        self.with_module(|module, _| self.find_slot(module))?;
        Ok(CredentialState::Lasting)
    }
}

/// A data key as an object that ends with its session.
fn session_key_template() -> Vec<Attribute> {
    vec![
        Attribute::Class(ObjectClass::SECRET_KEY),
        Attribute::KeyType(KeyType::AES),
        Attribute::Token(false),
        Attribute::Sensitive(false),
        Attribute::Extractable(true),
    ]
}

/// Some tokens allow no readable key objects, and others offer this mechanism only for objects. The result is the same.
fn aes_key_wrap(session: &Session, wrapping_key: ObjectHandle, key: &[u8]) -> Result<Vec<u8>, Error> {
    match session.encrypt(&Mechanism::AesKeyWrap, wrapping_key, key) {
        Err(Error::Pkcs11(RvError::MechanismInvalid | RvError::KeyFunctionNotPermitted, _)) => {
            let mut template = session_key_template();
            template.push(Attribute::Value(key.to_vec()));
            session.wrap_key(
                &Mechanism::AesKeyWrap,
                wrapping_key,
                session.create_object(&template)?,
            )
        }
        result => result,
    }
}

fn aes_key_unwrap(session: &Session, wrapping_key: ObjectHandle, wrapped: &[u8]) -> Result<Vec<u8>, Error> {
    match session.decrypt(&Mechanism::AesKeyWrap, wrapping_key, wrapped) {
        Err(Error::Pkcs11(RvError::MechanismInvalid | RvError::KeyFunctionNotPermitted, _)) => {
            let object = session.unwrap_key(
                &Mechanism::AesKeyWrap,
                wrapping_key,
                wrapped,
                &session_key_template(),
            )?;
            match session.get_attributes(object, &[AttributeType::Value])?.pop() {
                Some(Attribute::Value(key)) => Ok(key),
                _ => Err(Error::InvalidValue),
            }
        }
        result => result,
    }
}

/// Returns the nonce and the ciphertext. Some tokens replace the nonce with their own, and CloudHSM also demands that it starts as zeros.
fn encrypt_with_nonce(encrypt: impl Fn(&mut Nonce) -> Result<Vec<u8>, Error>) -> Result<Vec<u8>, Error> {
    const ZEROS: Nonce = [0; NONCE_BYTES];
    let mut nonce = ZEROS;
    aws_lc_rs::rand::fill(&mut nonce).expect("the system's random generator works");
    let ciphertext = match encrypt(&mut nonce) {
        Err(refusal @ Error::Pkcs11(RvError::MechanismParamInvalid | RvError::ArgumentsBad, _)) => {
            nonce = ZEROS;
            let ciphertext = encrypt(&mut nonce)?;
            // A token that kept the zeros would use one nonce for every key.
            (nonce != ZEROS).then_some(ciphertext).ok_or(refusal)?
        }
        result => result?,
    };
    Ok([&nonce[..], &ciphertext].concat())
}

fn aes_gcm(nonce: &mut Nonce) -> Result<Mechanism<'_>, Error> {
    GcmParams::new(nonce, ASSOCIATED_DATA, TAG_BITS.into()).map(Mechanism::AesGcm)
}

/// Names the function and its return value. The library's own text quotes whole paragraphs of the standard.
fn describe_error(error: Error) -> String {
    match error {
        Error::Pkcs11(value, function) => format!("C_{function:?} returned {value:?}"),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cryptoki::context::Function;

    #[test]
    fn a_token_that_demands_zeros_must_supply_its_own_nonce() {
        for (own_nonce, expected) in [(7, Some([7; NONCE_BYTES + 1].to_vec())), (0, None)] {
            let wrapped = encrypt_with_nonce(|nonce| {
                if *nonce != [0; NONCE_BYTES] {
                    return Err(Error::Pkcs11(
                        RvError::MechanismParamInvalid,
                        Function::EncryptInit,
                    ));
                }
                nonce.fill(own_nonce);
                Ok(vec![7])
            });
            assert_eq!(wrapped.ok(), expected);
        }
    }
}
