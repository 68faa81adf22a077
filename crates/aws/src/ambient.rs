//! Finds the credentials that AWS gives a workload, in the order of the AWS SDKs. A source that is configured but fails
//! is an error, because the next source would be another identity.

use std::fs::File;
use std::io::Read;
use std::net::IpAddr;

use hyperion_vault_api::text::SecretText;
use reqwest::Url;
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::{CallError, Credentials, Region, Request, STS_VERSION, Transport};

const ECS_AGENT: &str = "169.254.170.2";
/// The agents of ECS and EKS Pod Identity, which have no TLS.
const PLAIN_HOSTS: [&str; 4] = [ECS_AGENT, "169.254.170.23", "fd00:ec2::23", "localhost"];
const TOKEN_FILE_BYTES_MAX: u16 = 32 * 1024;
const EXPORT_HINT: &str = "set the variables that `aws configure export-credentials --format env` prints";

/// Returns an environment variable, unless it is unset or empty.
pub type Variables = fn(&str) -> Option<Zeroizing<String>>;

#[derive(Debug, thiserror::Error)]
pub enum AmbientError {
    #[error("{0} is set, but {1} is not")]
    Incomplete(&'static str, &'static str),
    #[error("AWS_PROFILE is set, but profiles are not read; {EXPORT_HINT}")]
    Profile,
    #[error("cannot read the file in {0}: {1}")]
    File(&'static str, std::io::Error),
    #[error(
        "the AWS container credentials URI must use HTTPS, loopback, or the address of the ECS or EKS agent"
    )]
    ContainerUrl,
    #[error("cannot get AWS credentials from the container's agent: {0}")]
    Container(CallError),
    #[error("cannot exchange the web identity token at AWS STS: {0}")]
    WebIdentity(CallError),
    #[error(
        "no AWS credentials in the environment or from the EC2 metadata service ({0}); attach an IAM role, or {EXPORT_HINT}"
    )]
    NotFound(CallError),
    #[error("no AWS credentials in the environment, and AWS_EC2_METADATA_DISABLED is set; {EXPORT_HINT}")]
    MetadataDisabled,
}

impl AmbientError {
    /// Whether a later attempt may succeed.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        use AmbientError::{Container, NotFound, WebIdentity};
        matches!(self, Container(cause) | NotFound(cause) | WebIdentity(cause) if matches!(cause, CallError::Unavailable(_)))
    }
}

pub struct Ambient {
    variables: Variables,
    transport: Transport,
}

impl Ambient {
    #[must_use]
    pub fn new(variables: Variables) -> Ambient {
        Ambient { variables, transport: Transport::default() }
    }

