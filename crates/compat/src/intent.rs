//! What a request asks for, as its method and its query say together.

use hyperion_vault_pipeline::Call;

use crate::query::{LIST, SCAN, has_flag, is_given};
use crate::route::Verb;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Intent {
    Perform(Verb),
    /// A read without its body, which only probes and public routes answer.
    Head,
    /// A recursive listing.
    Scan,
    /// A description of the path, instead of whatever the method would do.
    Help,
    Unsupported,
}

impl Intent {
    pub(crate) fn of(method: &str, query: &str) -> Intent {
        match method {
            // As in Vault, any value asks for help, even `false`.
            _ if is_given(query, "help") => Intent::Help,
            "HELP" => Intent::Help,
            "GET" if has_flag(query, LIST) => Intent::Perform(Verb::List),
            "GET" if has_flag(query, SCAN) => Intent::Scan,
            "GET" => Intent::Perform(Verb::Read),
            "HEAD" => Intent::Head,
            "LIST" => Intent::Perform(Verb::List),
            "SCAN" => Intent::Scan,
            "POST" | "PUT" => Intent::Perform(Verb::Write),
            "PATCH" => Intent::Perform(Verb::Patch),
            "DELETE" => Intent::Perform(Verb::Delete),
            _ => Intent::Unsupported,
        }
    }

    pub(crate) fn of_call(call: &Call) -> Intent {
        Intent::of(call.method.as_str(), call.raw_query())
    }

    /// The verb as which policies see the request, whether or not a route has it.
    pub(crate) fn verb(self) -> Verb {
        match self {
            Intent::Perform(verb) => verb,
            Intent::Scan => Verb::List,
            Intent::Head | Intent::Help | Intent::Unsupported => Verb::Read,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_takes_precedence_over_every_method() {
        for method in ["GET", "HEAD", "LIST", "SCAN", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"] {
            for query in ["help=1", "help=false", "list=true&help=1", "help=&help=1", "%68elp=1"] {
                assert_eq!(Intent::of(method, query), Intent::Help, "{method} {query}");
            }
            for query in ["help", "help=", "helps=1", "a=help=1"] {
                assert_eq!(Intent::of(method, query), Intent::of(method, ""), "{method} {query}");
            }
        }
    }

    #[test]
    fn only_get_becomes_a_listing() {
        for (method, query, intent) in [
            ("GET", "list=true", Intent::Perform(Verb::List)),
            ("GET", "scan=true", Intent::Scan),
            ("GET", "scan=true&list=true", Intent::Perform(Verb::List)),
            ("GET", "scan=false&list=false", Intent::Perform(Verb::Read)),
            ("LIST", "scan=true", Intent::Perform(Verb::List)),
            ("PUT", "list=true", Intent::Perform(Verb::Write)),
        ] {
            assert_eq!(Intent::of(method, query), intent, "{method} {query}");
        }
    }
}
