"""Renders the Helm chart without Kubernetes. `make test-chart` runs it, with the paths of the programs in HELM and BINARY."""

import functools
import json
import os
import re
import shutil
import subprocess
import tempfile
import tomllib
import unittest
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "cluster/helm/flotilla"
RELEASES = sorted((ROOT / "tests/contracts/chart").iterdir())
TEAM = Path(__file__).with_name("team-values.yaml").read_text()
HELM = os.environ["HELM"]
BINARY = Path(os.environ["BINARY"]).resolve()
SELECTOR = {"app.kubernetes.io/name": "flotilla", "app.kubernetes.io/instance": "flotilla", "app.kubernetes.io/component": "node"}
DOMAIN = "flotilla-nodes.shop.svc.cluster.local"


def template(values, chart=CHART, release="flotilla"):
    command = [HELM, "template", release, chart, "--namespace=shop", "--values=-"]
    return subprocess.run(command, input=values, capture_output=True, text=True, check=False)


@functools.cache
def render(values="", chart=CHART):
    result = template(values, chart)
    assert result.returncode == 0, result.stderr
    return by_name(yaml.load_all(result.stdout, yaml.CSafeLoader))


def by_name(objects):
    """The objects by KIND/NAME, without the hash in the name of a Job."""
    return {f"{item['kind']}/{re.sub('-[0-9a-f]{8}$', '', item['metadata']['name'])}": item for item in objects if item}


def pod(item):
    return item["spec"]["template"]["spec"]


def container(item):
    return pod(item)["containers"][0]


def variables(item):
    return {entry["name"]: entry.get("value") or entry["valueFrom"]["fieldRef"]["fieldPath"] for entry in container(item)["env"]}


def missing(old, new, path=""):
    """The paths of everything in `old` that `new` lacks. The items of a list can have other positions."""
    if isinstance(old, dict) and isinstance(new, dict):
        return [lost for key in old for lost in missing(old[key], new.get(key), f"{path}/{key}")]
    if isinstance(old, list) and isinstance(new, list):
        return [lost for item in old for lost in min((missing(item, other, path) for other in new or [None]), key=len)]
    return [] if old == new else [f"{path}: {old}"]


def node_config(objects, name="flotilla", node=1, pod_ip="192.0.2.1"):
    """Runs the command of a pod with its files in a temporary directory, and returns the settings that the node reads."""
    nodes = objects[f"StatefulSet/{name}"]
    with tempfile.TemporaryDirectory() as directory:

        def moved(text):
            return re.sub("/(etc|var/lib)/flotilla", rf"{directory}\g<0>", text)

        def write(path, text):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)

        mounts = {mount["name"]: Path(moved(mount["mountPath"])) for mount in container(nodes)["volumeMounts"]}
        for volume in pod(nodes)["volumes"]:
            if "configMap" in volume:
                for file, text in objects[f"ConfigMap/{volume['configMap']['name']}"]["data"].items():
                    write(mounts[volume["name"]] / file, moved(text))
        if "auth" in mounts:
            write(mounts["auth"] / "key", subprocess.check_output([BINARY, "key", "generate"], text=True))
        wrapper = Path(directory, "flotilla")
        write(wrapper, f'#!/bin/sh\nexec "{BINARY}" "$@" --print-config\n')
        wrapper.chmod(0o755)
        environment = {key: moved(value) for key, value in variables(nodes).items()}
        environment.update(PATH=f"{directory}:{os.defpath}", NODE_ID=str(node), POD_IP=pod_ip, ZONE="zone-a")
        command = [moved(word) for word in container(nodes)["command"] + container(nodes)["args"]]
        return tomllib.loads(subprocess.check_output(command, env=environment, cwd=directory, text=True))


