//! Regions, partitions and the host names of their endpoints.

/// Accepts only signatures for `us-east-1`.
pub const GLOBAL_STS_HOST: &str = "sts.amazonaws.com";

const DIRECTIONS: [&str; 9] =
    ["central", "east", "north", "northeast", "northwest", "south", "southeast", "southwest", "west"];

#[derive(Debug, PartialEq, Eq)]
struct Partition {
    name: &'static str,
    domain: &'static str,
    /// The region for which IAM requests are signed.
    home: &'static str,
    iam_host: &'static str,
}

const COMMERCIAL: Partition =
    Partition { name: "aws", domain: "amazonaws.com", home: "us-east-1", iam_host: "iam.amazonaws.com" };
const CHINA: Partition = Partition {
    name: "aws-cn",
    domain: "amazonaws.com.cn",
    home: "cn-north-1",
    iam_host: "iam.cn-north-1.amazonaws.com.cn",
};
const GOVERNMENT: Partition = Partition {
    name: "aws-us-gov",
    domain: "amazonaws.com",
    home: "us-gov-west-1",
    iam_host: "iam.us-gov.amazonaws.com",
};
const SOVEREIGN: Partition = Partition {
    name: "aws-eusc",
    domain: "amazonaws.eu",
    home: "eusc-de-east-1",
    iam_host: "iam.eusc-de-east-1.amazonaws.eu",
};

/// A region name that is safe in a host name. Customers control other names below `amazonaws.com`, such as
/// `sts.s3-us-west-2.amazonaws.com`, which is a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Region {
    name: String,
    partition: &'static Partition,
}

impl Default for Region {
    fn default() -> Region {
        Region { name: COMMERCIAL.home.to_owned(), partition: &COMMERCIAL }
    }
}

impl Region {
    #[must_use]
    pub fn parse(name: &str) -> Option<Region> {
        let (rest, number) = name.rsplit_once('-')?;
        let (area, direction) = rest.rsplit_once('-')?;
        let partition = match area.as_bytes() {
            b"cn" => &CHINA,
            b"us-gov" => &GOVERNMENT,
            b"eusc-de" => &SOVEREIGN,
            [b'a'..=b'z', b'a'..=b'z'] => &COMMERCIAL,
            _ => return None,
        };
        let is_number = matches!(number.as_bytes(), [b'1'..=b'9'] | [b'1', b'0'..=b'9']);
        (is_number && DIRECTIONS.contains(&direction)).then(|| Region { name: name.to_owned(), partition })
    }

    /// Returns the region that serves IAM in a partition, such as `aws`.
    #[must_use]
    pub fn home_of(partition: &str) -> Option<Region> {
        let found =
            [COMMERCIAL, CHINA, GOVERNMENT, SOVEREIGN].into_iter().find(|known| known.name == partition)?;
        Region::parse(found.home)
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.name
    }

    #[must_use]
    pub fn partition(&self) -> &'static str {
        self.partition.name
    }

    #[must_use]
    pub fn iam_endpoint(&self) -> String {
        format!("https://{}", self.partition.iam_host)
    }

    #[must_use]
    pub fn sts_endpoint(&self) -> String {
        format!("https://sts.{}.{}", self.name, self.partition.domain)
    }

    /// Whether `host` is this region's standard, FIPS or dual-stack STS endpoint.
    #[must_use]
    pub fn has_sts_host(&self, host: &str) -> bool {
        let domain = self.partition.domain;
        [("sts", domain), ("sts-fips", domain), ("sts", "api.aws")]
            .iter()
            .any(|(service, domain)| host == format!("{service}.{}.{domain}", self.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_regions_become_host_names() {
        for (name, partition, domain) in [
            ("ap-southeast-7", "aws", "amazonaws.com"),
            ("us-gov-east-1", "aws-us-gov", "amazonaws.com"),
            ("cn-northwest-1", "aws-cn", "amazonaws.com.cn"),
            ("eusc-de-east-1", "aws-eusc", "amazonaws.eu"),
        ] {
            let region = Region::parse(name).unwrap();
            assert_eq!(region.sts_endpoint(), format!("https://sts.{name}.{domain}"));
            assert_eq!(Region::home_of(partition).unwrap().partition(), region.partition());
        }
        for other in [
            "",
            "s3",
            "s3-west-1",
            "s3-us-west-2",
            "s3.us-east-1",
            "us-east-1.example/",
            "us-a.b/-1",
            "US-east-1",
        ] {
            assert_eq!(Region::parse(other), None, "{other}");
        }
    }
}
