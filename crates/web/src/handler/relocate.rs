//! Moving and copying a secret.

use axum::http::StatusCode;
use hyperion_vault_app::secrets::MoveCopyPermits;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::Operation;
use hyperion_vault_pipeline::Call;

use super::secret_name;
use crate::answer::{extent, screen};
use crate::failure::{Answered, Failure, sentence};
use crate::frontend::Page;
use crate::listing::all_folders;
use crate::notice::Done;
use crate::session::Visitor;
use crate::view::{Field, Relocate, Relocation};

/// Maximum number of folders suggested for autocompletion.
pub(super) const OFFERED_FOLDERS_MAX: usize = 500;

pub(crate) async fn ask_move(page: &Page, call: &mut Call) -> Answered {
    ask(page, Relocation::Move, call).await
}

pub(crate) async fn ask_copy(page: &Page, call: &mut Call) -> Answered {
    ask(page, Relocation::Copy, call).await
}

pub(crate) async fn relocate(page: &Page, call: &mut Call) -> Answered {
    carry_out(page, Relocation::Move, call).await
}

pub(crate) async fn copy(page: &Page, call: &mut Call) -> Answered {
    carry_out(page, Relocation::Copy, call).await
}

async fn ask(page: &Page, relocation: Relocation, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let name = secret_name(call)?;
    visitor.may_read(&name, call)?;
    page.secrets.find(&visitor.principal, Operation::Read, &name)?;
    show(page, &visitor, &name, relocation, Field::new(name.as_str()), call).await
}

async fn carry_out(page: &Page, relocation: Relocation, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let from = secret_name(call)?;
    let form = visitor.form(call).await?;
    let typed = form.text("to").trim();
    let done = match SecretName::parse(typed) {
        Ok(to) => page.relocate(&visitor, (&from, &to), relocation, call).await.map(|()| to),
        Err(error) => {
            let wrong = Field::wrong(typed, sentence(&format!("a name {error}")));
            return show(page, &visitor, &from, relocation, wrong, call).await;
        }
    };
    match done {
        Ok(to) => {
            let done = if relocation == Relocation::Move { Done::Moved } else { Done::Copied };
            page.done_with(&visitor, done, &to, call)
        }
        Err(failure) => {
            let wrong = Field::wrong(typed, failure.correctable()?);
            show(page, &visitor, &from, relocation, wrong, call).await
        }
    }
}

async fn show(
    page: &Page,
    visitor: &Visitor,
    name: &SecretName,
    relocation: Relocation,
    to: Field,
    call: &mut Call,
) -> Answered {
    let status = if to.error.is_some() { StatusCode::BAD_REQUEST } else { StatusCode::OK };
    let relocate = Relocate {
        frame: visitor.frame(call),
        name: name.to_string(),
        relocation,
        to,
        folders: all_folders(&page.visible(visitor, "").await?, OFFERED_FOLDERS_MAX),
    };
    screen(status, &relocate, extent(&call.headers))
}

impl Page {
    /// Moves or copies a secret. Requires read access to the source, since the user may be able to read the
    /// destination.
    pub(super) async fn relocate(
        &self,
        visitor: &Visitor,
        (from, to): (&SecretName, &SecretName),
        relocation: Relocation,
        call: &mut Call,
    ) -> Result<(), Failure> {
        visitor.reads_from_here(call)?;
        call.audit.about_all(&[from.clone(), to.clone()]);
        let permits =
            MoveCopyPermits::authorize(&visitor.principal, from, to, relocation == Relocation::Move)?;
        self.secrets.relocate(&permits, None, &mut call.audit).await?;
        Ok(())
    }
}
