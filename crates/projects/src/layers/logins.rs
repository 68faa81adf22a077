//! Logins as layers. Whoever controls a login shares it with a project, whose owners can then add it to environments.
//!
//! An admin controls every login, and the owners of a project control those in its folder. Being able to read a login is
//! not enough, because the owners of the receiving project can let anyone read it.

mod follow;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::replica::protection_check::PROTECTION_MARKS_SINCE;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Denied, Principal, ProjectPermit};
use hyperion_vault_core::project::{Layer, LoginPrefix, PROJECT_LOGINS_MAX, Project, SharedLogin};
use hyperion_vault_core::secret::{Secret, SecretFormat};
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_core::state::table::{meta, restore, secrets};

use crate::Projects;
use crate::plan::Planner;

const NOT_IN_CONTROL: Denied = Denied::Because(
    "permission denied: only an admin, or an owner of the project that contains a login, can share or withdraw it",
);

impl Projects {
    /// Returns the permit with which to share or withdraw `login`. It is for the project that contains the login, or if
    /// none does, for the project `name` in the login's mount.
    ///
    /// # Errors
    /// [`AppError::Denied`] unless the caller controls the login, whether or not it exists.
    pub fn authorize_login(
        &self,
        caller: &Principal,
        name: &str,
        login: &str,
    ) -> Result<ProjectPermit, AppError> {
        let view = self.replica.view();
        let found = self.locate(caller, login)?;
        if let Some((caller, path)) = &found
            && let Some(project) = self.all(&view)?.iter().find(|project| project.contains(path))
        {
            let permit =
                caller.authorize_project(&project.folder, Some(project), &self.identities_of(&view, caller)?);
            return Ok(permit.map_err(|_| NOT_IN_CONTROL)?);
        }
        let caller = found.as_ref().map_or(caller, |(caller, _)| caller);
        if caller.acl.is_admin() { self.authorize(caller, name) } else { Err(NOT_IN_CONTROL.into()) }
    }
}

impl Planner<'_, '_> {
    /// Parses the name or the full path of a login.
    pub(super) fn login_path(&self, text: &str) -> Result<SecretName, AppError> {
        let path = self.projects.locate(self.permit.caller(), text)?.map(|(_, path)| path);
        path.filter(|path| path.mount() == self.mount().id()).ok_or_else(|| {
            AppError::Invalid(format!(
                "{text} cannot be a layer, because it is not a secret in the same mount as the project, /{}. Move a login \
                 there with `hyperion-vault secret mv`. In place of a role of a secrets engine, {HOW_TO_CREATE}",
                self.mount().path()
            ))
        })
    }

    /// Returns the layer for the login `text`. If the caller controls the login, it is shared with `project` too.
    pub(super) fn find_login(
        &mut self,
        project: &mut Project,
        all: &[Project],
        text: &str,
        prefix: &str,
    ) -> Result<Layer, AppError> {
        let prefix = LoginPrefix::parse(prefix).map_err(|error| AppError::Invalid(error.to_string()))?;
        let path = self.login_path(text)?;
        if self.controls(all, &path)? {
            let secret = self.login_to_share(all, &path)?;
            self.share_login(project, &secret)?;
        } else if project.login_at(&path).is_none() {
            // The error is the same whether or not the secret exists.
            return Err(AppError::Conflict(format!(
                "no login {path} is shared with {}; an admin, or an owner of the project that contains it, can share it \
                 with `{}`",
                project.folder,
                ShellCommand::new("project share")
                    .arg(self.full_path(&path))
                    .option("--with", &project.folder)
            )));
        } else {
            self.login_to_share(all, &path)?;
        }
        Ok(Layer::login(path, prefix))
    }

    /// Refuses a login that was given as if it were an environment, if the caller may know that it is one.
    pub(super) fn check_not_login(
        &self,
        project: &Project,
        all: &[Project],
        path: &SecretName,
    ) -> Result<(), AppError> {
        if project.login_at(path).is_some() || (self.controls(all, path)? && self.is_login(all, path)?) {
            return Err(AppError::Invalid(format!(
                "{path} is a login, so its variables need a prefix; `--as PG` gives PG_USERNAME and PG_PASSWORD"
            )));
        }
        Ok(())
    }

