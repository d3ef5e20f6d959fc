"""The Helm chart without a cluster: its schema, its objects, and whether `chard` accepts the settings that it renders.

Tests/Deployment/test_kubernetes.py installs it.
"""

import base64
import functools
import json
import re
import shutil
import subprocess

import jsonschema
import pytest
import yaml
from conftest import CHARD, clean_environment
from support.services import ROOT

pytestmark = pytest.mark.chard
CHART = ROOT / "deploy" / "helm" / "chard"
HELM = shutil.which("helm", path=f"{ROOT}/.run/helm/bin:{ROOT}/.run/kube/tools/bin") or shutil.which("helm")
needs_helm = pytest.mark.skipif(not HELM, reason="Helm is not installed: run scripts/install helm")
SCHEMA = jsonschema.Draft7Validator(json.loads((CHART / "values.schema.json").read_text()))
EXAMPLES = re.findall(r"^```yaml\n(# values.yaml\n.*?)^```", (ROOT / "docs/operate/kubernetes.md").read_text(),
                      re.M | re.S)

EVERYTHING = """
trial: {enabled: true}
settings:
  queues: {mail: {}, video: {}}
  worker: {grace_period: 1.5m}
  monitor: {url_prefix: /chard}
defaults: {image: {digest: "sha256:0000000000000000000000000000000000000000000000000000000000000000"}, app: shop}
workers:
  mail: {queues: [mail], replicas: 0, app: "", canary: {image: {tag: next}}, env: {LIMIT: 20000000}}
  video: {queues: [video], gracePeriod: 2592000, autoscale: {min: 0, max: 4}}
beat: {enabled: true}
relay: {enabled: true}
gateway: {enabled: true, ingress: {enabled: true, host: api.example.org}}
monitor: {enabled: true, ingress: {enabled: true, host: chard.example.org, tlsSecret: public}}
networkPolicy: {gatewayFrom: [{podSelector: {}}], egress: [{to: [{ipBlock: {cidr: 10.0.0.0/8}}]}]}
serviceMonitor: {enabled: true}
prometheusRule: {enabled: true}
"""


def helm(*words, values):
    return subprocess.run(
        [HELM, *words, CHART, "--values=-"], input=values, capture_output=True, text=True, timeout=120
    )


@functools.cache
def render(values, name="chard"):
    done = helm("template", name, values=values)
    assert done.returncode == 0, done.stderr
    return {(one["kind"], one["metadata"]["name"]): one for one in yaml.load_all(done.stdout, yaml.CSafeLoader) if one}


def pod(name, values=EVERYTHING):
    return render(values)["Deployment", f"chard-{name}"]["spec"]["template"]


def container(name, values=EVERYTHING):
    return pod(name, values)["spec"]["containers"][0]


def settings(name, values=EVERYTHING):
    return pod(name, values)["metadata"]["annotations"]["chard/settings"]


def variables(container):
    return {one["name"]: one["value"] for one in container["env"] if "value" in one}


def test_the_defaults_and_the_manual_fit_the_schema():
    SCHEMA.check_schema(SCHEMA.schema)
    assert EXAMPLES
    for text in [(CHART / "values.yaml").read_text(), EVERYTHING, *EXAMPLES]:
        SCHEMA.validate(yaml.safe_load(text))


@pytest.mark.parametrize(
    "text",
    [
        "worker: {}",
        "workers: {a: {replica: 1}}",
        "workers: {Not_A_Name: {}}",
        "workers: {a: {gracePeriod: -1}}",
        "defaults: {secrets: {CELERY_BROKER_URL: amqp://host}}",
        "monitor: {replicas: 2}",
    ],
)
def test_the_schema_rejects_mistakes(text):
    assert not SCHEMA.is_valid(yaml.safe_load(text))


def test_the_chart_has_the_version_of_the_program():
    version = subprocess.run([CHARD, "--version"], capture_output=True, text=True, check=True).stdout.split()[0]
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"] == version


def test_alert_rules_use_documented_metrics():
    documented = set(re.findall(r"`(chard_\w+)`", (ROOT / "docs/reference/metrics.md").read_text()))
    used = set(re.findall(r"\bchard_\w+", (CHART / "files/alerts.yaml").read_text()))
    assert used and used <= documented


