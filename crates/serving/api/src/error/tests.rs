use super::*;

fn every_error() -> Vec<ApiError> {
    let retry_after = Duration::from_millis(1_500);
    vec![
        ApiError::invalid_field(
            ErrorLocation::Pointer("/transfers/3/amount".into()),
            "must be a number",
        ),
        ApiError::Syntax {
            line: 2,
            column: 7,
            detail: "expected value".into(),
        },
        ApiError::UnsupportedMediaType,
        ApiError::BodyTooLarge { limit_bytes: 9 },
        ApiError::NoSuchPath,
        ApiError::MethodNotAllowed,
        ApiError::AccountNotFound,
        ApiError::InvalidTransaction("unbalanced".into()),
        ApiError::Overloaded { retry_after },
        ApiError::Unavailable { retry_after },
        ApiError::StorageFull { retry_after },
        ApiError::PartnerUnavailable,
        ApiError::NoRegions,
        ApiError::ScreeningUnavailable,
        ApiError::AwaitsReplay,
        ApiError::BlockUnavailable,
        ApiError::ProposalRejected {
            proposal: 1,
            reason: String::new(),
        },
        ApiError::ComplianceRefused(String::new()),
        ApiError::AccountKeysUnavailable,
        ApiError::CardNumber(String::new()),
        ApiError::DeadlineExceeded,
        ApiError::OutcomeUnknown,
        ApiError::ResponseLost,
        ApiError::Internal,
        ApiError::IdempotencyKeyReused,
        ApiError::LockLost,
        ApiError::MonitorUnreachable("connection refused".into()),
        ApiError::IncidentStepRefused("the incident is still open".into()),
        ApiError::NotAcrossShards(node::NotAcrossShards::Chain),
        ApiError::ShardsRefused(String::new()),
        ApiError::NotFound("transfer"),
        ApiError::RulesNotActive,
        ApiError::Unauthenticated("a key is required"),
        ApiError::NotAllowed("createTransfers"),
        ApiError::AccessChangeRejected("somebody has that name".into()),
        ApiError::Blocked {
            retry_after: Duration::from_secs(60),
        },
        ApiError::TlsRequired,
        ApiError::LoginRefused,
        ApiError::TooManyLogins { retry_after },
        ApiError::ReadOnly,
        ApiError::Unhealthy(String::new()),
    ]
}

