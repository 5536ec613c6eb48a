//! The browser login page, with its content security policy and links to identity providers. The page uses
//! only the public API operations.

use api::operations::RequiredNode::AnyNode;
use api::operations::{Operation, RestBinding};
use api::rest::endpoint::{Endpoint, ResponseKind};
use api::rest::input::Input;
use api::rest::params;
use api::rest::reply::{Reply, RestResult, Untyped};
use api::service::call::Call;
use api::service::state::ApiState;
use aws_lc_rs::digest::{SHA256, digest};
use axum::body::Body;
use axum::http::{HeaderValue, header};
use axum::response::Response;
use data_encoding::BASE64;
use gateway::Permission;
use gateway::login::{IssuerSetting, stored_issuers};
use std::sync::LazyLock;

const PAGE_TEMPLATE: &str = include_str!("page/page.html");
const STYLE: &str = include_str!("page/page.css");
const SCRIPT: &str = concat!(include_str!("page/translations.js"), include_str!("page/page.js"));

#[rustfmt::skip]
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        Operation::new(AnyNode, Permission::Nothing, "loginPage", "Get the web page where users log in and manage their passkeys.")
            .rest(RestBinding::new("GET", "/login").parameters(&["NextPage"]).error_statuses(&[400]))
            .untyped_handler(ResponseKind::Page, show),
    ]
}

/// Allows only the page's own inline script and style, and connections only to its own origin.
static PAGE_SECURITY_POLICY: LazyLock<HeaderValue> = LazyLock::new(|| {
    let hash = |text: &str| BASE64.encode(digest(&SHA256, text.as_bytes()).as_ref());
    let (style_hash, script_hash) = (hash(STYLE), hash(SCRIPT));
    let text = format!(
        "default-src 'none'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'; connect-src 'self'; \
         style-src 'sha256-{style_hash}'; script-src 'sha256-{script_hash}'; require-trusted-types-for 'script'"
    );
    HeaderValue::from_str(&text).expect("the policy is printable ASCII")
});

async fn show(state: ApiState, _: Call, input: Input) -> RestResult<Untyped> {
    // The page's script reads `next`, the console page to return to.
    params::parse_query(input.uri.query(), &["next"])?;
    let access = state.gateway.access();
    let providers = stored_issuers(&access).filter(|(_, text)| {
        let setting = IssuerSetting::from_json(text);
        setting.is_ok_and(|setting| setting.sign_on.is_some())
    });
    let mut response = Response::new(Body::from(render_page(providers.map(|(name, _)| name))));
    let headers = response.headers_mut();
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("text/html; charset=utf-8"),
    );
    headers.insert(header::CONTENT_SECURITY_POLICY, PAGE_SECURITY_POLICY.clone());
    Ok(Reply::new(response))
}

/// Renders the page with links to the given identity providers, whose names consist of lower-case letters,
/// digits and `-`.
fn render_page<'a>(providers: impl Iterator<Item = &'a str>) -> String {
    let is_safe = |name: &&str| {
        name.bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let link = |name: &str| {
        format!(
            "<li><a class=\"button\" href=\"/login/{name}?page=true\"><span>Log in at</span> {name}</a></li>\n"
        )
    };
    let links: String = providers.filter(is_safe).map(link).collect();
    PAGE_TEMPLATE
        .replace("<!-- providers -->", &links)
        .replace("/* style */", STYLE)
        .replace("/* script */", SCRIPT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_inlines_its_assets_and_omits_unsafe_provider_names() {
        let page = render_page(["bank", "<script>"].into_iter());
        assert!(page.contains(&format!("<style>{STYLE}</style>")));
        assert!(page.contains(&format!("<script>{SCRIPT}</script>")));
        assert!(page.contains("href=\"/login/bank?page=true\""));
        assert_eq!(page.matches("<script>").count(), 1);
        assert!(!page.contains("<!-- "));
    }
}