class Releases(unittest.TestCase):
    def check(self, release, chart):
        current = render((release / "values.yaml").read_text(), chart)
        lines = (release / "objects.jsonl").read_text().replace("released", "shop").splitlines()
        for name, old in by_name(map(json.loads, lines)).items():
            if old["kind"] == "Job":
                del old["metadata"]["name"]
                # Like the checksum below, the text of node.sh changes with the release. Its arguments must not.
                container(old)["command"] = [word for word in container(old)["command"] if not word.startswith("#!/bin/sh")]
            if old["kind"] == "StatefulSet":
                del old["spec"]["template"]["metadata"]["annotations"]["checksum/scripts"]
                for claim in old["spec"]["volumeClaimTemplates"]:
                    claim.update(apiVersion="v1", kind="PersistentVolumeClaim")
                    claim["spec"]["volumeMode"] = "Filesystem"
                for field in "serviceName", "podManagementPolicy", "volumeClaimTemplates":
                    self.assertEqual(old["spec"][field], current[name]["spec"][field])
            self.assertEqual(old["spec"].get("selector"), current[name]["spec"].get("selector"), name)
            self.assertEqual(missing(old, current[name]), [], name)

    def test_released_values_render_the_same_objects(self):
        for release in RELEASES:
            self.check(release, CHART)

    def test_released_defaults_are_enough(self):
        """`helm upgrade --reuse-values` renders with the defaults of the installed chart."""
        for release in RELEASES:
            with tempfile.TemporaryDirectory() as directory:
                chart = shutil.copytree(CHART, Path(directory, "flotilla"), symlinks=True)
                shutil.copy(release / "defaults.yaml", chart / "values.yaml")
                self.check(release, chart)
                # Such an upgrade opens no new port.
                had_registry = yaml.safe_load((release / "defaults.yaml").read_text())["kafka"].get("registry", False)
                for values in "", TEAM:
                    expected = yaml.safe_load(values) or {}
                    expected.setdefault("kafka", {})["registry"] = had_registry
                    self.assertEqual(render(values, chart), render(json.dumps(expected)))


