//! The setup job of a witness. Every run takes the certificate from `secrets.initial`, because it cannot issue one.

use super::Job;
use crate::ClusterError;
use crate::apply::ProgressCallback;
use crate::helm::api::SECRETS;
use crate::helm::keys::Entries;
use crate::helm::record::Record;
use crate::helm::{objects, pod_edits, sites};
use std::time::{Duration, SystemTime};
use topology::{OPERATOR_CERT_DIR, Secrets, chart};

/// The full regions have issued the next certificate by then.
const EXPIRY_NOTICE: Duration = Duration::from_hours(30 * 24);

impl Job<'_> {
    pub(super) fn run_witness(&mut self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        let stored = self.api.get(SECRETS, objects::KEYS)?.unwrap_or_default();
        self.record = Record::take(&mut Entries::from_secret(&stored))?;
        sites::admit(&self.record, &self.topology)?;
        self.record.site_layout = sites::layout(&self.topology);
        self.record.volumes.clone_from(&self.setup.release.volumes);
        // Health checks present the certificate that they find here.
        let directory = self.secrets_dir.join(OPERATOR_CERT_DIR);
        Entries::read(&self.setup.initial_secrets)?.write(&directory)?;
        sites::choose_initial_home(&mut self.topology, &directory)?;
        let member = self.global_member().expect("a valid witness has a member");
        let own = chart::WitnessSecrets::open(member, &directory)?;
        self.publish_witness(&own.secrets)?;
        self.replace_unready_pods(progress)?;
        self.join_global_etcd(&|job| job.publish_witness(&own.secrets), progress)?;
        objects::update_claims(&self.api, &self.topology.release_site())?;
        self.replace_witness(progress)?;
        if own.expires < SystemTime::now() + EXPIRY_NOTICE {
            let problem = "secrets.initial: the certificate expires within 30 days; repeat `shanraq cluster helm share`";
            return Err(ClusterError::Refused(problem.to_owned()));
        }
        Ok(())
    }

    fn publish_witness(&mut self, secrets: &Secrets) -> Result<(), ClusterError> {
        let sets = self.own_sets()?.map_err(ClusterError::Refused)?;
        let mut entries = Entries::default();
        self.record.put(&mut entries);
        objects::store_keys(&self.api, &entries)?;
        let mut pod_secrets = chart::pod_secrets(&self.topology, secrets);
        if let Some(member) = &self.joining_member {
            pod_edits::join_etcd(&mut pod_secrets, member);
        }
        self.digests = objects::store_pod_files(&self.api, &pod_secrets, &sets)?;
        Ok(())
    }

    fn replace_witness(&self, progress: ProgressCallback<'_>) -> Result<(), ClusterError> {
        self.replace_in_turn(
            || Ok(None),
            |pod, _| {
                self.await_turn_of(&pod.name)?;
                progress(&format!("replacing {}", pod.name));
                self.remove(pod)
            },
        )
    }
}
