//! Salvages a deposed region's lost writes, sets its data aside, and copies it again.
//!
//! The data is never rewound, because both regions may have reached the same PostgreSQL timeline number. Every step
//! can be repeated, so an interrupted command is simply run again.

use super::salvage::Summary;
use super::{RegionControl, delegated};
use anyhow::{Context, Result, bail, ensure};
use backup::lost_history::salvage;
use backup::notice::Notice;
use durable_file::Mode;
use member::{PatroniKeys, Site};
use node::MetadataCipher;
use regions::{Failover, Pairing, Salvage};
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage::KeyRing;
use topology::{Host, KEYS_FILE, Privacy, Region, RegionKind, Role, Topology};

/// Opens the cipher for customer text, with the named key store or else the default one beside the key file.
pub type OpenCipher = fn(KeyRing, &std::path::Path, Option<&Privacy>) -> Result<MetadataCipher>;

/// Which region rejoins, and what becomes of its lost writes.
pub struct RejoinOptions<'a> {
    pub region: &'a str,
    /// The new file for the lost writes. Default: `lost-writes-GENERATION.jsonl`.
    pub salvage_to: Option<&'a Path>,
    /// Gives up the lost writes.
    pub without_salvage: bool,
    /// The names of the restrictions not to carry over.
    pub leave_out: &'a [String],
    /// Copies the region even if it is not deposed.
    pub recopy: bool,
    /// After this the procedure fails, but the copy continues.
    pub copy_timeout: Duration,
    pub open_cipher: OpenCipher,
}

impl RejoinOptions<'_> {
    pub(super) fn list_file(&self, failover: &Failover) -> PathBuf {
        self.salvage_to.map_or_else(
            || format!("lost-writes-{}.jsonl", failover.generation).into(),
            Path::to_owned,
        )
    }
}

/// The replay list of a region's lost writes.
pub struct SalvagedWrites {
    pub file: PathBuf,
    pub transfers: u64,
}

/// Returns once the region serves again, with the writes that this run salvaged.
pub fn run(control: &RegionControl, options: &RejoinOptions<'_>) -> Result<Option<SalvagedWrites>> {
    let (name, region) = (options.region, control.topology.region(options.region)?);
    ensure!(
        region.kind != RegionKind::Witness,
        "{name} is a witness, which holds no ledger data"
    );
    let (site, is_partner) = (control.topology.site(region), region.kind == RegionKind::Full);
    let record = control.change(|record| match options.recopy || record.home == *name {
        true => record.depose(name, is_partner),
        false => Ok(()),
    })?;
    let mut salvaged = None;
    if record.deposed.contains(name) {
        ensure!(
            record.writer.is_some() && record.unvalidated_failover().is_none(),
            "the home region has no validated writer yet"
        );
        if control.topology.kubernetes.is_none() {
            rollout::require_reachable(&site, &*control.hosts)?;
        }
        if !is_partner || delegated::claim(control, &record, options)? {
            if let Some(failover) = record
                .unsalvaged_failover(name)
                .filter(|_| !options.without_salvage)
            {
                salvaged = Some(salvage(control, &site, failover, options)?);
            }
            replace_data(control, &site, name)?;
        }
    }
    wait_for_copy(control, region, options.copy_timeout)?;
    match salvaged {
        None => delegated::fetch_list(control, options),
        salvaged => Ok(salvaged),
    }
}

/// Stops a deposed region and sets its data aside, so that it copies the home when it starts.
pub(super) fn replace_data(control: &RegionControl, site: &Topology, name: &str) -> Result<()> {
    control.notify(Notice::Progress(format!(
        "stopping {name} and setting its data aside"
    )));
    rollout::set_data_aside(site, &*control.hosts)?;
    // The region's nodes may have applied a later term before they stopped. An older record would then be ignored,
    // and Patroni would create an empty database instead of a copy.
    let mut rejoined = control.record()?;
    rejoined.deposed.remove(name);
    control.runtime.block_on(async {
        let patroni = PatroniKeys::new(&site.etcd_urls(), &control.tls, &site.name)?;
        patroni.apply(&rejoined, name, &sites(&control.topology)).await?;
        patroni.forget_cluster().await
    })?;
    control.change(|record| {
        record.deposed.remove(name);
        Ok(())
    })?;
    Ok(())
}

/// Starts a region's services, and waits until it serves.
pub(super) fn wait_for_copy(control: &RegionControl, region: &Region, timeout: Duration) -> Result<()> {
    let site = control.topology.site(region);
    if site.kubernetes.is_none() {
        rollout::start_data_services(&site, &*control.hosts)?;
    }
    let goal = format!("{} to copy the ledger", region.name);
    control.wait_for(&goal, timeout, |record, _| {
        let is_serving = rollout::observe_region(&site, &control.secrets_dir)?.are_all_nodes_ready;
        std::thread::sleep(Duration::from_millis(500));
        Ok(
            (is_serving && (region.kind != RegionKind::Full || record.pairing == Pairing::Paired))
                .then_some(()),
        )
    })
}