class Files(unittest.TestCase):
    def test_lint_passes(self):
        subprocess.run([HELM, "lint", "--strict", "--quiet", CHART], check=True)

    def test_generated_files_are_current(self):
        with tempfile.TemporaryDirectory() as directory:
            subprocess.run([CHART.parent / "update-files", directory], check=True)
            difference = subprocess.run(["diff", "--recursive", "--brief", directory, CHART / "files/generated"], check=False)
        self.assertEqual(difference.returncode, 0, "run cluster/helm/update-files")

    def test_readme_names_every_value(self):
        def names(values, prefix=""):
            for key, value in values.items():
                if value and isinstance(value, dict) and not key.endswith("Labels"):
                    yield from names(value, f"{prefix}{key}.")
                else:
                    yield prefix + key

        readme = (CHART / "README.md").read_text()
        defaults = yaml.safe_load((CHART / "values.yaml").read_text())
        self.assertEqual([name for name in names(defaults) if f"`{name}`" not in readme], [])

    def test_examples_of_the_manual_render(self):
        for page in CHART / "README.md", ROOT / "docs/kubernetes.md":
            for example in re.findall("```yaml\n(.*?)```", page.read_text(), re.DOTALL):
                render(example)

    def test_chart_works_as_a_dependency(self):
        with tempfile.TemporaryDirectory() as directory:
            parent = Path(directory)
            shutil.copytree(CHART, parent / "charts/flotilla", symlinks=True)
            (parent / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
            (parent / "values.yaml").write_text("flotilla: {userId: false}")
            self.assertNotIn("runAsUser", pod(render("", parent)["StatefulSet/flotilla"])["securityContext"])


class Objects(unittest.TestCase):
    def test_every_render_is_the_same(self):
        values = TEAM + "tls: {certManager: {enabled: true}}"
        self.assertEqual(template(values).stdout, template(values).stdout)

    def test_all_objects_have_the_name_the_namespace_and_the_common_metadata(self):
        values = TEAM + "tls: {certManager: {enabled: true}}\nmonitoring: {podMonitor: true, rules: true, dashboards: true}"
        for name, item in render(values).items():
            self.assertRegex(name, "/broker")
            self.assertEqual(item["metadata"]["namespace"], "shop", name)
            self.assertEqual(item["metadata"]["labels"]["team"], "shop", name)
            self.assertEqual(item["metadata"]["annotations"]["example.com/owner"], "shop", name)
        self.assertIn("FlotillaNodeDown", str(render(values)["PrometheusRule/broker"]))
        self.assertIn("flotilla-cluster.json", render(values)["ConfigMap/broker-dashboard-cluster"]["data"])

    def test_labels_reach_the_pods_but_no_immutable_field(self):
        nodes = render(TEAM)["StatefulSet/broker"]["spec"]
        self.assertEqual(nodes["template"]["metadata"]["labels"], {**SELECTOR, "team": "shop", "sidecar.istio.io/inject": "true"})
        self.assertEqual(nodes["selector"], {"matchLabels": SELECTOR})
        self.assertEqual(nodes["volumeClaimTemplates"], render()["StatefulSet/flotilla"]["spec"]["volumeClaimTemplates"])

    def test_jobs_override_the_metadata_of_pods(self):
        for name in "add-nodes", "check-removals":
            job = render(TEAM)[f"Job/broker-{name}"]
            metadata = job["spec"]["template"]["metadata"]
            self.assertEqual(metadata["labels"]["sidecar.istio.io/inject"], "false")
            self.assertNotIn("app.kubernetes.io/component", metadata["labels"])
            self.assertEqual(metadata["annotations"], {"example.com/logs": "json", "linkerd.io/inject": "disabled"})
            self.assertEqual(list(pod(job)["affinity"]), ["nodeAffinity"])
            self.assertIn("cpu", container(job)["resources"]["limits"])

    def test_name_of_a_job_changes_only_with_its_pod(self):
        def name(values):
            return render(f"replicas: 4\n{values}")["Job/flotilla-add-nodes"]["metadata"]["name"]

        self.assertEqual(name(""), name("memory: 3Gi"))
        self.assertNotEqual(name(""), name("podLabels: {a: b}"))

    def test_placement_adds_to_that_of_the_chart(self):
        spec = pod(render(TEAM)["StatefulSet/broker"])
        terms = spec["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        self.assertEqual([term["labelSelector"]["matchLabels"] for term in terms], [SELECTOR, {"app": "database"}])
        self.assertIn("nodeAffinity", spec["affinity"])
        spread = {entry["topologyKey"]: entry["labelSelector"]["matchLabels"] for entry in spec["topologySpreadConstraints"]}
        self.assertEqual(spread, {"topology.kubernetes.io/zone": SELECTOR, "example.com/rack": SELECTOR})

    def test_cpu_limit_and_deletion_of_volumes_are_opt_in(self):
        team = render(TEAM)["StatefulSet/broker"]
        self.assertEqual(container(team)["resources"]["limits"], {"cpu": "2", "memory": "2Gi"})
        self.assertEqual(team["spec"]["persistentVolumeClaimRetentionPolicy"], {"whenDeleted": "Delete", "whenScaled": "Retain"})
        default = render()["StatefulSet/flotilla"]
        self.assertEqual(container(default)["resources"]["limits"], {"memory": "2Gi"})
        self.assertNotIn("persistentVolumeClaimRetentionPolicy", default["spec"])

    def test_journal_can_have_its_own_volume(self):
        objects = render("storage: {className: fast, journalSize: 8Gi}")
        nodes = objects["StatefulSet/flotilla"]
        claim = nodes["spec"]["volumeClaimTemplates"][1]
        self.assertEqual((claim["spec"]["storageClassName"], claim["spec"]["resources"]["requests"]["storage"]), ("fast", "8Gi"))
        (mount,) = [mount for mount in container(nodes)["volumeMounts"] if mount["name"] == claim["metadata"]["name"]]
        self.assertRegex(node_config(objects)["storage"]["journal_dir"], mount["mountPath"] + "/journal$")

    def test_image_has_a_tag_a_digest_or_both(self):
        digest = yaml.safe_load(TEAM)["image"]["digest"]
        for name in "StatefulSet/broker", "Job/broker-add-nodes", "Job/broker-check-removals":
            self.assertEqual(container(render(TEAM)[name])["image"], f"flotilla@{digest}")
        for image, expected in ({"tag": 20260101}, "flotilla:20260101"), ({"tag": "a", "digest": digest}, f"flotilla:a@{digest}"):
            self.assertEqual(container(render(json.dumps({"image": image}))["StatefulSet/flotilla"])["image"], expected)

    def test_only_the_service_for_clients_is_exposed(self):
        expected = {
            "metadata": {"labels": {"exposed": "yes"}, "annotations": {"example.com/scheme": "internal"}},
            "spec": {
                "type": "LoadBalancer",
                "externalTrafficPolicy": "Local",
                "loadBalancerClass": "example.com/internal",
                "loadBalancerSourceRanges": ["192.0.2.0/24"],
                "ports": [{"name": "http", "port": 7402, "nodePort": 30402}],
            },
        }
        self.assertEqual(missing(expected, render(TEAM)["Service/broker"]), [])
        self.assertNotIn("type", render(TEAM)["Service/broker-nodes"]["spec"])

    def test_schema_registry_is_on_by_default(self):
        self.assertEqual(node_config(render())["listen"]["registry"], "0.0.0.0:8081")
        self.assertIn({"name": "registry", "port": 8081}, render()["Service/flotilla"]["spec"]["ports"])

    def test_nodes_have_consecutive_node_ports_for_kafka(self):
        objects = render("kafka: {external: {enabled: true, type: NodePort, host: kafka.example.com}}")
        self.assertEqual(objects["Service/flotilla-kafka-3"]["spec"]["ports"][0]["nodePort"], 30903)
        self.assertEqual(node_config(objects, node=3)["advertise"]["kafka_external"], "kafka.example.com:30903")

    def test_ingress_leads_to_the_http_port(self):
        backend = {"service": {"name": "broker", "port": {"name": "http"}}}
        expected = {
            "ingressClassName": "public",
            "tls": [{"hosts": ["flotilla.example.com"], "secretName": "flotilla-example-com"}],
            "rules": [{"host": "flotilla.example.com", "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}}],
        }
        ingress = render(TEAM)["Ingress/broker"]
        self.assertEqual(ingress["spec"], expected)
        self.assertIn("cert-manager.io/cluster-issuer", ingress["metadata"]["annotations"])

    def test_network_rules_keep_the_pods_of_the_release_connected(self):
        policy = render(TEAM)["NetworkPolicy/broker"]["spec"]
        own, team = policy["ingress"][1]["from"]
        for name in "StatefulSet/broker", "Job/broker-add-nodes", "Job/broker-check-removals":
            self.assertEqual(missing(own["podSelector"]["matchLabels"], render(TEAM)[name]["spec"]["template"]["metadata"]["labels"]), [])
        self.assertIn("namespaceSelector", team)
        self.assertEqual(policy["policyTypes"], ["Ingress", "Egress"])
        self.assertEqual(policy["egress"][0], {"to": [{"podSelector": {"matchLabels": SELECTOR}}]})
        self.assertEqual([rule["ports"][0]["port"] for rule in policy["egress"][1:]], [53, 443])
        default = render()["NetworkPolicy/flotilla"]["spec"]
        self.assertEqual(default["policyTypes"], ["Ingress"])
        self.assertNotIn("from", default["ingress"][1])


class Certificates(unittest.TestCase):
    def test_release_gets_an_authority_of_its_own(self):
        objects = render("tls: {certManager: {enabled: true}}")
        authority = objects["Certificate/flotilla-ca"]["spec"]
        self.assertIn("selfSigned", objects[f"Issuer/{authority['issuerRef']['name']}"]["spec"])
        self.assertEqual(authority["privateKey"]["rotationPolicy"], "Never")
        nodes = objects["StatefulSet/flotilla"]
        (volume,) = (volume for volume in pod(nodes)["volumes"] if volume["name"] == "tls")
        required = {source["secret"]["name"] for source in volume["projected"]["sources"] if not source["secret"]["optional"]}
        certificates = [objects[f"Certificate/flotilla-node-{node}"]["spec"] for node in (1, 2, 3)]
        self.assertEqual({spec["secretName"] for spec in certificates}, required)
        self.assertEqual(objects[f"Issuer/{certificates[0]['issuerRef']['name']}"]["spec"]["ca"]["secretName"], authority["secretName"])
        self.assertEqual(container(nodes)["readinessProbe"]["httpGet"]["scheme"], "HTTPS")
        self.assertIn("--set=tls.key_file=/etc/flotilla/tls/node-$(NODE_ID).key", container(nodes)["args"])

    def test_certificate_has_all_names_of_its_node(self):
        objects = render("""
            tls:
              secretPrefix: tls
              caSecretName: authorities
              certManager: {enabled: true, issuerRef: {name: company, kind: ClusterIssuer}, dnsNames: ["n{id}.example.com"], durationHours: 24}
            kafka: {external: {enabled: true, type: NodePort, host: 192.0.2.7}}
            monitoring: {podMonitor: true}
            settings: {tls: {node_domain: shop.internal}}
        """)
        expected = {
            "secretName": "tls-2",
            "issuerRef": {"name": "company", "kind": "ClusterIssuer"},
            "duration": "24h0m0s",
            "usages": ["server auth", "client auth"],
            "dnsNames": ["node-2.shop.internal", "shop.internal", f"flotilla-2.{DOMAIN}", "flotilla", "flotilla.shop", "n2.example.com"],
            "ipAddresses": ["192.0.2.7"],
        }
        self.assertEqual(missing(expected, objects["Certificate/flotilla-node-2"]["spec"]), [])
        self.assertNotIn("Issuer/flotilla-ca", objects)
        scrape = objects["PodMonitor/flotilla"]["spec"]["podMetricsEndpoints"][0]["tlsConfig"]
        self.assertEqual(scrape, {"serverName": "shop.internal", "ca": {"secret": {"name": "authorities", "key": "ca.crt"}}})
        source = {"secret": {"name": "authorities", "items": [{"key": "ca.crt"}]}}
        self.assertEqual(missing([{"projected": {"sources": [source]}}], pod(objects["StatefulSet/flotilla"])["volumes"]), [])


class Nodes(unittest.TestCase):
    def test_three_nodes_form_the_cluster_and_others_join(self):
        peers = [f"flotilla-{node}.{DOMAIN}:7401" for node in (1, 2, 3)]
        self.assertEqual([node["peer"] for node in node_config(render(), node=3)["cluster"]["nodes"]], peers)
        self.assertEqual(node_config(render(), node=4)["cluster"]["join"], ",".join(peers))

    def test_single_node_forms_a_cluster_on_a_volume_of_its_own(self):
        objects = render("replicas: 1")
        nodes = objects["StatefulSet/flotilla"]
        self.assertEqual([node["id"] for node in node_config(objects)["cluster"]["nodes"]], [1])
        self.assertEqual(variables(nodes)["FLOTILLA_BOOTSTRAP"], f"flotilla-1.{DOMAIN}")
        self.assertEqual(nodes["spec"]["volumeClaimTemplates"][0]["metadata"]["name"], "single")
        self.assertIn({"name": "single", "mountPath": "/var/lib/flotilla"}, container(nodes)["volumeMounts"])

    def test_node_listens_on_the_families_of_its_pod(self):
        for pod_ip, host in ("192.0.2.1", "0.0.0.0"), ("2001:db8::1", "::"), ("192.0.2.1,2001:db8::1", "::"):
            self.assertEqual(node_config(render(), pod_ip=pod_ip)["listen"]["host"], host)
        self.assertEqual(variables(render()["StatefulSet/flotilla"])["POD_IP"], "status.podIP")
        self.assertEqual(variables(render(TEAM)["StatefulSet/broker"])["POD_IP"], "status.podIPs")
        for name in "Service/broker", "Service/broker-nodes":
            self.assertEqual(missing({"ipFamilyPolicy": "PreferDualStack", "ipFamilies": ["IPv4"]}, render(TEAM)[name]["spec"]), [])

    def test_variable_in_extra_env_is_not_repeated(self):
        nodes = render("extraEnv: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]")["StatefulSet/flotilla"]
        self.assertEqual(len(container(nodes)["env"]), len(variables(nodes)))

    def test_node_reads_lists_sections_and_issuers(self):
        config = node_config(render(TEAM), "broker")
        users = {"issuer": "https://login.example.com/realms/shop", "principal_claim": "sub", "audiences": "flotilla,console"}
        self.assertEqual(config["auth"]["issuers"], [users, {"issuer": "https://machines.example.com"}])
        self.assertEqual(config["console"]["oidc_issuer"], users["issuer"])
        self.assertEqual(config["console"]["oidc_scope"], "openid profile")
        self.assertEqual(config["outbound"]["allowed_networks"], "10.0.0.0/8,192.168.0.0/16")
        self.assertEqual(config["storage"]["journal_bytes_max"], 2147483648)
        self.assertEqual(config["log"]["level"], "info")

    def test_only_a_later_image_can_have_unknown_settings(self):
        settings = "settings: {log.colour: red}\n"
        for tag in "99.0.0", "v99.1.0-arm64":
            nodes = render(settings + f"image: {{tag: {tag}}}")["StatefulSet/flotilla"]
            self.assertIn("--set=log.colour=red", container(nodes)["args"])
        for tag in "0.2.0", "latest", "1234567", "2027.01.02":
            self.assertIn("which is no setting", template(settings + f"image: {{tag: {tag}}}").stderr, tag)

    def test_other_issuers_restart_the_pods(self):
        before, after = (render(values)["StatefulSet/broker"] for values in (TEAM, TEAM.replace("claim: sub", "claim: email")))
        self.assertNotEqual(before["spec"]["template"], after["spec"]["template"])


class Errors(unittest.TestCase):
    def test_bad_values_are_refused_with_the_reason(self):
        auth = "auth: {secretName: auth}\n"
        for values, reason in (
            ("replica: 5", "not allowed"),
            ("replicas: 0", "minimum"),
            ("replicas: 2", "set 1, or at least 3"),
            ("memory: 64Mi", "raise memory"),
            ("cpuLimit: 250m", "less than the request"),
            ("userId: true", "userId"),
            ("fullnameOverride: Broker", "fullnameOverride"),
            ("image: {tag: 1.10}", "put the tag in quotes"),
            ("image: {digest: abc}", "sha256"),
            (f"image: {{tag: a@b, digest: 'sha256:{'0' * 64}'}}", "only in image.digest"),
            ("commonLabels: {team: a b}", "commonLabels/team"),
            ("jobs: {podLabels: {app.kubernetes.io/component: node}}", "remove it from jobs.podLabels"),
            (TEAM.replace("example.com/rack", "topology.kubernetes.io/zone").replace("ScheduleAnyway", "DoNotSchedule"), "already spreads"),
            ("service: {sourceRanges: [192.0.2.0/24]}", "needs the type LoadBalancer"),
            ("service: {nodePorts: {http: 30402}}", "needs the type NodePort"),
            ("service: {type: NodePort, nodePorts: {connect: 30083}}", "the ports are grpc, http, kafka, registry, text"),
            ("service: {ipFamilies: [IPv6, IPv4]}", "set service.ipFamilyPolicy"),
            ("ingress: {enabled: true}", "ingress.hosts is empty"),
            ("networkPolicy: false\nnetworkRules: {egress: [{}]}", "networkRules has no effect"),
            ("tls: {caSecretName: authorities}", "tls.caSecretName needs"),
            ("tls: {certManager: {issuerRef: {name: company}}}", "set tls.certManager.enabled"),
            ("tls: {certManager: {enabled: true, issuerRef: {kind: ClusterIssuer}}}", "needs a name"),
            ("replicas: 10\ntls: {certManager: {enabled: true}}", "raise tls.nodesMax"),
            ("archive: {secretName: bucket}", "needs archive.url"),
            ("kafka: {external: {enabled: true}}", "kafka.external.host is empty"),
            ("kafka: {external: {enabled: true, type: NodePort, host: a, sourceRanges: [10.0.0.0/8]}}", "needs the type LoadBalancer"),
            ("settings: {node: {id: 7}}", "the chart sets node.id"),
            ("settings: {log.levle: debug}", "choose from log.format, log.level"),
            ("settings: {log.level: debug, log: {level: warn}}", "log.level twice"),
            ("settings: {log.level: {a: b}}", "set a string"),
            ("settings: {auth.enabled: true}", "needs auth.secretName"),
            (auth + "settings: {auth.enabled: false}", "the chart sets auth.enabled"),
            ("settings: {auth.issuers: [https://a.example]}", "set auth.secretName"),
            (auth + "settings: {auth.issuers: [{principal_claim: sub}]}", "has no issuer"),
            (auth + "settings: {auth.issuers: [{issuer: https://a.example, claim: sub}]}", "has claim: choose from"),
            (auth + "settings: {auth.issuers: [https://a.example], console.oidc_issuer: https://b.example}", "add it to auth.issuers"),
            (TEAM + "extraEnv: [{name: FLOTILLA_CONFIG, value: /a.toml}]", "reads only one"),
        ):
            with self.subTest(reason):
                self.assertIn(reason, template(values).stderr)

    def test_unfit_release_names_are_refused(self):
        for name in "1a", "a.b", "a" * 32:
            self.assertIn("choose another release name", template("", release=name).stderr)
