"""The files that the commands write, and what they refuse. No node is started. Needs openssl."""

import contextlib
import json
import os
import shlex
import shutil
import subprocess
import tempfile
import tomllib
import unittest
from pathlib import Path

BINARY = Path(os.environ["FLOTILLA_BIN"]).resolve()
PACKAGE_SETTINGS = Path(__file__).resolve().parents[2] / "cluster/package/debian/flotilla.toml"
SHOP = "prepare shop 127.0.0.1 127.0.0.2 127.0.0.3"
INSTALL = f"install --to etc --unix-group {os.getgid()}"
OTHER_AUTHORITY = "--authority-file other/ca.pem --authority-key-file other/authority/ca-key.pem"
INVALID = 2
CONFLICT = 5


def openssl(arguments: str) -> str:
    return subprocess.run(["openssl", *shlex.split(arguments)], capture_output=True, text=True, check=True).stdout


def contents(directory: str = ".") -> dict[str, bytes]:
    return {str(path): path.read_bytes() if path.is_file() else b"" for path in Path(directory).rglob("*")}


def changed_since(before: dict[str, bytes]) -> set[str]:
    now = contents()
    return {name for name, content in before.items() if now.get(name) != content}


class FilesTest(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))

    def cluster(self, arguments: str, status: int = 0, umask: int = 0) -> subprocess.CompletedProcess[str]:
        ended = subprocess.run([BINARY, "cluster", *shlex.split(arguments)], capture_output=True, text=True, check=False, umask=umask)
        self.assertEqual(ended.returncode, status, ended.stderr)
        return ended

    def assert_refused(self, arguments: str, status: int, named: str) -> None:
        before = contents()
        self.assertIn(named, self.cluster(arguments, status).stderr)
        self.assertEqual(contents(), before)

    def verify(self, node: str, trusted: str, options: str = "") -> None:
        for purpose in ("sslserver", "sslclient"):
            openssl(f"verify -x509_strict -purpose {purpose} {options} -CAfile {trusted} -untrusted {node}/node.pem {node}/node.pem")

    def test_keys_are_private_with_any_umask(self) -> None:
        self.cluster(SHOP)
        self.cluster("prepare shop --renew")
        for path in Path().rglob("*"):
            if path.is_dir() or path.suffix == ".key" or "PRIVATE KEY" in path.read_text():
                self.assertEqual(path.stat().st_mode & 0o077, 0, path)
        self.cluster(f"{INSTALL} shop/node-1", umask=0o077)
        for path in Path("etc").iterdir():
            self.assertEqual(path.stat().st_mode & 0o777, 0o640 if "key" in path.name else 0o644, path)

    def test_certificates_name_hosts_of_each_kind(self) -> None:
        nodes = json.loads(self.cluster("prepare shop A.example=a,192.0.2.1=b [2001:db8::1]=c -o json").stdout)["nodes"]
        self.assertEqual([(node["host"], node["zone"]) for node in nodes], [("a.example", "a"), ("192.0.2.1", "b"), ("2001:db8::1", "c")])
        self.cluster("prepare shop --renew")
        for node, option in zip(nodes, ["-verify_hostname", "-verify_ip", "-verify_ip"], strict=True):
            self.verify(node["directory"], "shop/ca.pem", f"{option} {node['host']}")

    def test_bad_arguments_are_named_and_leave_nothing(self) -> None:
        Path("bad.key").write_text("short")
        for arguments, named in {
            "192.0.2.1 192.0.2.2": "name of the cluster",
            "shop a:7400": "a:7400",
            "shop 192.0.2.256": "192.0.2.256",
            "shop 0.0.0.0": "0.0.0.0",
            "shop a.example.": "without a dot",
            "shop a_b": "a_b",
            "shop a b A": "host a would have two nodes",
            "shop a localhost": "host localhost",
            "shop a=west b": "host b has no zone",
            "shop a=west 'b=far east'": "far east",
            "shop a --set log.formt=json": "log.formt",
            "shop a --set auth.enabled=off": "auth.enabled",
            "shop a --secrets-key-file bad.key": "secrets.key",
            "shop a --admin-key-file bad.key": "bad.key",
            "shop a --authority-file bad.key --authority-key-file bad.key": "bad.key",
        }.items():
            with self.subTest(arguments):
                self.assert_refused(f"prepare {arguments}", INVALID, named)

    def test_prepared_cluster_is_not_overwritten(self) -> None:
        self.cluster(SHOP)
        self.assert_refused(SHOP, CONFLICT, "shop already exists")
        self.assert_refused("prepare shop --add 127.0.0.4 127.0.0.2", INVALID, "127.0.0.2")
        self.assert_refused("prepare bank --dir shop --renew", INVALID, "cluster bank")
        Path("shop/node-3/node.pem").write_text("damaged")
        self.assert_refused("prepare shop --renew", INVALID, "shop/node-3/node.pem")

    def test_admin_settings_survive_an_unusual_directory(self) -> None:
        self.cluster(f'''{SHOP} --dir "it's a $dir"''')
        key = subprocess.check_output(["sh", "-c", '. ./*/admin.env; cd /; cat "$FLOTILLA_TOKEN_FILE"'])
        self.assertEqual(key, Path("it's a $dir/node-2/bootstrap.key").read_bytes())

    def test_added_node_joins_with_the_same_settings_and_keys(self) -> None:
        self.cluster(f"{SHOP} --alias shop.example --set log.format=json")
        before = contents()
        self.cluster("prepare shop --add 127.0.0.4")
        self.assertEqual(changed_since(before), set())
        settings = tomllib.loads(Path("shop/node-4/flotilla.toml").read_text())
        self.assertEqual(settings["cluster"], {"name": "shop", "join": "127.0.0.1:7401,127.0.0.2:7401,127.0.0.3:7401"})
        self.assertEqual((settings["listen"]["host"], settings["log"]["format"]), ("127.0.0.4", "json"))
        self.assertEqual(Path("shop/node-4/secrets.key").read_bytes(), before["shop/node-1/secrets.key"])
        self.verify("shop/node-4", "shop/ca.pem", "-verify_hostname shop.example -verify_ip 127.0.0.4")

    def test_renewal_changes_only_certificates_and_keeps_the_previous_ones(self) -> None:
        self.cluster("prepare shop 127.0.0.1 --alias shop.example")
        self.cluster(f"{INSTALL} shop/node-1")
        with Path("etc/flotilla.toml").open("a") as settings:
            settings.write('[log]\nformat = "json"\n')
        before = contents()
        self.cluster("prepare shop --renew")
        self.assertIn("flotilla.toml differs", self.cluster(f"{INSTALL} shop/node-1").stderr)
        self.assertEqual(changed_since(before), {"shop/node-1/node.pem", "shop/node-1/node-key.pem", "etc/node.pem", "etc/node-key.pem"})
        for previous in ("shop/previous/1/node-1", "etc/previous/1"):
            self.assertEqual(Path(previous, "node-key.pem").read_bytes(), before["etc/node-key.pem"])
        self.verify("etc", "shop/ca.pem", "-verify_hostname shop.example")
        self.assertIn("nothing changed", self.cluster(f"{INSTALL} shop/node-1").stdout)

    def test_existing_intermediate_authority_signs_and_its_key_is_not_copied(self) -> None:
        request = "req -x509 -nodes -days 30 -addext keyUsage=critical,keyCertSign"
        openssl(f"{request} -newkey rsa:2048 -subj /CN=Root -keyout root.key -out root.pem")
        for name, kind in {"rsa": "rsa:2048", "ec": "ec -pkeyopt ec_paramgen_curve:P-384", "ed": "ed25519"}.items():
            openssl(f"{request} -newkey {kind} -subj /C=DE/DC=example/DC=corp/CN=Issuing -CA root.pem -CAkey root.key -keyout ca.key -out ca.pem")
            Path("chain.pem").write_text(Path("root.pem").read_text() + Path("ca.pem").read_text())
            authority = "--authority-file chain.pem --authority-key-file ca.key"
            self.assertIn("expires sooner", self.cluster(f"prepare {name} a.example {authority}").stderr)
            self.assert_refused(f"prepare {name} --renew", INVALID, "--authority-key-file")
            self.cluster(f"prepare {name} --add b.example {authority}")
            self.verify(f"{name}/node-2", "root.pem")
            self.assertFalse(Path(name, "authority").exists())
        self.assert_refused("prepare shop a --authority-file root.pem --authority-key-file ca.key", INVALID, "key in ca.key")
        self.assert_refused("prepare shop a --authority-file ec/node-1/node.pem --authority-key-file ec/node-1/node-key.pem", INVALID, "no authority")

    def test_new_authority_must_be_trusted_before_it_signs(self) -> None:
        self.cluster(SHOP)
        self.cluster(f"{INSTALL} shop/node-1")
        self.cluster("prepare other a")
        self.assert_refused(f"prepare shop --renew {OTHER_AUTHORITY}", INVALID, "shop/ca.pem")
        shutil.copy("other/ca.pem", "shop/ca.pem")
        self.cluster(f"prepare shop --renew {OTHER_AUTHORITY}")
        self.assert_refused(f"{INSTALL} shop/node-1", INVALID, "etc/ca.pem")

    def test_install_replaces_only_the_unchanged_settings_of_the_package(self) -> None:
        self.cluster(SHOP)
        Path("etc").mkdir()
        Path("etc/flotilla.toml").write_text(PACKAGE_SETTINGS.read_text().replace("#id = 1", "id = 1"))
        self.assert_refused(f"{INSTALL} shop/node-1", CONFLICT, "etc/flotilla.toml")
        shutil.copy(PACKAGE_SETTINGS, "etc")
        Path("etc/secrets.key").write_text("another key")
        self.assert_refused(f"{INSTALL} shop/node-1", CONFLICT, "etc/secrets.key")
        Path("etc/secrets.key").unlink()
        self.cluster(f"{INSTALL} shop/node-1")
        self.assert_refused(f"{INSTALL} shop/node-2", CONFLICT, "node 2")

    def test_install_names_a_wrong_machine_group_or_key(self) -> None:
        self.cluster("prepare far 192.0.2.77")
        self.assert_refused(f"{INSTALL} far/node-1", INVALID, "192.0.2.77")
        self.cluster(SHOP)
        self.assert_refused("install shop/node-1 --to etc --unix-group no-such-group", INVALID, "no-such-group")
        shutil.copy("shop/node-2/node-key.pem", "shop/node-1")
        self.assert_refused(f"{INSTALL} shop/node-1", INVALID, "shop/node-1/node-key.pem")

    def test_authority_that_was_added_on_the_host_is_removed_only_on_request(self) -> None:
        self.cluster(SHOP)
        self.cluster(f"{INSTALL} shop/node-1")
        self.cluster("prepare clients a")
        with Path("etc/ca.pem").open("a") as trusted:
            trusted.write(Path("clients/ca.pem").read_text())
        self.cluster("prepare shop --renew")
        self.assert_refused(f"{INSTALL} shop/node-1", INVALID, "CN=clients")
        self.cluster(f"{INSTALL} shop/node-1 --remove-authorities")
        self.assertEqual(Path("etc/ca.pem").read_text(), Path("shop/ca.pem").read_text())

    def test_old_authority_is_not_removed_while_its_certificate_is_installed(self) -> None:
        self.cluster(SHOP)
        self.cluster("prepare other a")
        with Path("shop/ca.pem").open("a") as trusted:
            trusted.write(Path("other/ca.pem").read_text())
        self.cluster("prepare shop --renew")
        self.cluster(f"{INSTALL} shop/node-1")
        shutil.copy("other/ca.pem", "shop/ca.pem")
        self.cluster(f"prepare shop --renew {OTHER_AUTHORITY}")
        self.assert_refused(f"{INSTALL} shop/node-1 --remove-authorities", INVALID, "would refuse the others")

    def test_certificate_of_another_cluster_with_the_same_name_and_authority_is_refused(self) -> None:
        self.cluster("prepare other a")
        self.cluster(f"{SHOP} {OTHER_AUTHORITY}")
        self.cluster(f"{INSTALL} shop/node-1")
        self.cluster(f"prepare shop 127.0.0.7 --dir staging {OTHER_AUTHORITY}")
        self.assert_refused(f"{INSTALL} staging/node-1", INVALID, "valid for 127.0.0.1")

    def test_renewal_repairs_a_damaged_certificate_and_refuses_an_unused_one(self) -> None:
        self.cluster(SHOP)
        self.cluster(f"{INSTALL} shop/node-1")
        Path("etc/node.pem").write_text("damaged")
        self.cluster(f"{INSTALL} shop/node-1")
        self.verify("etc", "shop/ca.pem")
        settings = Path("etc/flotilla.toml")
        settings.write_text(settings.read_text().replace("node.pem", "own.pem"))
        self.cluster("prepare shop --renew")
        self.assert_refused(f"{INSTALL} shop/node-1", INVALID, "tls.certificate_file")

    def test_missing_or_removed_node_keeps_its_id(self) -> None:
        self.cluster(SHOP)
        shutil.rmtree("shop/node-3")
        self.assertIn("shop/node-3 is missing", self.cluster("prepare shop --renew").stderr)
        self.assertIn("shop/node-4", self.cluster("prepare shop --add 127.0.0.4").stdout)
        shutil.rmtree("shop/node-4")
        for removed in ("shop/node-3", "shop/node-4"):
            Path(removed).mkdir()
        self.assertNotIn("warning", self.cluster("prepare shop --renew").stderr)
        self.assertIn("shop/node-5", self.cluster("prepare shop --add 127.0.0.4").stdout)

    def test_added_node_does_not_get_a_replaced_key(self) -> None:
        self.cluster(SHOP)
        key = subprocess.check_output([BINARY, "key", "generate"])
        Path("shop/admin.key").write_bytes(key)
        for copy in list(Path("shop").glob("node-*/bootstrap.key")):
            self.assert_refused("prepare shop --add 127.0.0.4", INVALID, "different keys")
            copy.write_bytes(key)
        self.cluster("prepare shop --add 127.0.0.4")
        self.assertEqual(Path("shop/node-4/bootstrap.key").read_bytes(), key)

    def test_standby_gets_the_keys_of_its_primary(self) -> None:
        self.cluster(SHOP)
        self.cluster("prepare standby a --secrets-key-file shop/node-1/secrets.key --admin-key-file shop/admin.key")
        for name in ("admin.key", "node-1/bootstrap.key", "node-1/secrets.key"):
            self.assertEqual(Path("standby", name).read_bytes(), Path("shop", name).read_bytes())

    def test_install_warns_of_another_address_and_of_an_unwritable_data_directory(self) -> None:
        self.cluster("prepare far 192.0.2.77 --set listen.host=0.0.0.0 --set node.data_dir=/srv/flotilla")
        notes = self.cluster(f"{INSTALL} far/node-1").stderr
        self.assertIn("192.0.2.77 is no address of this machine", notes)
        self.assertIn("ReadWritePaths=/srv/flotilla", notes)

    def test_new_authority_reaches_prometheus_and_the_old_one_does_not_sign_again(self) -> None:
        self.cluster(SHOP)
        self.cluster("prepare shop a --dir other")
        with Path("shop/ca.pem").open("a") as trusted:
            trusted.write(Path("other/ca.pem").read_text())
        self.assertIn("copy it to Prometheus", self.cluster("prepare shop --renew").stderr)
        self.assertEqual(Path("shop/prometheus/ca.crt").read_text(), Path("shop/ca.pem").read_text())
        self.cluster(f"prepare shop --renew {OTHER_AUTHORITY}")
        for change in ("--renew", "--add 127.0.0.4"):
            self.assert_refused(f"prepare shop {change}", INVALID, "--authority-file")

    def test_root_whose_constraints_clients_would_refuse_is_named(self) -> None:
        request = "req -x509 -config /dev/null -nodes -newkey ed25519 -addext basicConstraints=CA:TRUE"
        for constraint, named in {",pathlen:0": "pathlen of CN=Root", " -addext extendedKeyUsage=clientAuth": "CN=Root lacks"}.items():
            openssl(f"{request}{constraint} -subj /CN=Root -keyout root.key -out root.pem")
            openssl(f"{request} -subj /CN=Issuing -CA root.pem -CAkey root.key -keyout ca.key -out ca.pem")
            Path("chain.pem").write_text(Path("ca.pem").read_text() + Path("root.pem").read_text())
            self.assert_refused("prepare shop a --authority-file chain.pem --authority-key-file ca.key", INVALID, named)

    def test_renewal_keeps_the_group_of_the_key(self) -> None:
        self.cluster(SHOP)
        self.cluster(f"{INSTALL} shop/node-1")
        self.cluster("prepare shop --renew")
        self.assertIn("certificates replaced", self.cluster("install shop/node-1 --to etc").stdout)
        self.assertEqual(Path("etc/node-key.pem").stat().st_gid, os.getgid())

    def test_extended_root_must_replace_its_earlier_certificate(self) -> None:
        request = "req -x509 -config /dev/null -nodes -addext basicConstraints=CA:TRUE -subj /CN=Root -out root.pem"
        authority = "--authority-file root.pem --authority-key-file root.key"
        openssl(f"{request} -days 5 -newkey ed25519 -keyout root.key")
        self.cluster(f"{SHOP} {authority}")
        self.cluster(f"{INSTALL} shop/node-1")
        openssl(f"{request} -days 3650 -key root.key")
        self.assert_refused(f"prepare shop --renew {authority}", INVALID, "expires before the new certificates")
        shutil.copy("root.pem", "shop/ca.pem")
        self.cluster(f"prepare shop --renew {authority}")
        self.cluster(f"{INSTALL} shop/node-1")

    def test_install_warns_of_an_earlier_copy(self) -> None:
        self.cluster(f"{SHOP} --days 30")
        shutil.copytree("shop/node-1", "earlier")
        self.cluster("prepare shop --renew")
        self.cluster(f"{INSTALL} shop/node-1")
        self.assertIn("expires before the installed one", self.cluster(f"{INSTALL} earlier").stderr)