/// Writes the longest tail that any of the region's servers holds to a new file, and records that in the gap.
fn salvage(
    control: &RegionControl,
    site: &Topology,
    failover: &Failover,
    options: &RejoinOptions<'_>,
) -> Result<SalvagedWrites> {
    let file = options.list_file(failover);
    ensure!(!file.exists(), "--salvage-to: {} already exists", file.display());
    let after_height = failover.gap.as_ref().map_or(0, |gap| gap.after.height);
    let (mut longest, mut errors) = (None::<(Summary, String)>, Vec::new());
    for host in site.hosts_with(Role::Postgres) {
        match read_tail(control, host, after_height, options.leave_out) {
            Ok(tail) => longest = longest.max(Some(tail)),
            Err(error) => errors.push(format!("{}: {error:#}", host.name)),
        }
    }
    // Any acknowledged block is on `copies` servers, so it is on one of those that were read.
    let Some((summary, lines)) = longest.filter(|_| errors.len() < site.copies_in_region()) else {
        bail!(
            "too few servers of the region can be read; start them, or give up its lost writes with --without-salvage. {}",
            errors.join("; ")
        );
    };
    if !summary.request.is_empty() {
        carry_over(control, &summary.request)
            .context("the restrictions of the lost writes cannot be carried over")?;
    }
    durable_file::create_new(&file, Mode::PRIVATE, lines)
        .with_context(|| format!("--salvage-to: cannot write {}", file.display()))?;
    let salvage = Salvage {
        blocks: summary.blocks,
        transfers: summary.transfers,
    };
    control.notify(Notice::Progress(format!(
        "saved {} lost transfers to {}",
        salvage.transfers,
        file.display()
    )));
    control.change(|record| {
        record.gap_mut(failover.generation)?.salvage = Some(salvage);
        Ok(())
    })?;
    Ok(SalvagedWrites {
        file,
        transfers: salvage.transfers,
    })
}

/// Hands the restrictions of the lost blocks to the writer, and passes on its report.
fn carry_over(control: &RegionControl, request: &str) -> Result<()> {
    // The node's user can write to the directory, so root must not follow what it finds there.
    const LEAVE_REQUEST: &str = r#"cd "$1" && runuser --user "$(stat -c %U .)" -- sh -c 'rm -f "$2" && cat > "$1.new" && mv "$1.new" "$1"' sh "$2" "$3""#;
    const READ_REPORT: &str =
        r#"cd "$1" && if [ -f "$3" ]; then runuser --user "$(stat -c %U .)" -- cat "$3"; fi"#;
    let writer = control
        .record()?
        .writer
        .context("the home region has no writer")?;
    let host = control
        .topology
        .hosts
        .iter()
        .find(|host| host.name.to_string() == writer.name);
    let host = host.with_context(|| format!("the topology has no host {}", writer.name))?;
    let args = [
        host.directories.node().display().to_string(),
        salvage::REQUEST_FILE.to_owned(),
        salvage::REPORT_FILE.to_owned(),
    ];
    control
        .hosts
        .run(host, LEAVE_REQUEST, &args, request.as_bytes())?;
    let report = control.wait_for(
        "the writer to carry over the lost restrictions",
        Duration::from_mins(5),
        |_, _| {
            Ok(
                serde_json::from_str::<salvage::Report>(&control.hosts.run(host, READ_REPORT, &args, &[])?)
                    .ok(),
            )
        },
    )?;
    for line in report.map_err(anyhow::Error::msg)? {
        control.notify(Notice::Progress(line));
    }
    Ok(())
}

fn read_tail(
    control: &RegionControl,
    host: &Host,
    after_height: u64,
    leave_out: &[String],
) -> Result<(Summary, String)> {
    let topology = &control.topology;
    let command = [
        topology.programs.shanraq.display().to_string(),
        "cluster".to_owned(),
        "region".to_owned(),
        "salvage".to_owned(),
        format!("--socket={}", host.directories.run.display()),
        format!("--port={}", topology.ports.postgres),
        format!("--key-file={}", host.directories.config.join(KEYS_FILE).display()),
        format!("--after-height={after_height}"),
    ];
    let key_store = topology.privacy.iter().flat_map(|privacy| {
        let settings = privacy.vault_settings().into_iter();
        let variables =
            settings.map(|(name, value)| format!("SHANRAQ_VAULT_{}={value}", name.to_uppercase()));
        [
            "env".to_owned(),
            format!("SHANRAQ_KEY_STORE={}", privacy.key_store),
        ]
        .into_iter()
        .chain(variables)
    });
    let node_config = host.directories.config.join("node.toml");
    let needs_config = topology.isolate_nodes || topology.archive_of_pruned_blocks().is_some();
    let node_config = needs_config.then(|| format!("--node-config={}", node_config.display()));
    // Only the nodes' user can read the keys. If it is isolated, PostgreSQL's socket does not admit it.
    let server = topology
        .isolate_nodes
        .then(|| format!("--server={}", host.address));
    let user = topology.node_user().as_str();
    let script = format!(r#"cd / && exec runuser --user {user} -- "$@""#);
    let command: Vec<String> = key_store
        .chain(command)
        .chain(node_config)
        .chain(server)
        .chain(leave_out.iter().map(|name| format!("--leave-out={name}")))
        .collect();
    let mut lines = control.hosts.run(host, &script, &command, &[])?;
    let summary = lines.split_off(lines.trim_end().rfind('\n').map_or(0, |end| end + 1));
    Ok((
        serde_json::from_str(&summary).context("the output is incomplete")?,
        lines,
    ))
}

fn sites(topology: &Topology) -> Vec<Site> {
    let site = |region: &topology::Region| {
        let servers = topology
            .hosts_in(&region.name)
            .filter(|host| host.has(Role::Postgres));
        Site {
            name: region.name.clone(),
            is_full: region.kind == RegionKind::Full,
            postgres: servers
                .map(|host| (host.address.to_string(), topology.ports.postgres))
                .collect(),
        }
    };
    topology.regions.iter().map(site).collect()
}
