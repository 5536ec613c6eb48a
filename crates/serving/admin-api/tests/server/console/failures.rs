//! The console when its calls to the API fail.

use super::support::{AIDA, Console, form_id};
use crate::support::HttpResponse;
use api::ApiError;
use axum::extract::Request;
use axum::middleware::map_request;
use axum::response::IntoResponse as _;
use std::time::Duration;
use tower::ServiceExt as _;
use web_console::LocalApi;

const NEW_TRANSFER: &str = "/console/transfers/new";

/// A console whose calls take effect, but are answered with the error that `fault` returns.
async fn console_with(fault: fn(&Request) -> Option<ApiError>) -> Console {
    let inject = move |mut page: Request| async move {
        let api: LocalApi = page.extensions_mut().remove().unwrap();
        let faulty = tower::service_fn(move |request: Request| {
            let (error, call) = (fault(&request), api.clone().oneshot(request));
            async move {
                call.await
                    .map(|response| error.map_or(response, ApiError::into_response))
            }
        });
        page.extensions_mut().insert(LocalApi::new(faulty));
        page
    };
    Console::serving(web_console::router().route_layer(map_request(inject)))
        .await
        .open_bank()
        .await
}

async fn preview_transfer(console: &Console) -> HttpResponse {
    let form = console.get(&console.root_key, NEW_TRANSFER).await;
    let fields = [("from", "aida"), ("to", "bolat"), ("amount", "1")];
    console
        .submit(&console.root_key, NEW_TRANSFER, &form, &fields)
        .await
}

async fn confirm(console: &Console, page: &HttpResponse) -> HttpResponse {
    assert!(page.text().contains("value=\"confirm\""), "{}", page.text());
    console
        .submit(&console.root_key, NEW_TRANSFER, page, &[("step", "confirm")])
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_form_keeps_its_id_after_an_unknown_outcome() {
    let console = console_with(|request| (request.method() == "PUT").then_some(ApiError::ResponseLost)).await;
    let preview = preview_transfer(&console).await;
    let unknown = confirm(&console, &preview).await;
    assert_eq!((unknown.status, form_id(&unknown)), (504, form_id(&preview)));
    confirm(&console, &unknown).await;
    assert_eq!(console.funds(AIDA).await[0], 96_900);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forbidden_preview_can_still_be_confirmed() {
    let forbid = |request: &Request| {
        request
            .uri()
            .path()
            .ends_with("/preview")
            .then_some(ApiError::NotAllowed("previewTransfer"))
    };
    let console = console_with(forbid).await;
    assert_eq!(
        confirm(&console, &preview_transfer(&console).await).await.status,
        303
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_writer_pages_show_the_local_copy_and_disable_their_forms() {
    let console = console_with(|request| {
        let needs_writer =
            request.uri() != "/v1/access/me" && !request.headers().contains_key(wire::CONSISTENCY);
        needs_writer.then_some(ApiError::Unavailable {
            retry_after: Duration::ZERO,
        })
    })
    .await;
    let account = console
        .get(&console.root_key, &format!("/console/accounts/{AIDA}"))
        .await;
    assert!(account.text().contains("970.00") && account.text().contains("no writer"));
    let form = console.get(&console.root_key, NEW_TRANSFER).await;
    assert!(form.text().contains("<fieldset class=\"fields\" disabled>"));
}
