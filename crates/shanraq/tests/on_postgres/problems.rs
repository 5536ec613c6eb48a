//! Tests that a cluster member names what is wrong with its database.

use crate::on_postgres::members::wait_for_writer;
use crate::on_postgres::support::Fixture;
use crate::support::problems::assert_views;
use harness::postgres::StopMode;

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
    for [inject, repair] in faults {
        // A writer that loses its database exits, so the fault meets a follower that is about to take over.
        let mut nodes = Vec::from(["a", "b"].map(|name| fixture.serve_member(name, &etcd.endpoints())));
        let writer = nodes.remove(wait_for_writer(&nodes));
        inject(&mut fixture);
        drop(writer);
        assert_views(&nodes[0], "NOD-0047", true);
        repair(&mut fixture);
        wait_for_writer(&nodes);
        assert_views(&nodes[0], "NOD-0047", false);
    }
}
