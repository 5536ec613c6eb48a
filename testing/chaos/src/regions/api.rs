//! The API of each region, however the cluster is deployed.

use crate::history::Consistency;
use crate::load::RestClient;
use crate::polling::eventually;
use anyhow::{Context, Result, anyhow, ensure};
use local_cluster::LocalCluster;
use serde_json::Value;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use topology::TlsMode;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct RegionApi {
    /// The regions that serve clients, each with its `host:port`.
    pub(super) sites: Vec<(String, String)>,
    pub(super) ca_file: Option<PathBuf>,
    pub(super) key: Option<String>,
    pub(super) has_added_shard: bool,
}

impl RegionApi {
    pub(super) fn of(cluster: &LocalCluster) -> Self {
        let topology = cluster.topology();
        let sites = topology.regions.iter().filter_map(|region| {
            let address = SocketAddr::new(
                *topology.client_addresses(region).first()?,
                topology.ports.balancer_api,
            );
            Some((region.name.clone(), address.to_string()))
        });
        Self {
            sites: sites.collect(),
            ca_file: (topology.tls == Some(TlsMode::On))
                .then(|| cluster.secrets_dir().join("pki/authorities.pem")),
            key: None,
            has_added_shard: topology.shard_count() > 1,
        }
    }

    pub(super) fn client(&self, region: &str, timeout: Duration) -> Result<RestClient> {
        let mut client = RestClient::new(&[self.address_of(region)], 0, timeout);
        if let Some(key) = &self.key {
            client = client.with_key(key);
        }
        match &self.ca_file {
            Some(file) => client.with_ca_file(file),
            None => Ok(client),
        }
    }

    pub(super) fn url_of(&self, region: &str) -> String {
        let scheme = if self.ca_file.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.address_of(region))
    }

    pub(super) fn address_of(&self, region: &str) -> String {
        let site = self.sites.iter().find(|(name, _)| name == region);
        site.expect("the region serves clients").1.clone()
    }

    /// Sends a request to a region, and returns the body of a successful response.
    pub(super) async fn request(
        &self,
        region: &str,
        method: &str,
        path: &str,
        body: &Value,
    ) -> Result<Value> {
        let mut client = self.client(region, REQUEST_TIMEOUT)?;
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let response = client.send(method, path, Consistency::Linearizable, &body).await;
        let response = response.map_err(|failure| anyhow!("{method} {path} in {region}: {failure:?}"))?;
        ensure!(
            response.status < 300,
            "{method} {path} in {region}: {}",
            response.body
        );
        Ok(response.body)
    }

    /// The bits that put an id on the added shard; 0 without one.
    pub(super) async fn shard_prefix(&self, home: &str) -> Result<u128> {
        if !self.has_added_shard {
            return Ok(0);
        }
        eventually("an id of the added shard", async || {
            let placement = self.request(home, "GET", "/v1/placement", &Value::Null).await?;
            let prefix = placement["shards"][1]["prefix"].as_str();
            Ok(u128::from_str_radix(prefix.context("shard 1 has no prefix")?, 16)? << 88)
        })
        .await
    }

    /// `/cluster/regions`, as a node of this region sees it.
    pub(super) async fn map(&self, region: &str) -> Result<Value> {
        self.request(region, "GET", "/cluster/regions", &Value::Null)
            .await
    }
}
