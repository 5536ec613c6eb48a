//! A single-machine Kubernetes, started directly from its binaries.
//!
//! Everything runs in private namespaces under one process. Killing that process ends all of it, including
//! pods and their mounts.

use super::programs::KubernetesBinaries;
use crate::suite::recreate_directory;
use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tooling::process::{capture, run};

/// The machine's own address.
pub const ADDRESS: &str = "10.77.0.1";
const POD_CIDR: &str = "10.88.0.0/24";
/// The issuer in the tokens of service accounts.
pub const TOKEN_ISSUER: &str = "https://10.77.0.1:6443";
const SERVICE_CIDR: &str = "10.96.0.0/16";
/// How long a component may take to respond on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The running Kubernetes, which stops on drop.
pub struct Machine {
    folder: PathBuf,
    binaries: KubernetesBinaries,
    /// The process that owns the namespaces.
    init: Child,
}

impl Machine {
    /// Starts Kubernetes, after emptying `folder`.
    pub fn start(binaries: KubernetesBinaries, folder: &Path) -> Result<Self> {
        recreate_directory(folder)?;
        fs::create_dir_all(folder.join("cni"))?;
        // The script acts as init and reaps orphans. Whatever the components write outside their directories
        // goes to a tmpfs that disappears with it.
        let script = "mount -t tmpfs none /run && mkdir -p /run/netns && mount -t tmpfs none /var/log && echo up && \
                      while :; do sleep 3600 & wait $!; done";
        let mut init = Command::new("setpriv")
            // Also stop if this process is killed.
            .args([
                "--pdeathsig",
                "KILL",
                "unshare",
                "--net",
                "--mount",
                "--pid",
                "--fork",
                "--mount-proc",
                "--kill-child",
            ])
            .args(["--propagation", "private", "bash", "-c", script])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .context("cannot start `setpriv`")?;
        let mut output = [0; 3];
        let stdout = init.stdout.as_mut().context("stdout is not piped")?;
        std::io::Read::read_exact(stdout, &mut output)
            .context("cannot create namespaces; run this test as root")?;
        let machine = Self {
            folder: folder.to_owned(),
            binaries,
            init,
        };
        machine.bring_up()?;
        Ok(machine)
    }

    fn bring_up(&self) -> Result<()> {
        for args in [
            "link set lo up",
            "link add node0 type veth peer name node1",
            "link set node1 up",
            &format!("addr add {ADDRESS}/24 dev node0"),
            "link set node0 up",
            "route add default dev node0",
        ] {
            capture(self.command_inside("ip").args(args.split(' ')))?;
        }
        let token_file = self.write_configuration()?;
        let file = |name: &str| self.folder.join(name).display().to_string();
        let etcd_url = "http://127.0.0.1:2379";
        self.launch(
            "etcd",
            Path::new("etcd"),
            &[
                &format!("--data-dir={}", file("etcd")),
                &format!("--listen-client-urls={etcd_url}"),
                &format!("--advertise-client-urls={etcd_url}"),
            ],
        )?;
        self.launch(
            "containerd",
            Path::new("containerd"),
            &["--config", &file("containerd.toml")],
        )?;
        self.launch(
            "kube-apiserver",
            &self.binaries.server.join("kube-apiserver"),
            &[
                &format!("--etcd-servers={etcd_url}"),
                &format!("--bind-address={ADDRESS}"),
                &format!("--advertise-address={ADDRESS}"),
                &format!("--cert-dir={}", file("certificates")),
                &format!("--token-auth-file={}", token_file.display()),
                &format!("--service-account-issuer={TOKEN_ISSUER}"),
                &format!("--service-account-key-file={}", file("accounts.pub")),
                &format!("--service-account-signing-key-file={}", file("accounts.key")),
                "--authorization-mode=RBAC,Node",
                &format!("--service-cluster-ip-range={SERVICE_CIDR}"),
                // The machine's name does not resolve in DNS.
                "--kubelet-preferred-address-types=InternalIP",
            ],
        )?;
        self.wait_until("kube-apiserver is ready", || {
            capture(self.kubectl().args(["get", "--raw", "/readyz"])).map(drop)
        })?;
        let kubeconfig = format!("--kubeconfig={}", file("kubeconfig"));
        self.launch(
            "kube-controller-manager",
            &self.binaries.server.join("kube-controller-manager"),
            &[
                &kubeconfig,
                &format!("--service-account-private-key-file={}", file("accounts.key")),
                &format!("--root-ca-file={}", file("certificates/apiserver.crt")),
                "--leader-elect=false",
            ],
        )?;
        let scheduler = self.binaries.server.join("kube-scheduler");
        self.launch(
            "kube-scheduler",
            &scheduler,
            &[&kubeconfig, "--leader-elect=false"],
        )?;
        self.load_pause_image()?;
        self.launch(
            "kubelet",
            &self.binaries.node.join("kubelet"),
            &[
                &kubeconfig,
                &format!("--config={}", file("kubelet.json")),
                &format!("--root-dir={}", file("kubelet")),
                "--hostname-override=node",
                &format!("--node-ip={ADDRESS}"),
            ],
        )?;
        self.launch(
            "kube-proxy",
            &self.binaries.node.join("kube-proxy"),
            &[
                &kubeconfig,
                "--hostname-override=node",
                &format!("--cluster-cidr={POD_CIDR}"),
                "--conntrack-max-per-core=0",
            ],
        )?;
        self.wait_until("the Kubernetes node is ready", || {
            let wait = ["wait", "--for=condition=Ready", "node/node", "--timeout=20s"];
            capture(self.kubectl().args(wait)).map(drop)
        })
    }

