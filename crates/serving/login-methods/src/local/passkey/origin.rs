//! Parses the public URL at which users open the ledger in a browser, and to which passkeys are bound. Does
//! no I/O.

use crate::IdentityError;

/// An origin in the form that browsers send, and its host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PublicOrigin {
    pub(super) origin: String,
    pub(super) host: String,
}

impl PublicOrigin {
    /// Parses a URL such as `https://ledger.example`, with an optional port. Over plain HTTP, browsers
    /// support passkeys only on `localhost`.
    pub(super) fn parse(text: &str) -> Result<Self, IdentityError> {
        let invalid = |reason: &str| IdentityError::InvalidSetting {
            field: "public_url",
            reason: format!("{reason}: {text}"),
        };
        let (scheme, rest) = text
            .split_once("://")
            .ok_or_else(|| invalid("must begin with https://"))?;
        let (host, port) = match rest.split_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (rest, None),
        };
        let default_port = match scheme {
            "https" => "443",
            "http" if host == "localhost" => "80",
            _ => {
                return Err(invalid(
                    "must begin with https://; http:// is allowed only for localhost",
                ));
            }
        };
        let is_host_byte =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b".-".contains(&byte);
        if host.is_empty() || !host.bytes().all(is_host_byte) {
            return Err(invalid(
                "must be https:// followed by a lower-case host name and an optional port",
            ));
        }
        // Browsers bind passkeys to host names only.
        if host
            .rsplit('.')
            .next()
            .is_some_and(|last| last.parse::<u32>().is_ok())
        {
            return Err(invalid("must use a host name, not an IP address"));
        }
        let is_port = |port: &str| {
            port.parse::<u16>()
                .is_ok_and(|it| it > 0 && it.to_string() == port)
        };
        if port.is_some_and(|port| !is_port(port)) {
            return Err(invalid("must end with its host or a port"));
        }
        let port = port.filter(|port| *port != default_port);
        Ok(Self {
            origin: format!(
                "{scheme}://{host}{}",
                port.map_or_else(String::new, |port| format!(":{port}"))
            ),
            host: host.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_normalized_and_other_urls_are_rejected() {
        let table = [
            ("https://ledger.example", Some("https://ledger.example")),
            ("https://ledger.example:443", Some("https://ledger.example")),
            ("https://ledger.example:8443", Some("https://ledger.example:8443")),
            ("http://localhost:7400", Some("http://localhost:7400")),
            ("https://localhost", Some("https://localhost")),
            ("http://ledger.example", None),
            ("https://Ledger.example", None),
            ("https://ledger.example/", None),
            ("https://ledger.example:0", None),
            ("https://ledger.example:x", None),
            ("https://127.0.0.1:7400", None),
            ("https://[::1]:7400", None),
            ("https://", None),
            ("ledger.example", None),
            ("", None),
        ];
        for (text, expected) in table {
            let origin = PublicOrigin::parse(text).map(|it| it.origin);
            assert_eq!(origin.as_deref().ok(), expected, "{text}");
        }
    }
}
