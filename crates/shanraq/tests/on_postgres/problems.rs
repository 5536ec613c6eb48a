//! Tests that a cluster member names what is wrong with its database.

use crate::on_postgres::members::wait_for_writer;
use crate::on_postgres::support::{Fixture, Payments as _};
use crate::support::problems::assert_views;
use harness::postgres::StopMode;
use harness::wait::eventually;

fn alter_writer(fixture: &Fixture, change: &str) {
    let _ = fixture
        .servers
        .primary
        .sql(&format!("alter role test_writer {change}"));
    let _ = fixture
        .servers
        .primary
        .sql("select pg_terminate_backend(pid) from pg_stat_activity where usename = 'test_writer'");
}

#[test]
#[ignore = "needs PostgreSQL and etcd"]
fn every_view_names_a_database_that_refuses_writes() {
    let faults: [[fn(&mut Fixture); 2]; 3] = [
        [
            |it| it.servers.standbys[0].stop(StopMode::Fast),
            |it| it.servers.standbys[0].start(),
        ],
        [
            |it| alter_writer(it, "set default_transaction_read_only = on"),
            |it| alter_writer(it, "reset all"),
        ],
        [
            |it| alter_writer(it, "valid until '2000-01-01'"),
            |it| alter_writer(it, "valid until 'infinity'"),
        ],
    ];
    let (mut fixture, etcd) = (Fixture::start(1), harness::etcd::Servers::start(1));
    let node = fixture.serve_member_with_long_lease("a", &etcd.endpoints());
    wait_for_writer(std::slice::from_ref(&node));
    node.open_accounts();
    for ([inject, repair], id) in faults.into_iter().zip(1..) {
        inject(&mut fixture);
        assert_eq!(node.try_pay(id..id + 1), None);
        assert_views(&node, "NOD-0047", true);
        repair(&mut fixture);
        eventually(|| node.try_pay(id..id + 1).is_some());
        assert_views(&node, "NOD-0047", false);
    }
    assert_eq!(node.credited_total(), "15");
}
