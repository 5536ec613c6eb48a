//! The policy editor. One form holds the draft and a hypothetical request, so that a draft can be tried out
//! before it is applied.

use super::{may_change, strings, users, warnings};
use crate::json::Json as _;
use crate::layout::PageResult;
use crate::operations::confirmation::Confirmation;
use crate::params::{Params, encode};
use crate::problem::Problem;
use crate::reference;
use crate::ui::{self, Field, Tone};
use crate::visitor::Visitor;
use axum::response::IntoResponse as _;
use maud::{Html, html};
use serde_json::{Value, json};

pub(super) const PATH: &str = "/console/policies";
const API: &str = "/v1/access/policies";
const EXPLAIN: &str = "/v1/access/policies/explain";

const EXAMPLE: &str = r#"@id("teller-limit")
forbid (principal in Role::"teller", action == Action::"createTransfers", resource)
when { context.amount > 500000 };"#;

/// A field with its surrounding spaces, so that line numbers stay right.
fn untrimmed<'a>(form: &'a Params, name: &str) -> &'a str {
    form.iter()
        .find(|(field, _)| *field == name)
        .map_or("", |(_, value)| value)
}

fn draft(form: &Params) -> String {
    untrimmed(form, "policies").replace("\r\n", "\n")
}

pub(super) async fn show(v: Visitor) -> PageResult {
    editor(&v, Params::default(), html! {}).await
}

/// Shows the form. An empty one starts from the active policies.
async fn editor(v: &Visitor, mut form: Params, result: Html) -> PageResult {
    let (active, user_list, specification) =
        tokio::join!(v.get(API), v.get(users::API), v.get("/openapi.json"));
    let active = active?;
    if form.iter().next().is_none() {
        form.set("policies", active.text("policies"));
        // Browsers rewrite line ends in a form, and this copy must come back unchanged.
        form.set("original", encode(active.text("policies")));
        form.set("operation", "createTransfers");
    }
    let try_out = match (&user_list, &specification) {
        (Ok(user_list), Ok(specification)) => try_out_fields(v, &form, user_list, specification),
        (Err(problem), _) | (_, Err(problem)) => ui::failed(v, problem),
    };
    // A text area drops a line end at its very start, so this one protects the draft's own.
    let text = format!("\n{}", draft(&form));
    let fields = html! {
        (ui::hidden("original", form.get("original")))
        section.card.policy-editor {
            (Field::new("policies", t!(v, "security-your-policies"), &text).lines(12).hint(t!(v, "security-policies-hint")))
            details open[active.text("policies").is_empty()] { summary { (t!(v, "security-example")) } pre { (EXAMPLE) } }
            details { summary { (t!(v, "security-role-policies")) } pre { (active.text("roles")) } }
        }
        @if v.can("explainPolicy") { (ui::card(&t!(v, "security-try-out"), try_out)) }
        @if may_change(v, "setPolicies") {
            p.actions { button.primary name="step" value="apply" { (t!(v, "security-apply")) } }
        }
    };
    let content = html! { (result) (warnings(&active)) (ui::form(v, PATH, fields)) };
    Ok(super::page(v, &t!(v, "security-policies"), &content))
}

fn try_out_fields(v: &Visitor, form: &Params, user_list: &Value, specification: &Value) -> Html {
    let option = |name: &str| (name.to_owned(), name.to_owned());
    let enabled = user_list
        .list("actors")
        .iter()
        .filter(|user| user["disabled"] == false);
    let names: Vec<_> = enabled.map(|user| option(user.text("name"))).collect();
    if names.is_empty() {
        return ui::empty(&t!(v, "security-no-users"), html! {});
    }
    let guarded = reference::operations(specification).filter(|it| it.permission() != "nothing");
    let mut operations: Vec<_> = guarded.map(|it| option(it.id())).collect();
    operations.sort();
    let field = |name: &str| Field::new(name, t!(v, &format!("security-try-{name}")), form.get(name));
    html! {
        p.muted { (t!(v, "security-try-out-hint")) }
        div.field-row { (field("name").options(names)) (field("operation").options(operations)) (field("amount")) (field("ledger")) }
        div.field-row { (field("debit")) (field("credit")) (field("account")) (field("network")) }
        p.actions { button name="step" value="try" { (t!(v, "security-try")) } }
    }
}

