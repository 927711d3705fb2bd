//! Reads certificate authorities, and describes the expiry of a certificate.

use std::path::Path;

use synod::rpc::client::Authorities;

pub(crate) const DAY_SECONDS: i64 = 24 * 60 * 60;

/// How many days before its certificate expires the node begins to warn, once a day.
const WARNING_DAYS: i64 = 30;

/// The warning for a certificate that expires in `seconds`, if that is soon.
pub(crate) fn expiry(seconds: i64) -> Option<String> {
    match seconds.div_euclid(DAY_SECONDS) {
        ..0 => Some("has expired".to_owned()),
        days @ ..WARNING_DAYS => Some(format!("expires in {days} days")),
        _ => None,
    }
}

/// Reads the CA certificates in a file.
pub(crate) fn authorities(path: &Path) -> Result<Authorities, String> {
    Authorities::read(path).map_err(|error| format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_warning_starts_thirty_days_ahead() {
        let days = |days: i64| expiry(days * DAY_SECONDS);
        assert_eq!((days(30), days(29).as_deref()), (None, Some("expires in 29 days")));
        assert_eq!(expiry(-1).as_deref(), Some("has expired"));
    }
}