@needs_helm
def test_helm_lint():
    done = helm("lint", "--strict", values=EVERYTHING)
    assert done.returncode == 0, done.stdout


@needs_helm
def test_the_manual_renders():
    for text in EXAMPLES:
        assert render(text)


@needs_helm
@pytest.mark.parametrize("name", ["worker-video", "beat", "gateway", "monitor", "autoscaler"])
def test_chard_accepts_the_rendered_settings(name, tmp_path):
    (tmp_path / "settings").mkdir()
    (tmp_path / "settings/queues.yaml").write_text(settings(name))
    secrets = {key[1]: one["data"] for key, one in render(EVERYTHING).items() if key[0] == "Secret"}
    (tmp_path / "secrets").mkdir()
    (volume,) = (one for one in pod(name)["spec"]["volumes"] if one["name"] == "secrets")
    for source in (one["secret"] for one in volume["projected"]["sources"]):
        (item,) = source["items"]
        (tmp_path / "secrets" / item["path"]).write_bytes(base64.b64decode(secrets[source["name"]][item["key"]]))
    environment = {key: value.replace("/etc/chard", str(tmp_path)) for key, value in variables(container(name)).items()}
    command = [CHARD, "topology", "show"]
    done = subprocess.run(command, env={**clean_environment(), **environment}, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
    assert "video.dead" in done.stdout


@needs_helm
def test_the_trial_can_use_redis_as_its_broker(tmp_path):
    values = EVERYTHING.replace("trial: {enabled: true}", "trial: {enabled: true, broker: redis}")
    assert not [name for _, name in render(values) if "rabbitmq" in name]
    secrets = render(values)["Secret", "chard-trial"]["data"]
    assert secrets["broker-url"] == secrets["redis-url"]
    assert "CHARD_MANAGEMENT_URL_FILE" not in variables(container("autoscaler", values))
    (tmp_path / "queues.yaml").write_text(settings("worker-video", values))
    environment = {"CELERY_BROKER_URL": base64.b64decode(secrets["broker-url"]).decode(),
                   "CHARD_SHARDS_SERVERS_TRIAL_URL": base64.b64decode(secrets["postgres-url"]).decode()}
    done = subprocess.run([CHARD, "topology", "show"], env={**clean_environment(), **environment}, cwd=tmp_path,
                          capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "") and "a Redis broker" in done.stdout


@needs_helm
def test_grace_periods_follow_the_worker():
    for name, seconds in {"worker-mail": 90, "canary-mail": 90, "worker-video": 2592000}.items():
        assert variables(container(name))["CHARD_WORKER_GRACE_PERIOD"] == str(seconds)
        assert pod(name)["spec"]["terminationGracePeriodSeconds"] == seconds + 20


@needs_helm
def test_an_apps_tasks_may_finish():
    values = """
    workers:
      app: {app: shop}
      variable: {env: {CELERY_APP: shop}}
      wrapped: {command: [python, -m, shop.worker]}
      limited: {app: shop, gracePeriod: 0}
      swift: {}
    """
    month = 30 * 86400
    for name, seconds in {"app": month, "variable": month, "wrapped": month, "limited": 0, "swift": 60}.items():
        assert variables(container(f"worker-{name}", values))["CHARD_WORKER_GRACE_PERIOD"] == str(seconds)
        assert pod(f"worker-{name}", values)["spec"]["terminationGracePeriodSeconds"] == seconds + 20
        probe = container(f"worker-{name}", values)["livenessProbe"]
        assert probe.get("terminationGracePeriodSeconds") == (600 if seconds == month else None)


@needs_helm
@pytest.mark.parametrize(
    ("beat", "more", "expected"),
    [
        ("app: shop", "", (2, "RollingUpdate")),
        ("app: shop", "settings: {beat: {lock: redis}}", (1, "Recreate")),
        ("app: shop, replicas: 3", "settings: {beat: {lock: redis}}", (3, "RollingUpdate")),
        ("app: shop", "settings: {beat: {lock: redis}, result_backend: {url: 'redis://r'}}", (2, "RollingUpdate")),
        ("extraArgs: [--no-lock]", "", (1, "Recreate")),
    ],
)
def test_one_beat_runs_where_it_may_have_no_lock(beat, more, expected):
    spec = render(f"beat: {{enabled: true, {beat}}}\n{more}")["Deployment", "chard-beat"]["spec"]
    assert (spec["replicas"], spec["strategy"]["type"]) == expected


@needs_helm
def test_the_progress_deadline_limits_the_startup():
    probe = container("worker-a", "workers: {a: {progressDeadlineSeconds: 1200}}")["startupProbe"]
    assert probe["periodSeconds"] * probe["failureThreshold"] == 1200


@needs_helm
def test_a_component_overrides_the_defaults():
    deployments = {name: one["spec"] for (kind, name), one in render(EVERYTHING).items() if kind == "Deployment"}
    assert deployments["chard-worker-mail"]["replicas"] == 0
    assert deployments["chard-canary-mail"]["replicas"] == 1
    assert "replicas" not in deployments["chard-worker-video"]
    assert container("worker-mail")["args"] == ["worker", "--queues=mail"]
    assert container("worker-video")["args"] == ["-A", "shop", "worker", "--queues=video"]
    assert container("worker-mail")["image"].startswith("chard@sha256:")
    assert container("canary-mail")["image"] == "chard:next"
    assert variables(container("canary-mail"))["LIMIT"] == "20000000"
    assert container("monitor")["readinessProbe"]["httpGet"]["path"] == "/chard/ready"


@needs_helm
def test_permissions_are_minimal():
    objects = render(EVERYTHING)
    roles = {name: one["rules"] for (kind, name), one in objects.items() if kind == "Role"}
    assert set(roles) == {"chard-autoscaler", "chard-beat", "chard-monitor"}
    unnamed = {
        (*rule["resources"], *rule["verbs"])
        for rules in roles.values()
        for rule in rules
        if "resourceNames" not in rule
    }
    assert unnamed == {("leases", "create"), ("pods", "list", "patch")}
    assert roles["chard-autoscaler"][0]["resourceNames"] == ["chard-worker-video"]
    pods = {
        name: one["spec"]["template"]["spec"] for (kind, name), one in objects.items() if kind in ("Deployment", "Job")
    }
    assert {name for name, spec in pods.items() if spec["automountServiceAccountToken"]} == set(roles)


@needs_helm
def test_the_network_policy_and_the_ingress_expose_little():
    policy = render(EVERYTHING)["NetworkPolicy", "chard-pods"]["spec"]
    assert policy["policyTypes"] == ["Ingress", "Egress"]
    assert {"ports": [{"port": "gateway"}], "from": [{"podSelector": {}}]} in policy["ingress"]
    assert all(rule["ports"] for rule in policy["ingress"])
    (rule,) = render(EVERYTHING)["Ingress", "chard-gateway"]["spec"]["rules"]
    assert [one["path"] for one in rule["http"]["paths"]] == ["/v1"]


@needs_helm
def test_a_certificate_switches_probes_and_scraping_to_https():
    values = EVERYTHING + "tls: {certManager: {enabled: true, issuerRef: {name: ca}}}"
    certificate = render(values)["Certificate", "chard-tls"]["spec"]
    assert certificate["secretName"] in json.dumps(pod("beat", values)["spec"]["volumes"])
    assert container("beat", values)["livenessProbe"]["httpGet"]["scheme"] == "HTTPS"
    for endpoint in render(values)["ServiceMonitor", "chard-metrics"]["spec"]["endpoints"]:
        assert endpoint["tlsConfig"]["serverName"] in certificate["dnsNames"]


@needs_helm
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_settings_as_text_keep_their_order(newline):
    text = "queues:\n  z: {routes: [a.*]}\n  a: {routes: ['*']}\nmonitor:\n\n  max_age: 1d\nworker: {grace_period: 7}"
    text = f"{text}\n...\n".replace("\n", newline)
    values = json.dumps({"settingsText": text, "monitor": {"enabled": True}})
    worker, monitor = (yaml.safe_load(settings(name, values)) for name in ("worker-default", "monitor"))
    assert list(worker["queues"]) == list(monitor["queues"]) == ["z", "a"]
    assert list(worker) == ["queues", "worker"]
    assert set(monitor["monitor"]) == {"max_age", "access"}
    assert pod("worker-default", values)["spec"]["terminationGracePeriodSeconds"] == 27


@needs_helm
@pytest.mark.parametrize("release", ["1st", "shop.v2"])
def test_service_names_are_dns_labels(release):
    names = [name for kind, name in render("trial: {enabled: true}", release) if kind == "Service"]
    assert names and all(re.fullmatch("[a-z][a-z0-9-]*", name) for name in names)


@needs_helm
def test_the_test_pod_can_pull_its_workers_image():
    objects = render("workers: {a: {image: {repository: private/a}, imagePullSecrets: [{name: login}]}}")
    assert objects["Pod", "chard-test-a"]["spec"]["imagePullSecrets"] == [{"name": "login"}]


@needs_helm
def test_long_names_fit():
    longest = "n" * 28
    objects = render(f"{{workers: {{{longest}: {{}}}}, jobs: {{{longest}: {{args: [check]}}}}}}", "r" * 53)
    assert max(len(name) for _, name in objects) <= 63


@needs_helm
@pytest.mark.parametrize(
    ("values", "error"),
    [
        ("workers: {a: {autoscale: {max: 3}}}", "no `queues`"),
        ("workers: {a: {queues: [a], autoscale: {max: 3}, replicas: 2}}", "remove `replicas`"),
        ("{existingConfigMap: mine, settings: {queues: {a: {}}}}", "exclude each other"),
        ("settings: {health: {port: 9000}}", "sets health.port itself"),
        ("beat: {enabled: true, replicas: 2, extraArgs: [--no-lock]}", "set beat.replicas to 1"),
        ("defaults: {env: {CHARD_WORKER_GRACE_PERIOD: '600'}}", "set workers.default.gracePeriod"),
        ("settingsText: '{queues: {a: {}}}'", "JSON style"),
        ("autoscaler: {enabled: true}", "nothing to scale"),
        ("tls: {requireClientCertificate: true}", "needs HTTPS"),
    ],
)
def test_contradictions_are_rejected(values, error):
    done = helm("template", values=values)
    assert done.returncode and error in done.stderr


@needs_helm
def test_the_monitor_knows_of_its_ingress():
    access = yaml.safe_load(settings("monitor"))["monitor"]["access"]
    assert (access["public_url"], access["open_metrics"]) == ("https://chard.example.org", "direct")
    own = {"public_url": "https://other.example.org", "open_metrics": False}
    values = EVERYTHING.replace("url_prefix: /chard", f"access: {json.dumps(own)}")
    assert own.items() <= yaml.safe_load(settings("monitor", values))["monitor"]["access"].items()


@needs_helm
def test_it_can_be_a_subchart_with_a_condition(tmp_path):
    shutil.copytree(CHART, tmp_path / "charts/chard")
    dependency = {"name": "chard", "version": "*", "condition": "chard.enabled"}
    parent = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [dependency]}
    (tmp_path / "Chart.yaml").write_text(json.dumps(parent))
    for enabled in ("true", "false"):
        output = subprocess.check_output([HELM, "template", tmp_path, f"--set=chard.enabled={enabled}"], text=True)
        assert ("kind: Deployment" in output) == (enabled == "true")
    assert "only for a subchart" in helm("template", values="enabled: false").stderr


