//! Renders the SQL that creates the ledger's database and roles once, when the cluster is bootstrapped.

use super::HEADER;
use crate::scram::verifier;
use crate::{Host, Secrets, Topology};

/// The contents of `roles.sql`. Each role gets only the privileges that it needs. Passwords are given as
/// SCRAM verifiers, so none can appear in the server log. The writer reads `pg_stat_replication` to confirm a
/// standby's flush, and reverts `ALTER SYSTEM` changes to the settings that this relies on. The fence can
/// only read and set a standby's upstream and cancel queries that delay a promotion. No role has a timeout.
pub fn sql(topology: &Topology, secrets: &Secrets) -> String {
    let mut text = format!("-- {HEADER}\n");
    let roles = [
        ("shanraq_owner", &secrets.owner, 20),
        ("shanraq_writer", &secrets.writer, 40),
        (
            "shanraq_reader",
            &secrets.reader,
            topology.limits.reader_connections_max(),
        ),
        ("shanraq_projector", &secrets.projector, 40),
        ("shanraq_fence", &secrets.fence, 10),
    ];
    for (role, password, connections) in roles {
        text += &format!(
            "create role {role} login nosuperuser nocreatedb nocreaterole noreplication\n    connection limit {connections} password '{}';\n",
            verifier(role, password)
        );
    }
    // The group roles that the projection's schema grants privileges to. They are created here because the
    // schema owner, who runs the migrations, cannot create roles.
    for role in ["shanraq_projection", "shanraq_projection_reader"] {
        text += &format!("create role {role} nologin;\n");
    }
    if topology.is_monitored() {
        text += &monitor_role_sql();
    }
    text += super::pgaudit::READER_SQL;
    text += "grant shanraq_projection_reader to shanraq_projection, shanraq_reader;
grant shanraq_reader, pg_read_all_stats to shanraq_projection;
grant shanraq_projection to shanraq_projector;
grant pg_read_all_stats, pg_read_all_settings to shanraq_writer;
grant alter system on parameter synchronous_standby_names, synchronous_commit to shanraq_writer;
grant shanraq_reader to shanraq_writer;
grant pg_read_all_stats, pg_read_all_settings, pg_signal_backend to shanraq_fence;
grant alter system on parameter primary_conninfo, primary_slot_name to shanraq_fence;
grant execute on function pg_reload_conf() to shanraq_fence;
create database shanraq owner shanraq_owner template template0 encoding 'UTF8' locale 'C.UTF-8';
revoke all on database shanraq from public;
grant connect on database shanraq to shanraq_writer, shanraq_reader, shanraq_projector;
\\connect shanraq
alter schema public owner to shanraq_owner;
revoke all on schema public from public;
grant usage on schema public to shanraq_writer, shanraq_reader;
grant execute on function pg_reload_conf() to shanraq_writer;
";
    text
}

/// Creates the exporter's role if it is missing, so this also works in an existing cluster. The role uses
/// peer authentication and can read statistics but no ledger data.
pub fn monitor_role_sql() -> String {
    "do $monitor$
begin
    if not exists (select from pg_roles where rolname = 'prometheus') then
        create role prometheus login nosuperuser nocreatedb nocreaterole noreplication connection limit 5;
        grant pg_monitor to prometheus;
    end if;
end
$monitor$;
"
    .to_owned()
}

/// The post-bootstrap script, which Patroni runs once before any standby exists. It connects over the Unix
/// socket without a password, and creates what nodes need before they can connect.
pub fn bootstrap_script(topology: &Topology, host: &Host) -> String {
    let socket = host.directories.run.display();
    let port = topology.ports.postgres;
    let mut text = format!(
        "#!/bin/sh
# {HEADER}
set -e
# The connection string that Patroni gives is not used: it may carry a password, and a command line is public.
{psql} -X -q -v ON_ERROR_STOP=1 -h {socket} -p {port} -U postgres -d postgres -f {sql}
",
        psql = topology.programs.postgres_directory.join("psql").display(),
        sql = host.directories.config.join("roles.sql").display(),
    );
    // The projection's schema depends on the journal's.
    let schemas = [
        ("journal", topology.nodes),
        ("projection", topology.holds_projection_tables()),
    ];
    for (schema, _) in schemas.into_iter().filter(|(_, is_needed)| *is_needed) {
        let shanraq = topology.programs.shanraq.display();
        text += &format!("{shanraq} node {schema} migrate --socket {socket} --port {port}\n");
        for shard in topology.borrowing_shards() {
            text +=
                &format!("{shanraq} node {schema} migrate --socket {socket} --port {port} --shard {shard}\n");
        }
    }
    text
}