pub(super) async fn submit(v: Visitor, form: Params) -> PageResult {
    let result = match form.get("step") {
        "apply" => apply(&v, &form).await,
        _ => try_out(&v, &form).await,
    };
    match result {
        Err(problem) => {
            let notice = match problem.document["pointer"] == "/policies" {
                true => errors_by_line(&v, &draft(&form), &problem),
                false => ui::problem_notice(&v, &problem),
            };
            Ok((problem.status, editor(&v, form, notice).await?).into_response())
        }
        page => page,
    }
}

async fn try_out(v: &Visitor, form: &Params) -> PageResult {
    let (name, operation) = (form.get("name"), form.get("operation"));
    let given = |field: &str| Some(form.get(field)).filter(|value| !value.is_empty());
    // The API rejects a ledger that is not a number, and says so.
    let ledger = given("ledger").map(|text| text.parse::<u32>().map_or_else(|_| json!(text), Value::from));
    let mut body = json!({
        "name": name, "operation": operation, "policies": draft(form),
        "amount": given("amount"), "ledger": ledger, "network": given("network"),
    });
    for party in ["debit", "credit", "account"] {
        if let Some(id) = given(party) {
            body[party] = json!({ "id": id });
        }
    }
    let explanation = v.query(EXPLAIN, &body).await?;
    let (tone, verdict) = match explanation["allowed"] == true {
        true => (
            Tone::Good,
            t!(v, "security-allowed", name = name, operation = operation),
        ),
        false => (
            Tone::Bad,
            t!(v, "security-denied", name = name, operation = operation),
        ),
    };
    let (policies, not_given) = (
        strings(&explanation, "policies"),
        strings(&explanation, "not_given"),
    );
    let result = html! {
        p { strong { (verdict) } }
        @if !policies.is_empty() {
            p { (t!(v, "security-decided-by", policies = policies.join(", "))) }
        } @else if tone == Tone::Bad {
            p { (t!(v, "security-nothing-permits")) }
        }
        @if !not_given.is_empty() { p { (t!(v, "security-not-given", inputs = not_given.join(", "))) } }
        @if !explanation["not_checked"].is_null() { p { (t!(v, "security-not-checked")) } }
    };
    editor(v, form.clone(), ui::notice(tone, result)).await
}

async fn apply(v: &Visitor, form: &Params) -> PageResult {
    v.require("setPolicies")?;
    let confirmation = Confirmation {
        question: t!(v, "security-apply-question"),
        consequence: t!(v, "security-apply-consequence"),
        verb: t!(v, "security-apply"),
        action: PATH,
        back: PATH,
    };
    if let Some(page) = confirmation.ask(v, form) {
        // An invalid draft goes back to the editor without the question.
        let check = json!({ "name": v.me["name"], "operation": "setPolicies", "policies": draft(form) });
        return match v.query(EXPLAIN, &check).await {
            Err(problem) if problem.document["pointer"] == "/policies" => Err(problem),
            _ => Ok(page),
        };
    }
    let original = Params::parse(format!("text={}", form.get("original")).as_bytes());
    let body = json!({ "policies": draft(form), "instead_of": untrimmed(&original, "text") });
    let response = v.put(API, &body).await?;
    let result = html! { (ui::notice(Tone::Good, t!(v, "security-applied"))) (warnings(&response)) };
    editor(v, Params::default(), result).await
}

/// Lists each error with the line that it refers to. The API joins them as `line 1: …; line 4: …`.
fn errors_by_line(v: &Visitor, draft: &str, problem: &Problem) -> Html {
    let detail = problem.document.text("detail");
    let errors = detail
        .trim_start_matches("/policies: ")
        .trim_start_matches("line ")
        .split("; line ");
    let list = html! {
        p { strong { (t!(v, "security-invalid")) } }
        ul.policy-errors {
            @for error in errors {
                @let located = error.split_once(": ").and_then(|(line, message)| Some((line.parse::<usize>().ok()?, message)));
                li {
                    @if let Some((line, message)) = located {
                        (t!(v, "security-line", line = line)) " " span lang="en" { (message) }
                        @if let Some(source) = draft.lines().nth(line.saturating_sub(1)) { pre { (source) } }
                    } @else {
                        span lang="en" { (error) }
                    }
                }
            }
        }
    };
    ui::notice(Tone::Bad, list)
}
