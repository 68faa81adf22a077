//! Times each feature through each of its interfaces, on inputs of the usual size and of ten times that size.

mod case;
mod cases;
mod client;
mod data;
mod meter;
mod stand_in;
mod table;
mod world;

use std::io::{Write, stderr, stdout};
use std::path::Path;

use anyhow::ensure;

use self::case::{Case, Goal};
use self::cases::GROUPS;
pub(super) use self::data::Data;
use self::stand_in::StandIn;
use self::table::Row;
use self::world::World;
use crate::aim::Verdict;
use crate::postgres::Postgres;
use crate::report::Part;
use crate::servers::Environment;

const SCALES: [u32; 2] = [1, 10];

/// Prints the table as Markdown, and saves it at `path`. With `words`, runs only the cases that contain one of them.
pub(crate) async fn run(environment: &Environment, words: &[String], path: &Path) -> anyhow::Result<Part> {
    let all = GROUPS.iter().flat_map(|(input, cases)| cases.iter().map(|case| (*input, case)));
    let cases = Vec::from_iter(
        all.filter(|(_, case)| words.is_empty() || words.iter().any(|word| case.mentions(word))),
    );
    ensure!(!cases.is_empty(), "no case contains any of {words:?}");
    let postgres = Postgres::start()?;
    let stand_in = StandIn::start().await?;
    let [usual, tenfold] = SCALES.map(|scale| World::create(environment, &postgres, &stand_in, scale));
    let mut worlds = [usual.await?, tenfold.await?];

    let mut rows = Vec::new();
    let mut aims = Vec::new();
    let mut failures = Vec::new();
    for (input, case) in cases {
        writeln!(stderr(), "measuring {case}")?;
        // The other cases can still use the data.
        if let Err(error) = add(&mut worlds, input, case, &mut rows, &mut aims).await {
            writeln!(stderr(), "FAILED: {error:#}")?;
            failures.push(case.to_string());
        }
    }
    let markdown = table::markdown(&rows);
    std::fs::write(path, &markdown)?;
    write!(stdout(), "\n{markdown}")?;
    ensure!(failures.is_empty(), "these cases failed: {}", failures.join("; "));
    aims.extend(table::growth_verdicts(&rows));
    Ok(Part::new("features", Vec::new(), aims))
}

/// Adds the row of a case, and that of the baseline of its goal.
async fn add(
    worlds: &mut [World<'_>; 2],
    input: &'static str,
    case: &Case,
    rows: &mut Vec<Row>,
    aims: &mut Vec<Verdict>,
) -> anyhow::Result<()> {
    let row = measure(worlds, input, *case).await?;
    rows.push(row);
    for goal in case.goals {
        match *goal {
            Goal::AtMost(metric, max) => {
                let [_, tenfold] = row.values(metric);
                aims.push(Verdict::at_most(&format!("{case}: {metric}"), tenfold, max));
            }
            Goal::AtMostTwice(metric, baseline) => {
                let baseline = measure(worlds, input, *baseline).await?;
                for ((own, other), scale) in
                    row.values(metric).into_iter().zip(baseline.values(metric)).zip(SCALES)
                {
                    let what = format!("{case} / {}, {scale}×: {metric}", baseline.case.name);
                    aims.push(Verdict::at_most(&what, own / other, 2.0));
                }
                rows.push(Row { is_baseline: true, ..baseline });
            }
        }
    }
    Ok(())
}

async fn measure(worlds: &mut [World<'_>; 2], input: &'static str, case: Case) -> anyhow::Result<Row> {
    let [usual, tenfold] = worlds;
    Ok(Row {
        input,
        case,
        is_baseline: false,
        costs: [usual.measure(&case).await?, tenfold.measure(&case).await?],
    })
}
