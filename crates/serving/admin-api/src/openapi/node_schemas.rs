//! OpenAPI schemas for a node's health and status, and for problem documents.

use crate::openapi::fields::{
    Field, any_object, array_of, join_fields, response_schema, string_enum, text, text_or_null, uint32,
    uint64,
};
use serde_json::{Value, json};

fn progress_fields() -> Vec<Field> {
    vec![
        ("height", uint64("The last block applied on this node.")),
        ("indexed", uint64("The last block in the history index.")),
        ("epoch", uint64("The writer's term.")),
    ]
}

pub(super) fn node_schemas() -> Vec<Field> {
    let mut version = uint64("The version of the settings in etcd, or null if there is none.");
    version["type"] = json!(["string", "null"]);
    let mut settings = response_schema(
        "The live settings that the node applies, or null if it uses none.",
        vec![
            ("version", version),
            (
                "origin",
                string_enum(&["etcd", "copy", "file"], "The source of the settings."),
            ),
            (
                "problem",
                text_or_null("Why newer settings were not applied, or null if there is no problem."),
            ),
        ],
        vec![],
    );
    settings["type"] = json!(["object", "null"]);
    let status_fields = vec![
        (
            "name",
            text_or_null("This member's name; null outside a cluster."),
        ),
        (
            "role",
            string_enum(&["writer", "follower"], "The node's current role."),
        ),
        (
            "writer",
            text_or_null("The writer that this node knows of; null if there is none, or outside a cluster."),
        ),
        (
            "reason",
            text("Why the node accepts no writes. Empty if it does."),
        ),
        (
            "process_id",
            json!({ "type": "integer", "format": "int64", "description": "The node's process id." }),
        ),
        ("settings", settings),
    ];
    let ready = json!({ "type": "boolean", "description": "Whether the node accepts writes." });
    let problem_fields = vec![
        ("code", text("A stable code, such as NOD-0040.")),
        ("title", text("The kind of problem.")),
        ("cause", text("What the node has observed.")),
        ("remedy", text("What to do.")),
    ];
    let memory_fields = vec![
        ("limit_bytes", uint64("The memory that the process may use.")),
        ("allocated_bytes", uint64("The size of all live allocations.")),
        ("reserved_bytes", uint64("What requests have reserved.")),
        (
            "state_percent",
            uint32(
                "How full the memory for accounts, holds and scheduled transfers is. At 100, new ones are refused.",
            ),
        ),
    ];
    let optional_fields = vec![
        (
            "memory",
            response_schema("The node's memory budget.", memory_fields, vec![]),
        ),
        (
            "problems",
            array_of("ActiveProblem", "The node's active problems."),
        ),
        ("rules_version", uint32("The active rules version.")),
        (
            "rules_known",
            uint32("The latest rules version that this binary supports."),
        ),
    ];
    vec![
        (
            "Health",
            response_schema(
                "The process is responding.",
                vec![("status", string_enum(&["ok"], "Always `ok`."))],
                vec![],
            ),
        ),
        (
            "Ready",
            response_schema(
                "The node's readiness and progress.",
                join_fields(vec![("ready", ready)], progress_fields()),
                vec![],
            ),
        ),
        (
            "NodeStatus",
            response_schema(
                "The node's status.",
                join_fields(status_fields, progress_fields()),
                optional_fields,
            ),
        ),
        (
            "ActiveProblem",
            response_schema(
                "Something that an operator must put right.",
                problem_fields,
                vec![],
            ),
        ),
        ("Report", any_object("The report on one writer change.")),
        (
            "ReportList",
            response_schema(
                "Reports on writer changes.",
                vec![("reports", array_of("Report", "Newest first."))],
                vec![],
            ),
        ),
        ("Problem", problem_schema()),
    ]
}

fn problem_schema() -> Value {
    let number =
        |description: &str| json!({ "type": "integer", "format": "int32", "description": description });
    let code = json!({ "type": "string", "pattern": "^API-[0-9]{4}$", "description": "A stable error code. Clients should match on this field." });
    response_schema(
        "An error response (RFC 9457).",
        vec![
            ("type", text("A URN that names the kind of problem.")),
            ("title", text("A human-readable summary of the kind of problem.")),
            ("status", number("The HTTP status.")),
            ("code", code),
            ("detail", text("A human-readable explanation of this error.")),
            (
                "outcome",
                string_enum(
                    &["nothing_done", "unknown"],
                    "`unknown` means that the request may have been applied. Retry it with the same ids or the same Idempotency-Key.",
                ),
            ),
        ],
        vec![
            (
                "proposal",
                text("The number of the pending proposal that holds the request."),
            ),
            ("pointer", text("A JSON pointer to the invalid field (RFC 6901).")),
            ("parameter", text("The invalid parameter.")),
            ("header", text("The invalid header.")),
            (
                "state",
                string_enum(&["scheduled"], "The transfer exists but is still scheduled."),
            ),
            (
                "not_before",
                text("The due time of that transfer, in nanoseconds since 1970."),
            ),
            (
                "result",
                text("For a refused or conflicting transfer: the result code, such as `exceeds_credits`."),
            ),
            crate::openapi::schemas::refused_by(),
            (
                "new_id_required",
                json!({ "type": "boolean", "description": "Whether the transfer's id is used up, so that another attempt needs a new one." }),
            ),
            (
                "forbidden",
                json!({ "type": "array", "items": number("A zero-based index."), "description": "The transfers of a batch that the policies deny. Absent if that could reveal a hidden record." }),
            ),
            ("line", number("The 1-based line of the JSON syntax error.")),
            ("column", number("The 1-based column of the JSON syntax error.")),
            (
                "retry_after_ms",
                json!({ "type": "integer", "format": "int64", "description": "How many milliseconds to wait before retrying." }),
            ),
        ],
    )
}
