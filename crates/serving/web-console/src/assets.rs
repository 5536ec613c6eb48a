//! The style sheet, the script and the icon. Their URLs carry a hash of the content, so browsers keep them.

use crate::routing::get;
use axum::Router;
use axum::extract::RawQuery;
use axum::http::header;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::LazyLock;

const STYLE: &str = concat!(
    include_str!("../assets/console.css"),
    include_str!("../assets/overview.css"),
    include_str!("../assets/payment-files.css"),
    include_str!("../assets/security.css"),
    include_str!("../assets/controls.css"),
    include_str!("../assets/operations.css"),
    include_str!("../assets/reference.css"),
);
pub(crate) const ICON: &str = include_str!("../assets/icon.svg");

/// The name, media type and content of each file.
const FILES: [(&str, &str, &str); 3] = [
    ("console.css", "text/css; charset=utf-8", STYLE),
    (
        "console.js",
        "text/javascript; charset=utf-8",
        include_str!("../assets/console.js"),
    ),
    ("icon.svg", "image/svg+xml", ICON),
];

static VERSION: LazyLock<String> = LazyLock::new(|| {
    let mut hasher = DefaultHasher::new();
    FILES.hash(&mut hasher);
    format!("{:x}", hasher.finish())
});

pub(crate) fn url(name: &str) -> String {
    format!("/console/assets/{name}?{}", *VERSION)
}

pub(crate) fn routes() -> Router {
    FILES
        .into_iter()
        .fold(Router::new(), |router, (name, media_type, content)| {
            let serve = move |RawQuery(version): RawQuery| async move {
                // During an upgrade, a page of one version can request its assets from a node of another.
                let caching = match version.as_ref() == Some(&*VERSION) {
                    true => "public, max-age=31536000, immutable",
                    false => "no-store",
                };
                (
                    [
                        (header::CONTENT_TYPE, media_type),
                        (header::CACHE_CONTROL, caching),
                    ],
                    content,
                )
            };
            router.route(&format!("/console/assets/{name}"), get(serve))
        })
}
