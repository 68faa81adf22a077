use hyperion_vault_core::time::Seconds;
use hyperion_vault_web::view::{
    ChoosePassword, Content, DisplayValue, Field, Invitation, Receive, Received, Share, ShareLink, Value,
};

use super::{DAY, Sample, Text, ahead, frame, plain, sample};

pub(super) fn samples(text: Text) -> Vec<Sample> {
    let address = plain(text, "https://vault.internal/ui/once#dR4hTz0bWc8sYfL1nPq6uJ3e");
    let value =
        |key: &str, value: &str| Value { key: text(key), shown: DisplayValue::Open(plain(text, value)) };
    let login = Content::Multiple(vec![
        value("username", "relay-orders"),
        value("password", "kV7-made-up-0uRr2Lw9_pTz4XhQ8sNc1YbJ6"),
    ]);
    let receive = |error| Receive { vault: text("vault.internal"), error };
    vec![
        sample("09-share", share(text, None)),
        sample(
            "09-share-refused",
            Share {
                secret: Field::with_error(text("shared/smtp-rely"), text("Secret not found.")),
                text: Some(plain(text, "typed")),
                text_error: Some(text("Enter the text to share.")),
                ..share(text, None)
            },
        ),
        sample(
            "09-shared",
            share(
                text,
                Some(ShareLink {
                    address,
                    holds: text("the value of shared/smtp-relay"),
                    expires_at: ahead(DAY),
                }),
            ),
        ),
        sample(
            "09-invitation",
            Invitation { vault: text("vault.internal"), error: Some(text("This link is incomplete.")) },
        ),
        sample(
            "09-invitation-password",
            ChoosePassword {
                code: plain(text, "0008101820283038"),
                username: text("ada"),
                error: Some(text("The two passwords differ.")),
            },
        ),
        sample("09-receive", receive(None)),
        sample(
            "09-receive-refused",
            receive(Some(text("Invalid code. Copy the part of the link after the #."))),
        ),
        sample(
            "09-received",
            Received { content: login, json: Some(Content::One(DisplayValue::Open(plain(text, "{}")))) },
        ),
        sample(
            "09-received-one",
            Received {
                content: Content::One(DisplayValue::Open(plain(text, "typed text\nof two lines"))),
                json: None,
            },
        ),
    ]
}

fn share(text: Text, link: Option<ShareLink>) -> Share {
    Share {
        frame: frame(text),
        vault: text("vault.internal"),
        secret: Field::new(text("shared/smtp-relay")),
        is_text: false,
        text: None,
        text_error: None,
        lifetime: Seconds::new(DAY),
        link,
    }
}