    /// Fetches the credentials on every call, because AWS rotates them.
    pub async fn credentials(&self, region: &Region) -> Result<Credentials, AmbientError> {
        if let Some(access_key) = self.text("AWS_ACCESS_KEY_ID") {
            let secret_key = self.companion("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")?;
            return Ok(Credentials {
                access_key,
                secret_key,
                session_token: (self.variables)("AWS_SESSION_TOKEN"),
            });
        }
        if self.text("AWS_PROFILE").is_some() {
            return Err(AmbientError::Profile);
        }
        if let Some(token) = self.file("AWS_WEB_IDENTITY_TOKEN_FILE")? {
            return self.web_identity(&token, region).await;
        }
        let relative = self
            .text("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
            .map(|path| format!("http://{ECS_AGENT}{path}"));
        match relative.or_else(|| self.text("AWS_CONTAINER_CREDENTIALS_FULL_URI")) {
            Some(url) => self.container(&url).await,
            None if self.is("AWS_EC2_METADATA_DISABLED", "true") => Err(AmbientError::MetadataDisabled),
            None => self.instance().await.map_err(AmbientError::NotFound),
        }
    }

    async fn web_identity(&self, token: &str, region: &Region) -> Result<Credentials, AmbientError> {
        const ACTION: &str = "AssumeRoleWithWebIdentity";
        let role = self.companion("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN")?;
        let session = self.text("AWS_ROLE_SESSION_NAME");
        let endpoint = self.text("AWS_ENDPOINT_URL_STS").or_else(|| self.text("AWS_ENDPOINT_URL"));
        let parameters = [
            ("Action", ACTION),
            ("Version", STS_VERSION),
            ("RoleArn", role.as_str()),
            ("RoleSessionName", session.as_deref().unwrap_or("hyperion-vault")),
            ("WebIdentityToken", token.trim()),
        ];
        let request = Request::query(
            endpoint.unwrap_or_else(|| region.sts_endpoint()).trim_end_matches('/'),
            &parameters,
        );
        self.transport
            .send(&request)
            .await
            .and_then(|reply| reply.credentials(ACTION))
            .map_err(AmbientError::WebIdentity)
    }

    async fn container(&self, url: &str) -> Result<Credentials, AmbientError> {
        let url = Url::parse(url).ok().filter(is_confidential).ok_or(AmbientError::ContainerUrl)?;
        let mut request = Request::new("GET", url.into());
        let token = self.file("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?;
        if let Some(token) = token.or_else(|| (self.variables)("AWS_CONTAINER_AUTHORIZATION_TOKEN")) {
            request = request.with_header("authorization", &token);
        }
        self.fetch(request).await.and_then(|json| parse(&json)).map_err(AmbientError::Container)
    }

    /// Uses version 2 of the instance metadata service.
    async fn instance(&self) -> Result<Credentials, CallError> {
        let host = if self.is("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "IPv6") {
            "[fd00:ec2::254]"
        } else {
            "169.254.169.254"
        };
        let endpoint =
            self.text("AWS_EC2_METADATA_SERVICE_ENDPOINT").unwrap_or_else(|| format!("http://{host}"));
        let endpoint = endpoint.trim_end_matches('/');
        let session = Request::new("PUT", format!("{endpoint}/latest/api/token"));
        let token = self.fetch(session.with_header("x-aws-ec2-metadata-token-ttl-seconds", "60")).await?;
        let get = |role: &str| {
            Request::new("GET", format!("{endpoint}/latest/meta-data/iam/security-credentials/{role}"))
                .with_header("x-aws-ec2-metadata-token", &token)
        };
        let role = self.fetch(get("")).await?;
        parse(&self.fetch(get(role.trim())).await?)
    }

    async fn fetch(&self, request: Request) -> Result<Zeroizing<String>, CallError> {
        let reply = self.transport.send(&request).await?;
        match reply.status {
            200 => Ok(String::from_utf8_lossy(&reply.body).into_owned().into()),
            status @ 400..=404 => Err(CallError::Refused(format!("status {status}"))),
            status => Err(CallError::Unavailable(format!("it responded with status {status}"))),
        }
    }

    fn text(&self, name: &str) -> Option<String> {
        (self.variables)(name).map(|text| text.as_str().to_owned())
    }

    fn is(&self, name: &str, value: &str) -> bool {
        self.text(name).is_some_and(|text| text.eq_ignore_ascii_case(value))
    }

    fn companion(&self, set: &'static str, name: &'static str) -> Result<Zeroizing<String>, AmbientError> {
        (self.variables)(name).ok_or(AmbientError::Incomplete(set, name))
    }

    fn file(&self, name: &'static str) -> Result<Option<Zeroizing<String>>, AmbientError> {
        let Some(path) = self.text(name) else { return Ok(None) };
        let mut text = Zeroizing::new(String::with_capacity(TOKEN_FILE_BYTES_MAX.into()));
        let read = File::open(path)
            .and_then(|file| file.take(TOKEN_FILE_BYTES_MAX.into()).read_to_string(&mut text));
        read.map(|_| Some(text)).map_err(|error| AmbientError::File(name, error))
    }
}

fn is_confidential(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    url.scheme() == "https"
        || PLAIN_HOSTS.contains(&host)
        || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

fn parse(json: &str) -> Result<Credentials, CallError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Document {
        access_key_id: String,
        secret_access_key: SecretText,
        token: Option<SecretText>,
    }
    let found: Document = serde_json::from_str(json)
        .map_err(|_| CallError::Unavailable("its response has no credentials".to_owned()))?;
    let copy = |text: SecretText| Zeroizing::new(text.expose().to_owned());
    Ok(Credentials {
        access_key: found.access_key_id,
        secret_key: copy(found.secret_access_key),
        session_token: found.token.map(copy),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_cross_no_network_in_plain_text() {
        for (url, expected) in [
            ("https://agent.example/", true),
            ("http://127.0.0.2:81/", true),
            ("http://[::1]/", true),
            ("http://agent.example/", false),
            ("http://127.0.0.1@agent.example/", false),
        ] {
            assert_eq!(is_confidential(&Url::parse(url).unwrap()), expected, "{url}");
        }
    }
}
