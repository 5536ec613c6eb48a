//! Tests that start a cluster or its services, and so need root.

mod anomalies;
mod balancer;
mod cluster;
mod encrypted_cluster;
mod failover;
mod first_administrator;
mod hosts;
mod incidents;
mod outcomes;
mod tls_changes;
