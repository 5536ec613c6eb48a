//! The request bodies of login operations. Type names and doc comments are published in the OpenAPI
//! specification.

use api::error::ApiError;
use api::rest::body::Path;
use api_types::values::{RawObject, ShortText};
use gateway::login::{CredentialUpdate, PasskeyResponse, PasswordLogin};
use schemars::JsonSchema;
use serde::Deserialize;

/// A password login.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Login {
    /// The user name.
    name: ShortText,
    /// The user's password.
    password: ShortText,
    /// The authenticator app's current code, or a recovery code. Required if the user has an app.
    code: Option<ShortText>,
    /// The `question` from `beginPasskeyLogin` for this user. Send it with `answer` instead of `code`.
    question: Option<String>,
    /// The browser's WebAuthn response: `PublicKeyCredential.toJSON()`.
    answer: Option<RawObject>,
    /// The device token from an earlier login. It exempts this device from delays caused by other clients'
    /// failures.
    device: Option<ShortText>,
}

impl TryFrom<Login> for PasswordLogin {
    type Error = ApiError;

    fn try_from(body: Login) -> Result<Self, ApiError> {
        Ok(Self {
            name: body.name.0,
            password: body.password.0,
            code: body.code.map(String::from),
            passkey: optional_passkey(body.question, body.answer)?,
            device_token: body.device.map(String::from),
        })
    }
}

/// Your new login credentials.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetOwnLogin {
    /// A new password of at least 12 characters. If omitted, the password is unchanged.
    password: Option<ShortText>,
    /// Required if you have a password, unless you are using a new invitation.
    current_password: Option<ShortText>,
    /// The current code of your existing authenticator app, if you have one.
    current_code: Option<ShortText>,
    /// The `question` from `beginPasskeyLogin` for your name. Send it with `answer` instead of
    /// `current_code`.
    question: Option<String>,
    /// The browser's WebAuthn response: `PublicKeyCredential.toJSON()`.
    answer: Option<RawObject>,
    /// The `factor` from `beginOwnFactor`, to switch to that authenticator app.
    factor: Option<String>,
    /// The current code of the new authenticator app.
    code: Option<ShortText>,
}

impl TryFrom<SetOwnLogin> for CredentialUpdate {
    type Error = ApiError;

    fn try_from(body: SetOwnLogin) -> Result<Self, ApiError> {
        Ok(Self {
            password: body.password.map(String::from),
            current_password: body.current_password.map(String::from),
            current_code: body.current_code.map(String::from),
            passkey: optional_passkey(body.question, body.answer)?,
            totp_enrollment: body.factor,
            code: body.code.map(String::from),
        })
    }
}

/// A request to start a passkey login.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BeginPasskeyLogin {
    /// The user name, if the passkey is a second factor for a password. Omit it for a passwordless login.
    pub name: Option<ShortText>,
}

/// A passkey login.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LoginWithPasskey {
    /// The `question` value that was returned with the WebAuthn options.
    pub question: String,
    /// The browser's WebAuthn response: `PublicKeyCredential.toJSON()`.
    pub answer: RawObject,
}

/// A passkey that your device created.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateOwnPasskey {
    /// The `question` value that was returned with the WebAuthn options.
    pub question: String,
    /// The browser's WebAuthn response: `PublicKeyCredential.toJSON()`.
    pub answer: RawObject,
    /// A display name for the passkey.
    pub name: Option<ShortText>,
}

/// A command-line client's single sign-on ticket.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RedeemTicket {
    /// The ticket that the browser was redirected with.
    pub ticket: String,
    /// The verifier whose SHA-256 hash was sent as the challenge.
    pub word: ShortText,
}

pub(super) fn passkey_response(question: String, answer: RawObject) -> PasskeyResponse {
    PasskeyResponse {
        encrypted_state: question,
        response: answer.0,
    }
}

/// The passkey response that may accompany a password. Its two fields must be given together.
fn optional_passkey(
    question: Option<String>,
    answer: Option<RawObject>,
) -> Result<Option<PasskeyResponse>, ApiError> {
    let missing_field = |name| Err(Path::Key(&Path::Root, name).invalid("is missing"));
    match (question, answer) {
        (Some(question), Some(answer)) => Ok(Some(passkey_response(question, answer))),
        (None, None) => Ok(None),
        (None, Some(_)) => missing_field("question"),
        (Some(_), None) => missing_field("answer"),
    }
}
