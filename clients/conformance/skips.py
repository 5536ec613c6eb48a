"""The cases that do not apply to a library. Every run lists them with the reason."""

SKIPPED = {
    "rust": {
        "a_hit_waits_for_review_only_after_an_opt_in": "the client has no option for reviews",
        "a_repeated_chain_of_openings_is_done_unless_a_part_differs": "the client opens one account in a call",
        "a_repeated_chain_of_transfers_is_done_unless_a_date_differs": "the client sends no dates in a chain",
        "an_amount_out_of_range_is_never_sent": "a gRPC message cannot hold such an amount",
        "batches_stay_within_the_size_limit": "a shared gRPC request has no metadata, so it is below 2 MiB",
    },
}

# These cases need details, JSON or HTTP headers, so a gRPC library runs them with its REST methods.
OVER_REST = {
    "a_transfer_that_needs_approval_does_not_fail_its_batch",
    "a_transfer_that_the_node_names_as_forbidden_is_not_sent_again",
    "an_unknown_result_code_is_a_readable_refusal",
    "an_unreachable_shard_fails_only_the_transfers_that_need_it",
    "batches_shrink_to_the_limit_of_a_proxy",
    "every_kind_of_payment_states_its_details",
    "payments_captures_and_reversals_have_accounting_dates",
    "requests_carry_their_timeout",
    "the_retry_after_header_is_honoured",
    "unknown_fields_and_flags_are_tolerated",
}
