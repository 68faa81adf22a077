//! The tab for the layers that a project's environments inherit, and the environments that it shares.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app_governance::projects::LayersChange;

use super::Request;
use crate::form::Form;
use crate::listing::relative_name;
use crate::view::{AdminPage, Block, Input, Link, LinkStyle, Row, Table};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LayerTask {
    Add,
    Remove,
    Share,
    Withdraw,
}

impl LayerTask {
    pub(super) fn label(self) -> &'static str {
        match self {
            LayerTask::Add => "Add layer",
            LayerTask::Remove => "Remove layer",
            LayerTask::Share => "Share environment",
            LayerTask::Withdraw => "Stop sharing",
        }
    }

    pub(super) fn inputs(self, request: &Request<'_>) -> Vec<Input> {
        let own = request.adopted();
        let mut options = Vec::from_iter(own.iter().map(|name| (name.as_str(), name.as_str())));
        match self {
            LayerTask::Add => {
                options.extend(request.project.offered.iter().map(|path| (path.as_str(), path.as_str())));
                vec![
                    Input::select("name", "Layer", &options, ""),
                    Input::choices("environment", "Inherited by", &own, Vec::new())
                        .hint("Everyone who can read these will be able to read the layer."),
                ]
            }
            LayerTask::Share => vec![
                Input::select("environment", "Environment", &options, ""),
                Input::text("name", "With project", "")
                    .hint("Its owners can then add the environment as a layer."),
            ],
            LayerTask::Remove | LayerTask::Withdraw => Vec::new(),
        }
    }

    /// A task without inputs takes its arguments from the query.
    pub(super) fn change(self, query: &Form, form: &Form) -> Result<LayersChange, AppError> {
        let fields = if matches!(self, LayerTask::Add | LayerTask::Share) { form } else { query };
        let environments = Vec::from_iter(fields.all("environment").flat_map(str::lines).map(str::to_owned));
        if environments.is_empty() {
            return Err(AppError::Invalid("select at least one environment".to_owned()));
        }
        let mut change = LayersChange { environments, ..LayersChange::default() };
        let list = match self {
            LayerTask::Add => &mut change.add,
            LayerTask::Remove => &mut change.remove,
            LayerTask::Share => &mut change.share_with,
            LayerTask::Withdraw => &mut change.withdraw_from,
        };
        list.push(fields.required_name()?.to_owned());
        Ok(change)
    }
}

pub(super) fn fill(request: &Request<'_>, page: &mut AdminPage) {
    let mut inherited = Vec::new();
    let mut shared = Vec::new();
    for environment in &request.project.environments {
        let row = |name: &str, label: &str, task: &str, badge: Option<Link>| {
            let action =
                request.link(label, &[("do", task), ("environment", &environment.name), ("name", name)]);
            let mut row = Row::new(Link::plain(&environment.name), []);
            row.cells.push([Link::plain(name)].into_iter().chain(badge).collect());
            row.cells.push(vec![action.styled(LinkStyle::Button)]);
            row
        };
        for layer in &environment.layers {
            let name = relative_name(&layer.path, &request.project.name).unwrap_or(&layer.path);
            let badge =
                layer.is_lost.then(|| Link::plain("missing or no longer shared").styled(LinkStyle::Warning));
            inherited.push(row(name, "Remove", "remove-layer", badge));
        }
        shared.extend(environment.shared_with.iter().map(|name| row(name, "Stop sharing", "withdraw", None)));
    }
    let offer = |task: LayerTask, code: &str| {
        Vec::from_iter((!request.adopted().is_empty()).then(|| request.link(task.label(), &[("do", code)])))
    };
    page.blocks.push(Block::Table(Table {
        title: "Layers",
        columns: &["Environment", "Inherits", "Actions"],
        rows: inherited,
        empty: "Add a layer, such as base, to store once what several environments have in common.",
        links: offer(LayerTask::Add, "add-layer"),
    }));
    if request.project.environments.iter().any(|environment| environment.layers.len() > 1) {
        page.blocks.push(Block::Text("An environment's later layers override its earlier ones.".to_owned()));
    }
    page.blocks.push(Block::Table(Table {
        title: "Shared with other projects",
        columns: &["Environment", "Project", "Actions"],
        rows: shared,
        empty: "Share an environment to let another project inherit its values.",
        links: offer(LayerTask::Share, "share"),
    }));
}