#[test]
fn every_error_keeps_its_code_and_statuses() {
    let actual: Vec<String> = every_error()
        .iter()
        .map(|e| {
            format!(
                "{} {} {:?} {}",
                e.code(),
                e.status().as_u16(),
                e.grpc_code(),
                e.to_problem().kind
            )
        })
        .collect();
    let golden = [
        "API-0001 400 InvalidArgument urn:shanraq:problem:invalid-request",
        "API-0002 400 InvalidArgument urn:shanraq:problem:invalid-json",
        "API-0003 415 InvalidArgument urn:shanraq:problem:unsupported-media-type",
        "API-0004 413 OutOfRange urn:shanraq:problem:body-too-large",
        "API-0005 404 Unimplemented urn:shanraq:problem:no-such-path",
        "API-0006 405 Unimplemented urn:shanraq:problem:method-not-allowed",
        "API-0007 404 NotFound urn:shanraq:problem:account-not-found",
        "API-0008 422 InvalidArgument urn:shanraq:problem:invalid-transaction",
        "API-0009 429 ResourceExhausted urn:shanraq:problem:overloaded",
        "API-0010 503 Unavailable urn:shanraq:problem:unavailable",
        "API-0011 503 Unavailable urn:shanraq:problem:storage-full",
        "API-0065 503 Unavailable urn:shanraq:problem:partner-unavailable",
        "API-0066 422 FailedPrecondition urn:shanraq:problem:no-regions",
        "API-0067 503 Unavailable urn:shanraq:problem:screening-unavailable",
        "API-0075 503 Unavailable urn:shanraq:problem:awaits-replay",
        "API-0076 503 Unavailable urn:shanraq:problem:block-unavailable",
        "API-0074 403 PermissionDenied urn:shanraq:problem:proposal-rejected",
        "API-0068 422 FailedPrecondition urn:shanraq:problem:compliance-refused",
        "API-0069 503 Unavailable urn:shanraq:problem:account-keys-unavailable",
        "API-0070 400 InvalidArgument urn:shanraq:problem:card-number",
        "API-0012 504 DeadlineExceeded urn:shanraq:problem:deadline-exceeded",
        "API-0013 504 DeadlineExceeded urn:shanraq:problem:outcome-unknown",
        "API-0013 504 DeadlineExceeded urn:shanraq:problem:outcome-unknown",
        "API-0014 500 Internal urn:shanraq:problem:fault",
        "API-0015 422 FailedPrecondition urn:shanraq:problem:idempotency-key-taken",
        "API-0029 409 Aborted urn:shanraq:problem:lock-lost",
        "API-0052 503 Unavailable urn:shanraq:problem:monitor-unreachable",
        "API-0071 422 FailedPrecondition urn:shanraq:problem:incident-step-refused",
        "API-0072 422 FailedPrecondition urn:shanraq:problem:not-across-shards",
        "API-0073 422 FailedPrecondition urn:shanraq:problem:shards-refused",
        "API-0016 404 NotFound urn:shanraq:problem:not-found",
        "API-0017 422 FailedPrecondition urn:shanraq:problem:not-in-force",
        "API-0018 401 Unauthenticated urn:shanraq:problem:unauthenticated",
        "API-0019 403 PermissionDenied urn:shanraq:problem:not-allowed",
        "API-0021 422 FailedPrecondition urn:shanraq:problem:access-refused",
        "API-0022 429 ResourceExhausted urn:shanraq:problem:kept-off",
        "API-0020 400 FailedPrecondition urn:shanraq:problem:wants-tls",
        "API-0024 401 Unauthenticated urn:shanraq:problem:login-refused",
        "API-0025 429 ResourceExhausted urn:shanraq:problem:too-many-logins",
        "API-0026 422 FailedPrecondition urn:shanraq:problem:read-only",
        "API-0027 503 Unavailable urn:shanraq:problem:unwell",
    ];
    assert_eq!(actual, golden);
}

#[test]
fn only_unknown_outcomes_are_reported_as_unknown() {
    for error in every_error() {
        let unknown = matches!(error, ApiError::OutcomeUnknown | ApiError::ResponseLost);
        assert_eq!(error.to_problem().outcome == "unknown", unknown, "{error}");
        assert_eq!(error.to_stream_failure().outcome_unknown, unknown, "{error}");
        let status = Status::from(error.clone());
        assert_eq!(
            status.metadata().get(OUTCOME).unwrap() == "unknown",
            unknown,
            "{error}"
        );
    }
}

#[test]
fn only_deadline_errors_mention_the_deadline() {
    for error in every_error() {
        let is_deadline_error = matches!(error, ApiError::DeadlineExceeded | ApiError::OutcomeUnknown);
        assert_eq!(
            error.to_string().contains("deadline"),
            is_deadline_error,
            "{error}"
        );
    }
}

#[test]
fn the_retry_delay_appears_in_header_body_and_trailer() {
    let error = ApiError::Overloaded {
        retry_after: Duration::from_millis(1_500),
    };
    assert_eq!(error.to_stream_failure().retry_after_ms, 1_500);
    assert_eq!(
        Status::from(error.clone())
            .metadata()
            .get(RETRY_AFTER_MS)
            .unwrap(),
        "1500"
    );
    assert_eq!(error.to_problem().retry_after_ms, Some(1_500));
    assert_eq!(error.into_response().headers()[header::RETRY_AFTER], "2");
}

#[test]
fn the_monitoring_services_refuse_plaintext_in_the_same_words() {
    let problem = serde_json::to_string(&ApiError::TlsRequired.to_problem()).unwrap();
    assert_eq!(problem, http_server::TLS_REQUIRED_PROBLEM);
}