    /// Ends the sharing of a login that none of the project's environments lists, if the caller controls it. That undoes
    /// the one command with which they shared and added it.
    pub(super) fn withdraw_unused(
        &mut self,
        project: &mut Project,
        all: &[Project],
        path: &SecretName,
    ) -> Result<(), AppError> {
        if project.environments_with_login(path).next().is_none() && self.controls(all, path)? {
            self.withdraw_login(project, path);
        }
        Ok(())
    }

    /// Whether a login is stored at `path`, or is gone from there but still shared.
    fn is_login(&self, all: &[Project], path: &SecretName) -> Result<bool, AppError> {
        Ok(all.iter().any(|project| project.login_at(path).is_some())
            || secrets::get(&**self.view, path)?.is_some_and(|it| it.format == SecretFormat::UserPass))
    }

    pub(super) fn controls(&self, all: &[Project], path: &SecretName) -> Result<bool, AppError> {
        let caller = self.permit.caller();
        let Some(project) = all.iter().find(|project| project.contains(path)) else {
            return Ok(self.permit.is_admin());
        };
        let identities = self.projects.identities_of(self.view, caller)?;
        Ok(caller.authorize_project(&project.folder, Some(project), &identities).is_ok())
    }

    pub(super) fn login_to_share(&self, all: &[Project], path: &SecretName) -> Result<Secret, AppError> {
        let now = self.projects.replica.now(self.view)?;
        let Some(secret) = secrets::get(&**self.view, path)?.filter(|secret| secret.is_readable(now)) else {
            return Err(AppError::missing(format!("there is no login {path}; {HOW_TO_CREATE}")));
        };
        if secret.format != SecretFormat::UserPass {
            return Err(AppError::Invalid(format!(
                "{path} is not a login, which has a username and a password; add an environment without `--as`, or \
                 {HOW_TO_CREATE}"
            )));
        }
        if all.iter().any(|project| has_environment_at(project, path)) {
            return Err(AppError::Conflict(format!(
                "{path} is also the name of an environment; give the login another with `hyperion-vault secret mv`"
            )));
        }
        Ok(secret)
    }

    pub(super) fn share_login(&mut self, receiver: &mut Project, secret: &Secret) -> Result<(), AppError> {
        self.add_to_digest(secret.id);
        // Other mounts always need a token, and older nodes would drop the mark.
        let protects =
            secret.name.mount().is_none() && meta::feature_level(&**self.view)? >= PROTECTION_MARKS_SINCE;
        if let Some(shared) =
            receiver.logins.iter_mut().flatten().find(|it| it.path == secret.name && it.is(secret))
        {
            if protects && !shared.is_protected() {
                *shared = shared.clone().protected();
                self.add_step("require", format_args!("a token to read the login {}", secret.name));
            }
            return Ok(());
        }
        // A running restore has already checked which paths are shared.
        if restore::get(&**self.view)?.staging.is_some_and(|staging| staging.prefix.is_some()) {
            return Err(AppError::Conflict(
                "a restore is running; share the login when it has ended".to_owned(),
            ));
        }
        let mut logins = receiver.logins().to_vec();
        logins.retain(|login| login.path != secret.name);
        if logins.len() >= PROJECT_LOGINS_MAX {
            return Err(AppError::Conflict(format!(
                "at most {PROJECT_LOGINS_MAX} logins can be shared with {}; withdraw one first",
                receiver.folder
            )));
        }
        let login = SharedLogin::of(secret);
        logins.push(if protects { login.protected() } else { login });
        receiver.set_logins(logins);
        self.add_step("share", format_args!("the login {} with {}", secret.name, receiver.folder));
        self.warn(format!("the owners of {} can let anyone read {}", receiver.folder, secret.name));
        Ok(())
    }

    fn withdraw_login(&mut self, receiver: &mut Project, path: &SecretName) {
        let mut logins = receiver.logins().to_vec();
        if logins.extract_if(.., |login| login.path == *path).count() > 0 {
            self.add_step("end", format_args!("the sharing of the login {path} with {}", receiver.folder));
        }
        receiver.set_logins(logins);
    }

    pub(super) fn full_path(&self, path: &SecretName) -> FullPath {
        FullPath::of(self.mount().path(), path.as_str())
    }
}

fn has_environment_at(project: &Project, path: &SecretName) -> bool {
    project.environments.iter().any(|it| project.path_of(&it.name).is_ok_and(|own| own == *path))
}

const HOW_TO_CREATE: &str = "create a rotating login with `hyperion-vault secret put NAME --kind automatic --username USER --target FILE`";
