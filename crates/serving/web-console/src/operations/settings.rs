//! The history of the live settings. Nodes can only read them, so a rollback is a command.

use crate::json::Json as _;
use crate::layout::PageResult;
use crate::ui::{self, Tone};
use crate::visitor::Visitor;
use maud::{Html, html};
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) const PATH: &str = "/console/settings";

pub(super) async fn show(v: Visitor) -> PageResult {
    let history = v.get("/cluster/settings").await?;
    let versions = history.list("versions");
    let content = html! {
        @if versions.is_empty() {
            section.card {
                (ui::empty(&t!(v, "ops-no-settings"), html! {
                    p.muted { (t!(v, "ops-no-settings-hint")) }
                    pre { "shanraq cluster config set log.level=debug --reason REASON" }
                }))
            }
        }
        @for (index, version) in versions.iter().enumerate() {
            (version_card(&v, version, versions.get(index + 1).unwrap_or(&Value::Null), index == 0))
        }
    };
    Ok(v.page(&t!(v, "ops-settings"), content))
}

fn version_card(v: &Visitor, version: &Value, previous: &Value, is_current: bool) -> Html {
    let (old, new) = (&previous["settings"], &version["settings"]);
    let all = [old, new].into_iter().filter_map(Value::as_object).flatten();
    let names: BTreeSet<&str> = all.map(|(name, _)| name.as_str()).collect();
    let value = |settings: &Value, name: &str| match settings[name].as_str() {
        Some(value) => html! { code { (value) } },
        None => html! { span.muted { (t!(v, "ops-from-file")) } },
    };
    let mut rows = vec![
        (t!(v, "ops-time"), v.time(version.number("time"))),
        (t!(v, "ops-author"), html! { bdi { (version.text("author")) } }),
        (t!(v, "ops-cause"), html! { bdi { (version.text("reason")) } }),
    ];
    for name in names {
        let change = html! { @if old[name] != new[name] && (!previous.is_null() || version["version"] == "1") {
            (value(old, name)) " → "
        } (value(new, name)) };
        rows.push((name.to_owned(), change));
    }
    if !is_current {
        rows.push((
            t!(v, "ops-rollback"),
            html! { code { (version.text("rollback_command")) } },
        ));
    }
    let badge = html! { @if is_current { (ui::badge(Tone::Good, &t!(v, "ops-current"))) } };
    ui::card_with(
        &t!(v, "ops-version", version = version.text("version")),
        badge,
        ui::facts(&rows),
    )
}
