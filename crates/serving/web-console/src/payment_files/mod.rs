//! Payment files: upload, plan and results, and the mapping with which files are imported.

mod mapping;
mod receipts;
mod tables;
mod upload;

use crate::layout::NavItem;
use crate::routing::{get, post};
use axum::Router;
use axum::http::header;
use axum::response::Redirect;

const PATH: &str = "/console/payment-files";
const PLAN_PATH: &str = "/console/payment-files/plan";
const MAPPING_PATH: &str = "/console/payment-files/mapping";
const SAMPLE_PATH: &str = "/console/payment-files/sample.csv";

pub(crate) const NAVIGATION: &[NavItem] = &[NavItem {
    label: "files",
    href: PATH,
    operation: "listPaymentFiles",
}];

pub(crate) fn routes() -> Router {
    let sample_headers = [
        (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"sample.csv\""),
    ];
    Router::new()
        .route(PATH, get(receipts::list).merge(post(upload::pay)))
        .route(PLAN_PATH, post(upload::plan).get(Redirect::to(PATH)))
        .route(MAPPING_PATH, get(mapping::show).merge(post(mapping::save)))
        .route(SAMPLE_PATH, get((sample_headers, include_str!("sample.csv"))))
        .route("/console/payment-files/{id}", get(receipts::show))
}
