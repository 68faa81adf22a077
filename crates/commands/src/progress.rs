//! Shows the progress of a long request on standard error: in one line on a terminal, and otherwise as a log.

use std::time::Duration;

use hyperion_vault_api::progress::Progress;
use indicatif::ProgressBar;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::output::{printable, report_error};

const LOG_INTERVAL: Duration = Duration::from_secs(10);

static SHOWN: Mutex<Option<Shown>> = Mutex::new(None);

struct Shown {
    spinner: ProgressBar,
    logged_at: Instant,
}

pub(crate) fn show(progress: Option<&Progress>) {
    let mut shown = SHOWN.lock();
    let Some(progress) = progress else {
        if let Some(shown) = shown.take() {
            shown.spinner.finish_and_clear();
        }
        return;
    };
    let shown =
        shown.get_or_insert_with(|| Shown { spinner: ProgressBar::new_spinner(), logged_at: Instant::now() });
    if !shown.spinner.is_hidden() {
        shown.spinner.set_message(describe(progress));
        shown.spinner.tick();
    } else if shown.logged_at.elapsed() >= LOG_INTERVAL {
        shown.logged_at = Instant::now();
        report_error(&describe(progress));
    }
}

fn describe(progress: &Progress) -> String {
    let step = printable(&progress.step);
    match (progress.done, progress.total) {
        (done, Some(total)) => format!("{step}: {done} of {total}"),
        (0, None) => step,
        (done, None) => format!("{step}: {done}"),
    }
}
