// What each role may do. Policies of your own come on top: `permit` adds, `forbid` takes away.

@id("role-viewer")
permit (principal in Role::"viewer", action in Action::"read_books", resource);

@id("role-teller")
permit (principal in Role::"teller", action in [Action::"read_books", Action::"post", Action::"manage_webhooks"], resource);

@id("role-accountant")
permit (
    principal in Role::"accountant",
    action in [Action::"read_books", Action::"post", Action::"manage_accounts", Action::"close_books", Action::"manage_webhooks"],
    resource
);

@id("role-approver")
permit (
    principal in Role::"approver",
    action in [Action::"read_books", Action::"review", Action::"approve"],
    resource
);

@id("role-operator")
permit (
    principal in Role::"operator",
    action in [Action::"watch", Action::"operate", Action::"manage_webhooks", Action::"replay"],
    resource
);

@id("role-security-officer")
permit (
    principal in Role::"security_officer",
    action in [
        Action::"watch", Action::"read_access", Action::"manage_access", Action::"review", Action::"read_audit",
        Action::"read_controls"
    ],
    resource
);

@id("role-compliance-officer")
permit (
    principal in Role::"compliance_officer",
    action in [Action::"read_books", Action::"compliance", Action::"close_books", Action::"privacy", Action::"read_controls"],
    resource
);

@id("role-auditor")
permit (
    principal in Role::"auditor",
    action in [
        Action::"read_books", Action::"watch", Action::"read_access", Action::"review", Action::"read_audit",
        Action::"read_controls",
        Action::"getScreening", Action::"listLimits", Action::"listFreezes", Action::"getMonitoringRules",
        Action::"listComplianceCases", Action::"getComplianceCase", Action::"getPrivacy", Action::"listErasures",
        Action::"listClearances", Action::"listWebhooks", Action::"getWebhook"
    ],
    resource
);

@id("role-administrator")
permit (principal in Role::"administrator", action, resource);
