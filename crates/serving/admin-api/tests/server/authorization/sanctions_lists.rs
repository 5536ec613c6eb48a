//! Named lists, what an import removes, and hits on identifiers and addresses.

use super::approvals::enable_approval;
use super::bank::{Bank, transfer};
use super::compliance::{LISTED, cases, import_list};
use super::payment_files::{FILES, bank_with_mapping, outcomes, send_file};
use serde_json::json;

const FRAUD: &str = "/v1/screening/lists?name=fraud";

#[tokio::test(flavor = "multi_thread")]
async fn the_bics_and_addresses_of_a_payment_file_are_screened() {
    let bank = bank_with_mapping().await;
    let key = &bank.root_key;
    let funding = b"payment_id,debtor_account,creditor_account,amount,currency\nF,CFUND,C1,100.00,EUR\n";
    send_file(&bank.server, key, FILES, funding).await;
    send_file(
        &bank.server,
        key,
        FRAUD,
        b"name,bic\nQuellmar,QUELDEFF\nOrlo Vantrek,\n",
    )
    .await
    .ok();
    let parties = [
        "<IntrmyAgt1><FinInstnId><BICFI>QUELDEFFXXX</BICFI></FinInstnId></IntrmyAgt1>",
        "<Cdtr><Id><OrgId><AnyBIC>QUELDEFF</AnyBIC></OrgId></Id></Cdtr>",
        "<Cdtr><PstlAdr><Ctry>DE</Ctry><AdrLine>c/o Quellmar</AdrLine></PstlAdr></Cdtr>",
        "<Cdtr><PstlAdr><AdrLine>1234 Quellmar</AdrLine></PstlAdr></Cdtr>",
        "<Cdtr><PstlAdr><AdrLine>Warehouse of Orlo</AdrLine><AdrLine>Vantrek, Long Harbour Road 1</AdrLine></PstlAdr></Cdtr>",
    ];
    let mut payments = String::new();
    for (amount, party) in (1..).zip(parties) {
        payments += &format!(
            "<CdtTrfTxInf><PmtId><EndToEndId>E{amount}</EndToEndId></PmtId><Amt><InstdAmt Ccy=\"EUR\">{amount}\
             </InstdAmt></Amt>{party}<CdtrAcct><Id><Othr><Id>C2</Id></Othr></Id></CdtrAcct></CdtTrfTxInf>"
        );
    }
    let file = format!(
        "<Document xmlns=\"urn:iso:std:iso:20022:tech:xsd:pain.001.001.09\"><CstmrCdtTrfInitn><GrpHdr><MsgId>M</MsgId>\
         </GrpHdr><PmtInf><PmtInfId>B</PmtInfId><DbtrAcct><Id><Othr><Id>C1</Id></Othr></Id></DbtrAcct>{payments}</PmtInf>\
         </CstmrCdtTrfInitn></Document>"
    );
    let upload = send_file(&bank.server, key, FILES, file.as_bytes()).await;
    assert_eq!(
        outcomes(&upload.json()),
        ["refused", "refused", "refused", "paid", "refused"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn own_lists_coexist_and_an_import_shows_what_it_removes() {
    let bank = Bank::with_accounts().await;
    let key = &bank.root_key;
    import_list(&bank, LISTED).await;
    let file = b"name,bic,dob,country,note\nIlka Brumhalt,QUELDEFF,1970,KZ,x\n";
    let status = send_file(&bank.server, key, FRAUD, file).await.ok();
    assert_eq!(status["lists"][1]["source"], "fraud");
    assert!(status["warnings"].to_string().contains("note"));

    let shorter = b"name\nIlka Brumhalt\n";
    let preview = send_file(&bank.server, key, &format!("{FRAUD}&dry_run=true"), shorter)
        .await
        .ok();
    assert_eq!(preview["imports"][0]["removed"], json!(["QUELDEFF"]));
    assert_eq!(preview["lists"], status["lists"]);

    let by_bic = json!({ "metadata": { "creditor_agent": "QUELDEFF500" } });
    assert_ne!(bank.book(key, &[transfer(1, 1, 2, 5, by_bic)]).await, "created");
    let id = cases(&bank).await[0]["id"].as_str().unwrap().to_owned();
    let case = bank.get(key, &format!("/v1/compliance/cases/{id}")).await.ok();
    assert_eq!(case["hits"][0]["dates_of_birth"], json!(["1970"]));
    assert_eq!(case["hits"][0]["countries"], json!(["KZ"]));
    let by_address = json!({ "metadata": { "address": format!("c/o {LISTED}") } });
    assert_ne!(
        bank.book(key, &[transfer(2, 1, 2, 5, by_address)]).await,
        "created"
    );

    enable_approval(&bank).await;
    let imported = send_file(&bank.server, key, FRAUD, shorter).await.ok();
    assert_eq!(imported["imports"][0]["proposal"], "1");
    let still_listed = json!({ "metadata": { "creditor_agent": "QUELDEFF500" } });
    assert_ne!(
        bank.book(key, &[transfer(3, 1, 2, 5, still_listed)]).await,
        "created"
    );
}
