//! Configures the S3 client from flags and `AWS_*` variables.
//!
//! By default, `object_store` sends data to AWS if it has no endpoint, and asks the cloud's metadata service if it has
//! no keys. Here, a missing endpoint or key is an error, so that a forgotten variable cannot trigger these defaults.

use std::path::PathBuf;

use clap::Args;
use detcd_backup_policy::is_plain;
use http::Uri;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::{ClientOptions, RetryConfig};

use crate::https::Connector;

const RETRIES_MAX: usize = 5;

#[derive(Args, Debug, Default)]
pub(crate) struct S3Flags {
    /// URL of the S3 server (default: AWS_ENDPOINT_URL)
    #[arg(long, value_name = "URL", help_heading = "S3")]
    s3_endpoint: Option<String>,
    /// Region of the bucket (default: AWS_REGION, or us-east-1)
    #[arg(long, value_name = "REGION", help_heading = "S3")]
    s3_region: Option<String>,
    /// File with further CA certificates that verify the S3 server
    #[arg(long, value_name = "FILE", help_heading = "S3")]
    s3_cacert: Option<PathBuf>,
    /// Without AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, use the role of this instance or pod
    #[arg(long, help_heading = "S3")]
    s3_instance_credentials: bool,
}

impl S3Flags {
    pub(crate) fn builder(
        &self,
        variables: impl Iterator<Item = (String, String)>,
    ) -> Result<AmazonS3Builder, String> {
        let builder = from_variables(variables)?;
        let value = |key| builder.get_config_value(&key);
        let endpoint = self.s3_endpoint.clone().or(value(Key::S3Endpoint)).or(value(Key::Endpoint));
        let endpoint =
            endpoint.ok_or("S3 needs a server: set --s3-endpoint or AWS_ENDPOINT_URL")?;
        if !is_endpoint(&endpoint) {
            return Err(format!(
                "the S3 endpoint {endpoint:?} is not a URL such as https://host:9000"
            ));
        }
        let has_keys = value(Key::AccessKeyId).is_some() && value(Key::SecretAccessKey).is_some();
        if !has_keys && !self.s3_instance_credentials {
            return Err(
                "S3 needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
                        --s3-instance-credentials"
                    .to_owned(),
            );
        }
        let region = self.s3_region.clone().or(value(Key::Region));
        let region = region.unwrap_or_else(|| "us-east-1".to_owned());
        if !is_plain(&region) {
            return Err(format!("the S3 region {region:?} is not a name such as us-east-1"));
        }
        let options = ClientOptions::new().with_allow_http(endpoint.starts_with("http://"));
        Ok(builder
            .with_config(Key::S3Endpoint, endpoint)
            .with_region(region)
            .with_client_options(options)
            .with_http_connector(Connector::new(self.s3_cacert.as_deref())?)
            .with_retry(RetryConfig { max_retries: RETRIES_MAX, ..RetryConfig::default() })
            // Some S3-compatible servers do not implement bulk deletion.
            .with_disable_bulk_delete(true))
    }
}

fn from_variables(
    variables: impl Iterator<Item = (String, String)>,
) -> Result<AmazonS3Builder, String> {
    let mut builder = AmazonS3Builder::new();
    for (name, value) in variables.filter(|(name, _)| name.starts_with("AWS_")) {
        let Ok(key) = name.to_ascii_lowercase().parse::<Key>() else { continue };
        // Secrets from files often end with a line break.
        let value = value.trim();
        // object_store panics if a value is invalid in an HTTP header.
        if value.chars().any(|c| !c.is_ascii() || c.is_ascii_control()) {
            return Err(format!("{name} must contain only printable ASCII characters"));
        }
        if !value.is_empty() {
            builder = builder.with_config(key, value);
        }
    }
    Ok(builder)
}

/// Checks the URL with both `http::Uri` and `reqwest::Url`, because `object_store` panics if either rejects it.
fn is_endpoint(text: &str) -> bool {
    (text.starts_with("http://") || text.starts_with("https://"))
        && !text.contains(['@', '?', '#'])
        && text.parse::<Uri>().is_ok()
        && reqwest::Url::parse(text).is_ok()
}

/// These tests only read settings. They create no client.
#[cfg(test)]
mod tests {
    use super::*;

    const ENDPOINT: (&str, &str) = ("AWS_ENDPOINT_URL", "http://127.0.0.1:9000");
    const ID: (&str, &str) = ("AWS_ACCESS_KEY_ID", "dummy\r\n");
    const SECRET: (&str, &str) = ("AWS_SECRET_ACCESS_KEY", "dummy");

    fn problem(s3_instance_credentials: bool, variables: &[(&str, &str)]) -> Option<String> {
        let variables = variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
        S3Flags { s3_instance_credentials, ..S3Flags::default() }.builder(variables).err()
    }

    #[test]
    fn the_server_and_the_credentials_have_no_default() {
        assert_eq!(problem(false, &[ENDPOINT, ID, SECRET]), None);
        assert_eq!(problem(true, &[ENDPOINT]), None);
        assert!(problem(false, &[ID, SECRET]).unwrap().contains("needs a server"));
        assert!(problem(false, &[ENDPOINT]).unwrap().contains("needs credentials"));
        assert!(
            problem(false, &[ENDPOINT, ID, (SECRET.0, "")]).unwrap().contains("needs credentials")
        );
    }

    #[test]
    fn invalid_header_values_and_urls_are_rejected() {
        assert!(problem(false, &[ENDPOINT, (ID.0, "a\nb"), SECRET]).unwrap().contains(ID.0));
        for url in ["127.0.0.1:9000", "http://", "http://127.0.0.1:99999", "http://127.0.0.1/a b"] {
            assert!(
                problem(false, &[(ENDPOINT.0, url), ID, SECRET]).unwrap().contains("not a URL")
            );
        }
    }
}
