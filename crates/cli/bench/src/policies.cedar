// The policies of a protected benchmark server. Each applies to the benchmark's user and is checked for every transfer. None matches.
@id("amount") forbid (principal, action in Action::"post", resource) when { context.amount > 1000000000 };
@id("ledger") forbid (principal, action in Action::"post", resource) unless { resource in [Ledger::"1", Ledger::"978"] };
@id("code") forbid (principal, action in Action::"post", resource) when { [90, 91, 92].contains(context.code) };
@id("closing") forbid (principal, action in Action::"post", resource) when { context.flags.closing || context.flags.imported };
@id("blocked-payer") forbid (principal, action in Action::"post", resource)
when { ["900000001", "900000002", "900000003"].contains(context.debit.id) };
@id("blocked-payee") forbid (principal, action in Action::"post", resource)
when { ["900000004", "900000005", "900000006"].contains(context.credit.id) };
@id("frozen") forbid (principal, action in Action::"post", resource) when { context.debit.code == 99 && context.amount > 100 };
@id("own-account") forbid (principal, action in Action::"post", resource)
when { context.credit.owner == "900000007" && context.debit.owner != "900000007" };
@id("network") forbid (principal, action in Action::"post", resource) unless { context.network.isLoopback() };
@id("suspended") forbid (principal, action in Action::"post", resource)
when { principal.hasTag("suspended") || context.time < datetime("2020-01-01") };
