//! gRPC server reflection, which tools such as grpcurl use to discover the services.

use crate::service::state::ApiState;
use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use futures::StreamExt;
use tonic_reflection::server::Builder;

/// Routes for both versions of the reflection protocol. The internal members service is not advertised.
pub(crate) fn routes(state: ApiState) -> Router {
    let builder = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(wire::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let v1_service = builder().build_v1().expect(DESCRIPTORS_ARE_VALID);
    let v1alpha_service = builder().build_v1alpha().expect(DESCRIPTORS_ARE_VALID);
    Router::new()
        .route_service("/grpc.reflection.v1.ServerReflection/{method}", v1_service)
        .route_service(
            "/grpc.reflection.v1alpha.ServerReflection/{method}",
            v1alpha_service,
        )
        .layer(from_fn_with_state(state, end_on_shutdown))
}

const DESCRIPTORS_ARE_VALID: &str = "the descriptors are generated at build time";

/// A tool may keep its stream open indefinitely. Ending the request stream at shutdown also ends the response
/// stream.
async fn end_on_shutdown(State(state): State<ApiState>, request: Request, next: Next) -> Response {
    let mut stopping = state.stopping.clone();
    let stopped = async move {
        let _ = stopping.wait_for(|stop| *stop).await;
    };
    let request = request.map(|body| {
        let requests = body.into_data_stream().take_until(Box::pin(stopped));
        Body::from_stream(requests)
    });
    next.run(request).await
}
