//! The merged list of a cluster's problems.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_app::problem::{Code, Problem, Subject, id};
use hyperion_vault_core::state::table::health::Silence;
use hyperion_vault_core::time::Timestamp;

/// Further problems with the same code are only counted.
pub const LISTED_PER_CODE_MAX: usize = 100;

/// The problems of the whole cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProblemList {
    pub checked_at: Timestamp,
    /// Those that need attention, with the most urgent first.
    pub problems: Vec<Problem>,
    /// Those that an admin has accepted or silenced.
    pub silenced: Vec<(Problem, Silence)>,
    /// Every silence in force, whether or not it hides a problem now.
    pub silences: Vec<Silence>,
    /// How many problems beyond [`LISTED_PER_CODE_MAX`] need attention.
    pub omitted: BTreeMap<Code, u64>,
    /// The IDs of all problems, including the silenced and the omitted.
    found: BTreeSet<String>,
    /// The members that are unreachable or have sent no report.
    unasked: BTreeSet<u64>,
}

impl ProblemList {
    /// Sorts the findings of all nodes. Within a code or an ID, it prefers one with a command, then the nearest
    /// deadline, and then the oldest.
    #[must_use]
    pub fn new(mut findings: Vec<Problem>, mut silences: Vec<Silence>, now: Timestamp) -> ProblemList {
        silences.retain(|silence| silence.is_in_force(now));
        findings.sort_by_cached_key(|problem| {
            (
                problem.severity(),
                problem.code,
                problem.command.is_none(),
                problem.deadline.is_none(),
                problem.deadline,
                problem.since,
                problem.subject.clone(),
            )
        });
        let mut list = ProblemList { checked_at: now, ..ProblemList::default() };
        let mut counts = BTreeMap::new();
        for problem in findings.into_iter().filter(|problem| list.found.insert(problem.id())) {
            if let (Code::NodeUnreachable | Code::NotChecked, Subject::Node(node)) =
                (problem.code, &problem.subject)
            {
                list.unasked.insert(*node);
            }
            let subject = problem.subject.name();
            let silence = silences.iter().find(|silence| silence.covers(problem.code.as_str(), &subject));
            let count = counts.entry((problem.code, silence.is_some())).or_insert(0);
            *count += 1;
            match (silence, *count <= LISTED_PER_CODE_MAX) {
                (None, true) => list.problems.push(problem),
                (None, false) => *list.omitted.entry(problem.code).or_default() += 1,
                (Some(silence), true) => list.silenced.push((problem, silence.clone())),
                (Some(_), false) => {}
            }
        }
        ProblemList { silences, ..list }
    }

    /// How many problems with this code need attention.
    #[must_use]
    pub fn count(&self, code: Code) -> u64 {
        let listed = self.problems.iter().filter(|problem| problem.code == code).count();
        listed as u64 + self.omitted.get(&code).copied().unwrap_or(0)
    }

    /// Whether the problem with this [`Problem::id`] is known to be over. It is not if it is only silenced or omitted,
    /// or if a node that could not be asked may still have it.
    #[must_use]
    pub fn has_ended(&self, problem_id: &str) -> bool {
        let code = problem_id.split(':').next().and_then(Code::parse);
        let may_remain = code.is_some_and(|code| {
            self.unasked
                .iter()
                .any(|node| code.is_known_to_one_node() || id(code, &Subject::Node(*node)) == problem_id)
        });
        !self.found.contains(problem_id) && !may_remain
    }
}