@needs_helm
def test_given_passwords_make_renderings_equal():
    values = "{trial: {enabled: true, password: twelve-letters}, monitor: {enabled: true, adminSecret: mine}}"
    assert render(values) == render(values + "\n")


@needs_helm
def test_openshift_assigns_the_default_ids():
    values = "{trial: {enabled: true}, workers: {a: {}, b: {podSecurityContext: {runAsUser: 1000680000}}}}"
    done = helm("template", "--api-versions=security.openshift.io/v1", values=values)
    assert re.findall(r"(?:runAsUser|runAsGroup|fsGroup): (\d+)", done.stdout) == ["1000680000"], done.stderr
    assert pod("worker-mail")["spec"]["securityContext"]["runAsUser"] == 10001


@needs_helm
def test_only_long_tasks_keep_the_cluster_autoscaler_from_a_node():
    key = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
    local = [volume["name"] for volume in pod("worker-mail")["spec"]["volumes"] if "emptyDir" in volume]
    assert pod("worker-mail")["metadata"]["annotations"][key].split(",") == local
    assert key not in pod("worker-video")["metadata"]["annotations"]


@needs_helm
def test_jobs_outlast_an_outage():
    limits = {one["spec"]["backoffLimit"] for (kind, _), one in render(EVERYTHING).items() if kind == "Job"}
    assert limits == {2**31 - 1}
