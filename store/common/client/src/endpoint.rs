//! Parses the addresses of members.

use http::uri::Authority;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EndpointError {
    #[error("the list of endpoints is empty: name at least one member")]
    Missing,
    #[error("{0:?} is not an endpoint: write HOST:PORT or http://HOST:PORT")]
    Invalid(String),
}

pub(crate) fn parse(endpoint: &str) -> Result<Authority, EndpointError> {
    let address = endpoint.strip_prefix("http://").unwrap_or(endpoint).trim_end_matches('/');
    let authority = address.parse::<Authority>().ok();
    authority
        .filter(|it| it.port().is_some() && !it.host().is_empty() && !address.contains('@'))
        .ok_or_else(|| EndpointError::Invalid(endpoint.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn an_endpoint_is_a_host_and_a_port() {
        assert_eq!(parse("http://n1:2379/").unwrap(), "n1:2379");
        assert_eq!(parse("[::1]:2379").unwrap(), "[::1]:2379");
        for wrong in ["", "n1", ":1", "n1:70000", "https://n1:1", "n1:1/v3", "user@n1:1"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
