//! These only parse. Nothing is sent.

use serde_json::json;

use super::*;

/// The method, URL, headers and body.
const POST: &str = r#"POST
https://sts.amazonaws.com/
{"Accept": "application/json", "Content-Length": 43, "X-Vault-AWS-IAM-Server-ID": ["here"], "Authorization": "AWS4-HMAC-SHA256 Credential=KEY/20260101/us-east-1/sts/aws4_request, SignedHeaders=host;x-vault-aws-iam-server-id, Signature=00"}
Action=GetCallerIdentity&Version=2011-06-15"#;
const GET: &str = r#"GET
https://sts.eu-west-1.amazonaws.com/?Action=GetCallerIdentity&Version=2011-06-15&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=KEY%2F20260101%2Feu-west-1%2Fsts%2Faws4_request&X-Amz-Signature=00&X-Amz-SignedHeaders=host%3Bx-vault-aws-iam-server-id
{"X-Vault-AWS-IAM-Server-ID": "here"}
"#;

fn parse(text: &str, endpoint: Option<&str>) -> Result<Request, String> {
    let parts: Vec<_> = text.split('\n').collect();
    let [url, headers, body] = [1, 2, 3].map(|index| STANDARD.encode(parts[index]));
    let login =
        json!({"iam_http_request_method": parts[0], URL: url, HEADERS: headers, BODY: body}).to_string();
    let policy = StsPolicy { endpoint, server_id: Some("here"), allowed_headers: &["X-Team".to_owned()] };
    let parsed = StsRequest::parse(&Fields::parse(login.as_bytes()).unwrap(), &policy);
    parsed.map(|parsed| parsed.request).map_err(|error| error.to_string())
}

#[test]
fn the_endpoint_follows_the_configuration_or_the_region() {
    for (region, configured, expected) in [
        ("us-east-1", None, "https://sts.amazonaws.com/"),
        ("eu-west-1", None, "https://sts.eu-west-1.amazonaws.com/"),
        ("eu-west-1", Some("https://sts.example"), "https://sts.example/"),
    ] {
        let request =
            parse(&POST.replace("us-east-1", region).replace(".com/", ".com/path"), configured).unwrap();
        assert_eq!((request.url.as_str(), value(&request.headers, "host")), (expected, GLOBAL_STS_HOST));
        assert_eq!(Vec::from_iter(request.headers.keys()), ["authorization", "host", SERVER_ID_HEADER]);
    }
    assert_eq!(Some(parse(GET, None).unwrap().url.as_str()), GET.lines().nth(1));
}

#[test]
fn an_allowed_header_is_passed_on() {
    let request = parse(&POST.replace("Accept", "x-team").replace("=host;", "=host;x-team;"), None).unwrap();
    assert!(request.headers.contains_key("x-team"));
}

#[test]
fn any_other_request_is_refused() {
    for (text, old, new, expected) in [
        (POST, "POST", "PUT", "must be a POST"),
        (POST, ".com/", ".com/?Action=AssumeRole", "without a query"),
        (POST, ".com/", ".com.example/", "must be the global STS endpoint"),
        (POST, ".com/", ".com@other.example/", "must be the global STS endpoint"),
        (POST, "sts.amazonaws", "sts.eu-west-1.amazonaws", "must be the global STS endpoint"),
        (POST, "us-east-1", "s3-us-west-2", "in an AWS region"),
        (POST, "/sts/", "/s3/", "signature for STS"),
        (POST, "Signature=00", "Signature=00, SignedHeaders=host", "signature for STS"),
        (POST, "GetCallerIdentity", "AssumeRoleWithWebIdentity", "no other parameters"),
        (POST, "06-15", "06-15&Action=GetCallerIdentity", "no other parameters"),
        (POST, "Action=GetCallerIdentity&", "", "no other parameters"),
        (POST, "=host;", "=host;x-k8s-aws-id;", "x-k8s-aws-id is not in"),
        (POST, "Accept", "Content-Type", "content type"),
        (POST, "Accept", "authorization", "one ASCII value"),
        (POST, "here", r"here\r\nA: b", "one ASCII value"),
        (POST, r#""here""#, r#""here", "there""#, "one ASCII value"),
        (POST, "here", "there", "server ID"),
        (POST, ";x-vault-aws-iam-server-id", "", "server ID"),
        (GET, "%3Bx-vault-aws-iam-server-id", "", "server ID"),
        (GET, "06-15", "06-15&X-Amz-SignedHeaders=host", "no other parameters"),
        (GET, "06-15", "06-15&action=AssumeRole", "no other parameters"),
        (GET, "{", r#"{"Authorization": "a", "#, "presigned GET"),
    ] {
        let error = parse(&text.replace(old, new), None).err().unwrap_or_default();
        assert!(error.contains(expected), "{new}: {error}");
    }
}
