"""The cases that do not apply to a library. Every run lists them with the reason."""

NO_EVENTS = "the client follows the gRPC feed instead of /v1/events"
NO_WEBHOOKS = "the client does not verify webhooks"
RANDOM_IDS = "the client's ids are random"
NO_IDS = "the client never makes an id by itself"
REST_ONLY = "the proxy reads and rewrites only REST messages"

SKIPPED = {
    "rust": {
        "a_batch_in_doubt_stays_in_doubt_when_it_is_split": REST_ONLY,
        "a_changed_key_file_is_read_again": "the client reads its key once",
        "a_missing_id_is_made_once": NO_IDS,
        "a_retry_delay_past_the_deadline_ends_the_call_at_once": "a write waits for its deadline",
        "a_transfer_that_needs_approval_does_not_fail_its_batch": REST_ONLY,
        "an_amount_out_of_range_is_never_sent": "the client's types cannot hold such an amount",
        "an_unknown_outcome_carries_the_id_for_a_later_retry": NO_IDS,
        "an_unknown_result_code_is_a_readable_refusal": REST_ONLY,
        "batches_stay_within_the_size_limit": REST_ONLY,
        "calls_fail_over_to_the_next_address": "the client has one address",
        "each_caller_keeps_its_own_doubt": REST_ONLY,
        "events_arrive_once_and_in_order_across_faults": NO_EVENTS,
        "events_end_on_an_unknown_cursor": NO_EVENTS,
        "events_of_an_unknown_type_stay_readable": NO_EVENTS,
        "events_start_at_the_beginning_and_resume_after_any_event": NO_EVENTS,
        "events_survive_an_outage_longer_than_the_deadline": NO_EVENTS,
        "events_wait_for_news": NO_EVENTS,
        "ids_increase_on_an_added_shard": RANDOM_IDS,
        "ids_increase_within_and_across_processes": RANDOM_IDS,
        "refunds_are_booked_once": "gRPC has no refunds",
        "requests_carry_their_timeout": REST_ONLY,
        "the_retry_after_header_is_honoured": "gRPC has no Retry-After header",
        "unknown_fields_and_flags_are_tolerated": REST_ONLY,
        "webhooks_that_are_forged_or_old_are_rejected": NO_WEBHOOKS,
        "webhooks_with_a_valid_signature_are_accepted": NO_WEBHOOKS,
    },
}
