//! Measures what new connections cost: TLS handshakes, and many clients that log in at once.

use crate::aim::{Verdict, p99_us};
use crate::clients::{Clients, Script};
use crate::deployment::{CONNECTIONS, Deployment, FOLDER, SECRETS, Subject, credentials};
use crate::peers::Product;
use crate::report::Part;
use crate::rounds::{Case, Schedule, measure, warm_up};
use crate::servers::{Environment, Tls};

const TLS_P99_GROWTH_MAX: f64 = 2.0;

pub(crate) async fn run(
    environment: &Environment,
    peers: &[Product<'_>],
    clients: u32,
    schedule: Schedule,
) -> anyhow::Result<Part> {
    let home = environment.home()?;
    let tls = Tls::generate(home.path()).await?;
    let secure = Deployment::start(environment, peers, 1, Some(&tls)).await?;
    let plain = Deployment::start(environment, &[], 1, None).await?;
    let log_in = |subject: &Subject| {
        case(subject, subject.label("log in and read"), clients, Script::LogIn(credentials(0)))
    };
    let mut cases: Vec<Case> = secure.subjects.iter().map(log_in).collect();
    for (protocol, subject) in [("TLS", secure.own()?), ("plain HTTP", plain.own()?)] {
        cases.push(case(subject, format!("read, {protocol}"), CONNECTIONS, Script::Read));
        cases.push(case(subject, format!("connect and read, {protocol}"), CONNECTIONS, Script::Connect));
    }
    warm_up(&cases, &environment.script).await?;
    let rows = measure(&cases, &environment.script, schedule).await?;
    let aim = Verdict::ratio_at_most(
        &rows,
        TLS_P99_GROWTH_MAX,
        ("read, TLS", p99_us),
        ("read, plain HTTP", p99_us),
    );
    Ok(Part::new("connections", rows, vec![aim]))
}

fn case(subject: &Subject, name: String, count: u32, script: Script) -> Case {
    let clients = Clients { api: subject.app.clone(), count, folder: FOLDER, secrets: SECRETS, script };
    Case::clients(name, clients, subject.pids.clone())
}