    /// Writes the keys and configuration files. Returns the path of the file with the administrator's token.
    fn write_configuration(&self) -> Result<PathBuf> {
        let file = |name: &str| self.folder.join(name);
        let key = file("accounts.key");
        capture(
            Command::new("openssl")
                .args(["genrsa", "-out"])
                .arg(&key)
                .arg("2048"),
        )?;
        let mut extract_public_key = Command::new("openssl");
        capture(
            extract_public_key
                .args(["rsa", "-pubout", "-in"])
                .arg(&key)
                .arg("-out")
                .arg(file("accounts.pub")),
        )?;
        let token = capture(Command::new("openssl").args(["rand", "-hex", "16"]))?;
        let token = token.trim();
        write_private(
            &file("tokens.csv"),
            &format!("{token},admin,1,\"system:masters\"\n"),
        )?;
        let kubeconfig = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "trial",
            "clusters": [{
                "name": "trial",
                // The API server's certificate is self-signed, and this network is isolated.
                "cluster": { "server": format!("https://{ADDRESS}:6443"), "insecure-skip-tls-verify": true },
            }],
            "users": [{ "name": "admin", "user": { "token": token } }],
            "contexts": [{ "name": "trial", "context": { "cluster": "trial", "user": "admin" } }],
        });
        write_private(&file("kubeconfig"), &kubeconfig.to_string())?;
        fs::write(file("containerd.toml"), self.containerd_config())?;
        // Each pod gets a point-to-point link to the machine, so that its traffic passes through the service
        // rules.
        let cni_config = json!({
            "cniVersion": "0.4.0",
            "name": "pods",
            "plugins": [{
                "type": "ptp",
                "ipam": {
                    "type": "host-local",
                    "dataDir": file("addresses"),
                    "ranges": [[{ "subnet": POD_CIDR }]],
                    "routes": [{ "dst": "0.0.0.0/0" }],
                },
            }],
        });
        fs::write(file("cni/pods.conflist"), cni_config.to_string())?;
        fs::write(file("kubelet.json"), self.kubelet_config()?.to_string())?;
        Ok(file("tokens.csv"))
    }

    fn containerd_config(&self) -> String {
        let folder = self.folder.display();
        format!(
            "version = 2
root = \"{folder}/images\"
state = \"/run/containerd\"
[grpc]
address = \"/run/containerd.sock\"
[plugins.\"io.containerd.grpc.v1.cri\"]
sandbox_image = \"{PAUSE_IMAGE}\"
restrict_oom_score_adj = true
[plugins.\"io.containerd.grpc.v1.cri\".cni]
bin_dir = \"/usr/lib/cni\"
conf_dir = \"{folder}/cni\"
"
        )
    }

    fn kubelet_config(&self) -> Result<Value> {
        let mut settings = json!({
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "address": ADDRESS,
            "authentication": { "anonymous": { "enabled": true }, "webhook": { "enabled": false } },
            "authorization": { "mode": "AlwaysAllow" },
            "cgroupDriver": "cgroupfs",
            "cgroupsPerQOS": false,
            "enforceNodeAllocatable": [],
            "failSwapOn": false,
            "containerRuntimeEndpoint": "unix:///run/containerd.sock",
            "resolvConf": "",
            // Do not evict pods when the disk is full for unrelated reasons.
            "evictionHard": {},
            "localStorageCapacityIsolation": false,
            // Keep unused images, because no registry has them.
            "imageGCHighThresholdPercent": 100,
        });
        if let Some(group) = own_cpu_cgroup()? {
            settings["cgroupRoot"] = group.into();
        }
        Ok(settings)
    }

    /// Builds and loads the pause container, which holds a pod's namespaces.
    fn load_pause_image(&self) -> Result<()> {
        let build_directory = tempfile::tempdir()?;
        let source = build_directory.path().join("pause.c");
        fs::write(&source, include_str!("pause.c"))?;
        run(Command::new("gcc")
            .args(["-std=gnu23", "-static", "-O2", "-o"])
            .arg(build_directory.path().join("pause"))
            .arg(&source))?;
        fs::write(
            build_directory.path().join("Containerfile"),
            "FROM scratch\nCOPY pause /pause\nENTRYPOINT [\"/pause\"]\n",
        )?;
        run(Command::new("podman")
            .args(["build", "--quiet", "--tag", PAUSE_IMAGE])
            .arg(build_directory.path()))?;
        self.load_image(PAUSE_IMAGE)
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Imports an image from Podman.
    pub fn load_image(&self, image: &str) -> Result<()> {
        let file = self.folder.join("image.tar");
        run(Command::new("podman")
            .args(["save", "--quiet", "--output"])
            .arg(&file)
            .arg(image))?;
        capture(self.ctr().args(["images", "import"]).arg(&file))?;
        Ok(fs::remove_file(&file)?)
    }

    /// Builds a command that runs inside the machine's namespaces, where pods and services are reachable.
    pub fn command_inside(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        let namespace_args = ["--net", "--mount", "--pid", "--wdns=/"];
        // We started `unshare`; its child is the init process inside.
        command
            .arg(format!("--target={}", self.init_pid()))
            .args(namespace_args)
            .arg(program);
        command
    }

    /// The outside PID of the machine's init process.
    fn init_pid(&self) -> String {
        let id = self.init.id();
        let children = fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap_or_default();
        children.split(' ').next().unwrap_or_default().to_owned()
    }

    pub fn kubectl(&self) -> Command {
        let mut command = self.command_inside(self.binaries.client.join("kubectl"));
        command.arg("--kubeconfig").arg(self.folder.join("kubeconfig"));
        command
    }

    /// Builds a command whose `kubectl` can reach only this machine.
    pub fn command_with_kubectl(&self, program: &Path) -> Command {
        let mut command = self.command_inside(program);
        let path = format!("{}:/usr/bin:/bin", self.binaries.client.display());
        command
            .env("PATH", path)
            .env("KUBECONFIG", self.folder.join("kubeconfig"));
        command
    }

    /// Applies the objects, and saves them in a file called `name`.
    pub fn apply(&self, name: &str, objects: &[Value]) -> Result<()> {
        let file = self.folder.join(format!("{name}.json"));
        fs::write(
            &file,
            json!({ "apiVersion": "v1", "kind": "List", "items": objects }).to_string(),
        )?;
        capture(self.kubectl().args(["apply", "--filename"]).arg(file)).map(drop)
    }

    /// Builds a `ctr` command for the machine's containerd.
    pub fn ctr(&self) -> Command {
        let mut command = self.command_inside("ctr");
        command.args(["--address", "/run/containerd.sock", "--namespace", "k8s.io"]);
        command
    }

    fn launch(&self, name: &str, program: &Path, arguments: &[&str]) -> Result<()> {
        let mut command = self.command_inside(program);
        command.args(arguments);
        self.spawn(name, command)
    }

    /// Starts a command built by [`Self::command_inside`], logging to a file called `name`.
    pub fn spawn(&self, name: &str, mut command: Command) -> Result<()> {
        let log = File::create(self.folder.join(format!("{name}.log")))?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        command.spawn().with_context(|| format!("cannot start {name}"))?;
        Ok(())
    }

    /// Retries until `attempt` succeeds or the timeout expires.
    pub fn wait_until(&self, what: &str, mut attempt: impl FnMut() -> Result<()>) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        while let Err(error) = attempt() {
            if Instant::now() > deadline {
                let folder = self.folder.display();
                bail!(
                    "timed out waiting until {what} ({} s): {error:#}. Logs are in {folder}",
                    TIMEOUT.as_secs()
                );
            }
            std::thread::sleep(Duration::from_millis(500));
        }
        println!("{what}");
        Ok(())
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // Killing `unshare` kills its child, and the kernel then kills everything else in the PID namespace.
        let _ = self.init.kill();
        let _ = self.init.wait();
    }
}

const PAUSE_IMAGE: &str = "localhost/pause:1";

/// Writes a file that only its owner can read.
pub fn write_private(path: &Path, text: &str) -> Result<()> {
    let mut file = File::options()
        .create(true)
        .truncate(true)
        .write(true)
        .mode(0o600)
        .open(path)?;
    Ok(file.write_all(text.as_bytes())?)
}

/// This process's CPU cgroup, from which the pods get their share. `None` for the root cgroup.
fn own_cpu_cgroup() -> Result<Option<String>> {
    let groups = fs::read_to_string("/proc/self/cgroup")?;
    let cpu_group = groups
        .lines()
        .find_map(|line| line.split_once(":cpu:").or(line.split_once(":cpu,cpuacct:")));
    Ok(cpu_group
        .map(|(_, path)| path.to_owned())
        .filter(|path| path != "/"))
}
