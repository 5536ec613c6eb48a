//! Lints the Helm chart, the Ansible playbook and the GitHub workflows, and validates Kubernetes objects against the published schemas.

use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::Command;
use tooling::binary;
use tooling::process::{capture, run, workspace_root};
use tooling::{conda, python};

const CHART: &str = "deploy/helm/shanraq";
/// The default values, values that turn every feature on, and those with regions.
const VALUES_FILES: [&str; 3] = [
    "deploy/helm/shanraq/values.yaml",
    "deploy/helm/example-values.yaml",
    "deploy/reference/values.yaml",
];
/// The API groups of other projects, whose schemas the validator lacks.
const CUSTOM_GROUPS: [&str; 3] = [
    "apiVersion: autoscaling.k8s.io/",
    "apiVersion: keda.sh/",
    "apiVersion: monitoring.coreos.com/",
];
/// The oldest version that the manual supports, and the version of the end-to-end test.
const KUBERNETES_VERSIONS: [&str; 2] = ["1.30", "1.34"];

pub fn lint_workflows() -> Result<()> {
    let programs = conda::ACTIONLINT
        .bin_directory()?
        .context("micromamba is required to install actionlint")?;
    let mut lint = Command::new(programs.join("actionlint"));
    // Without arguments, it would need the checkout's `.git`.
    for entry in std::fs::read_dir(workspace_root().join(".github/workflows"))? {
        lint.arg(entry?.path());
    }
    run(&mut lint)
}

pub fn check_helm_chart() -> Result<()> {
    let helm = e2e::kubernetes::helm_binary()?.context("micromamba is required to install Helm")?;
    VALUES_FILES
        .into_iter()
        .try_for_each(|values| check_chart(&helm, values))?;
    check_chart_versions()?;
    check_card_vault_chart(&helm)?;
    let mut values = Command::new(python::MANIFESTS.tool_path("python")?);
    values.arg("testing/e2e/deployment-forms/values.py").arg(&helm);
    run(values.current_dir(workspace_root()))?;
    let mut forms = Command::new(python::MANIFESTS.tool_path("python")?);
    forms.arg("testing/e2e/deployment-forms/check.py").arg(&helm);
    forms.arg(binary::under_test()?);
    run(forms.current_dir(workspace_root()))
}

/// Flux notices a chart from Git only when its version changes.
fn check_chart_versions() -> Result<()> {
    let version = capture(Command::new(binary::under_test()?).arg("--version"))?;
    let release = version
        .split(' ')
        .nth(1)
        .context("the binary prints no version")?;
    for (file, prefix) in [
        ("shanraq/Chart.yaml", "version: "),
        ("shanraq/Chart.yaml", "appVersion: "),
        ("shanraq-cards/Chart.yaml", "version: "),
        ("shanraq-cards/Chart.yaml", "appVersion: "),
        ("shanraq-cards/values.yaml", "image: localhost/shanraq-postgres:"),
    ] {
        let text = std::fs::read_to_string(workspace_root().join("deploy/helm").join(file))?;
        let expected = format!("{prefix}{release}");
        ensure!(
            text.lines().any(|line| line == expected),
            "deploy/helm/{file} lacks `{expected}`"
        );
    }
    Ok(())
}

fn check_card_vault_chart(helm: &Path) -> Result<()> {
    let mut template = Command::new(helm);
    template.args([
        "template",
        "deploy/helm/shanraq-cards",
        "--set=databaseUrl=postgresql://cards@127.0.0.1/cards",
    ]);
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("objects.yaml");
    std::fs::write(&file, capture(template.current_dir(workspace_root()))?)?;
    validate(&file)
}

fn validate(file: &Path) -> Result<()> {
    let tool = python::MANIFESTS.tool_path("kubernetes-validate")?;
    KUBERNETES_VERSIONS.into_iter().try_for_each(|version| {
        let mut validate = Command::new(&tool);
        validate.args(["--strict", "--quiet", "--kubernetes-version", version]);
        run(validate.arg(file))
    })
}

pub fn lint_playbook() -> Result<()> {
    let programs = python::MANIFESTS.ensure_installed()?.join("bin");
    let home = tempfile::tempdir()?;
    let mut lint = Command::new(programs.join("ansible-lint"));
    lint.args([
        "--offline",
        "--strict",
        "--profile=production",
        "--nocolor",
        "site.yml",
        "cards.yml",
    ]);
    lint.env("PATH", format!("{}:/usr/bin:/bin", programs.display()));
    lint.env("ANSIBLE_HOME", home.path()).env("LC_ALL", "C.UTF-8");
    // Ansible refuses to write to a non-blocking pipe, which the output of CI may be.
    let output = lint
        .current_dir(workspace_root().join("deploy/ansible"))
        .output()?;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(output.status.success(), "ansible-lint failed:\n{stdout}{stderr}");
    Ok(())
}

fn check_chart(helm: &Path, values: &str) -> Result<()> {
    let helm = |args: &[&str]| {
        let mut command = Command::new(helm);
        capture(
            command
                .args(args)
                .args([CHART, "--values", values])
                .current_dir(workspace_root()),
        )
    };
    helm(&["lint", "--strict"])?;
    let rendered = helm(&["template", "shanraq"])?;
    ensure!(
        helm(&["template", "shanraq"])? == rendered,
        "{values}: two renderings of the chart differ"
    );
    ensure!(
        !rendered.contains("\nkind: Secret\n"),
        "{values}: the chart renders a Secret"
    );

    let folder = tempfile::tempdir()?;
    let objects = rendered
        .split("\n---")
        .filter(|object| !CUSTOM_GROUPS.iter().any(|group| object.contains(group)));
    let file = folder.path().join("objects.yaml");
    std::fs::write(&file, objects.collect::<Vec<_>>().join("\n---"))?;
    validate(&file)?;

    // The jobs get the topology as a quoted string.
    let mut lines = rendered
        .lines()
        .skip_while(|line| !line.ends_with("name: TOPOLOGY"));
    let quoted = lines.nth(1).and_then(|line| line.trim().strip_prefix("value: "));
    let topology: String = serde_json::from_str(quoted.context("the chart's jobs have no topology")?)?;
    let mut check = Command::new(binary::under_test()?);
    check.args(["cluster", "helm", "check", "--keys=none", "--work-directory=."]);
    run(check.env("TOPOLOGY", topology).current_dir(folder.path()))
}
