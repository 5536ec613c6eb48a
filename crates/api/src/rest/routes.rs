//! Binds each REST operation to its handler. The method and path come from the operation table.

use super::login::{issuers, page, passkeys, sign_on};
use super::{access, accounts, handlers, login, payment_files, schedule, statements, transfers};
use crate::operations::{Operation, RestBinding};
use crate::service::state::ApiState;
use axum::http::Method;
use axum::routing::{MethodFilter, MethodRouter, on};

/// Returns the handler of an operation, restricted to its method.
///
/// # Panics
/// Panics if the operation has no handler, which any test that starts a server would detect.
pub(super) fn route(operation: &Operation, rest: &RestBinding) -> MethodRouter<ApiState> {
    let method: Method = rest.method.parse().expect("the table has valid methods");
    let method = MethodFilter::try_from(method).expect("the table has standard methods");
    match operation.action.name {
        "createAccounts" => on(method, handlers::create_accounts),
        "createTransfers" => on(method, handlers::create_transfers),
        "cancelTransfers" => on(method, schedule::cancel_transfers),
        "createTransaction" => on(method, handlers::create_transaction),
        "putTransfer" => on(method, transfers::put_transfer),
        "refundTransfer" => on(method, transfers::refund_transfer),
        "reverseTransfer" => on(method, transfers::reverse_transfer),
        "reverseTransaction" => on(method, transfers::reverse_transaction),
        "previewTransfer" => on(method, transfers::preview_transfer),
        "previewTransaction" => on(method, transfers::preview_transaction),
        "describeAccount" => on(method, accounts::describe_account),
        "describeAccounts" => on(method, accounts::describe_accounts),
        "searchAccounts" => on(method, accounts::search_accounts),
        "getBalanceSeries" => on(method, accounts::balance_series),
        "listHolds" => on(method, accounts::list_holds),
        "getStatement" => on(method, statements::get_statement),
        "getPaymentMapping" => on(method, payment_files::get_mapping),
        "setPaymentMapping" => on(method, payment_files::set_mapping),
        "planPaymentFile" => on(method, payment_files::plan),
        "uploadPaymentFile" => on(method, payment_files::upload),
        "listPaymentFiles" => on(method, payment_files::list_receipts),
        "getPaymentFile" => on(method, payment_files::get_receipt),
        "lookupAccounts" => on(method, handlers::lookup_accounts),
        "lookupTransfers" => on(method, handlers::lookup_transfers),
        "queryAccounts" => on(method, handlers::query_accounts),
        "queryTransfers" => on(method, handlers::query_transfers),
        "getAccount" => on(method, handlers::get_account),
        "getAccountTransfers" => on(method, handlers::account_transfers),
        "getAccountBalance" => on(method, handlers::account_balance),
        "getTransfer" => on(method, transfers::get_transfer),
        "transferStates" => on(method, schedule::transfer_states),
        "scheduledTransfers" => on(method, schedule::list_scheduled),
        "getTransaction" => on(method, handlers::get_transaction),
        "listLedgers" => on(method, handlers::list_ledgers),
        "describeLedger" => on(method, handlers::describe_ledger),
        "trialBalance" => on(method, handlers::trial_balance),
        "health" => on(method, handlers::health),
        "deepHealth" => on(method, handlers::deep_health),
        "ready" => on(method, handlers::ready),
        "status" => on(method, handlers::status),
        "handover" => on(method, handlers::handover),
        "activateRules" => on(method, schedule::activate_rules),
        "reports" => on(method, handlers::list_reports),
        "latestReport" => on(method, handlers::latest_report),
        "openAccess" => on(method, access::bootstrap),
        "recoverAccess" => on(method, access::recover),
        "me" => on(method, access::me),
        "listActors" => on(method, access::list_actors),
        "createActor" => on(method, access::create_actor),
        "changeActor" => on(method, access::change_actor),
        "listKeys" => on(method, access::list_all_keys),
        "createKey" => on(method, access::create_key),
        "endKey" => on(method, access::revoke_key),
        "getPolicies" => on(method, access::get_policies),
        "setPolicies" => on(method, access::set_policies),
        "inviteActor" => on(method, access::invite_actor),
        "login" => on(method, login::log_in),
        "beginOwnFactor" => on(method, login::begin_factor),
        "setOwnLogin" => on(method, login::set_own_login),
        "listOwnKeys" => on(method, login::list_own_keys),
        "endOwnKey" => on(method, login::revoke_own_key),
        "listOwnPasskeys" => on(method, passkeys::list_own),
        "beginOwnPasskey" => on(method, passkeys::begin_registration),
        "createOwnPasskey" => on(method, passkeys::register),
        "endOwnPasskey" => on(method, passkeys::remove_own),
        "beginPasskeyLogin" => on(method, passkeys::begin_login),
        "loginWithPasskey" => on(method, passkeys::log_in),
        "logOut" => on(method, login::log_out),
        "loginPage" => on(method, page::show),
        "beginSignOn" => on(method, sign_on::begin),
        "finishSignOn" => on(method, sign_on::finish),
        "redeemTicket" => on(method, sign_on::redeem_ticket),
        "listIssuers" => on(method, issuers::list_issuers),
        "setIssuer" => on(method, issuers::set_issuer),
        "endIssuer" => on(method, issuers::remove_issuer),
        "metrics" => on(method, handlers::metrics),
        "openapi" => on(method, handlers::openapi),
        name => panic!("the REST operation {name} has no handler"),
    }
}
