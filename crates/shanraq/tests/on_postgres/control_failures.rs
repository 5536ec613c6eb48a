//! A follower cannot journal a failure, so it must report it to the writer.

use crate::on_postgres::members::wait_for_writer;
use crate::on_postgres::support::Fixture;
use harness::etcd::Servers;
use harness::wait::{wait_for, wait_until};

#[test]
#[ignore = "needs PostgreSQL and etcd"]
fn a_failure_in_a_followers_spool_becomes_a_case() {
    let (fixture, etcd) = (Fixture::start(0), Servers::start(1));
    let writer = fixture.serve_member_with_long_lease("a", &etcd.endpoints());
    wait_for_writer(std::slice::from_ref(&writer));
    fixture.serve_member("b", &etcd.endpoints()).kill();
    let spooled = fixture.path("b/audit-spool/audit_records_lost.failure");
    std::fs::create_dir_all(spooled.parent().unwrap()).unwrap();
    std::fs::write(&spooled, "").unwrap();

    let _follower = fixture.serve_member("b", &etcd.endpoints());
    let case = wait_for("the failure has a case", || {
        let list = writer.get("/v1/cases?open=true");
        list["cases"].get(0).cloned()
    });
    assert_eq!(case["subject"], "audit_records_lost");
    assert!(case["detail"].as_str().unwrap().contains("The node b "), "{case}");
    wait_until("the follower has emptied its spool", || !spooled.exists());
}
