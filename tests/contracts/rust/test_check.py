"""Plants changes in two tiny crates, and checks which of them count as breaking. Needs rustc and rustdoc."""

import contextlib
import io
import json
import tempfile
import unittest
from pathlib import Path

from check import check, compare
from listing import list_api
from rustdoc import JSON_OPTIONS, Json, RustdocError, feature_options, parse, run

SOURCES = {
    "base": """
        mod code { #[derive(Clone)] pub enum Code { Busy, Gone } }
        pub use code::Code;
        pub struct Unexported { pub size: u32 }
    """,
    "sdk": """
        pub use base::Code;
        pub struct Options { pub wait: u32 }
        #[non_exhaustive] pub enum Phase { Running }
        pub struct Client(u8);
        impl Client {
            #[doc(hidden)] pub fn read(&self, from: u64) -> base::Unexported { todo!() }
        }
        pub trait Service { fn start(&self); }
    """,
}


def listing(sources: dict[str, str]) -> list[str]:
    documents: dict[str, Json] = {}
    with tempfile.TemporaryDirectory() as directory:
        for crate, text in sources.items():
            source = Path(directory, f"{crate}.rs")
            source.write_text(text, encoding="utf-8")
            options = [str(source), "--edition=2024", "--crate-type=lib", "--cap-lints=allow", f"--out-dir={directory}"]
            options += [f"--extern={other}={directory}/lib{other}.rmeta" for other in documents]
            run(["rustc", *options, '--cfg=feature="internal"', "--emit=metadata"])
            run(["rustdoc", *options, *feature_options(["internal"]), *JSON_OPTIONS], {"RUSTC_BOOTSTRAP": "1"})
            documents[crate] = parse(Path(directory, f"{crate}.json").read_text(encoding="utf-8"))
    return list_api(["sdk"], documents.get)


class CheckTest(unittest.TestCase):
    released: list[str]

    @classmethod
    def setUpClass(cls) -> None:
        cls.released = listing(SOURCES)

    def findings(self, *replacements: tuple[str, str]) -> str:
        sources = SOURCES
        for old, new in replacements:
            self.assertIn(old, "".join(sources.values()))
            sources = {crate: text.replace(old, new) for crate, text in sources.items()}
        return "\n".join(compare(self.released, listing(sources)))

    def test_breaking_changes_are_found(self) -> None:
        for old, new, expected in [
            ("Busy, Gone", "Busy, Gone, Late", "changed: exhaustive enum Code { Busy, Gone }"),
            ("pub wait: u32", "pub wait: u32, pub tries: u8", "changed: exhaustive struct Options { wait }"),
            ("pub wait: u32", "pub wait: u32, tries: u8", "changed: exhaustive struct Options { wait }"),
            ("pub size: u32", "pub size: u64", "changed: field Unexported.size: u32"),
            ("from: u64", "from: i64", "changed: fn Client::read(self: &Self, u64) -> Unexported"),
            ("Client(u8)", "Client(std::rc::Rc<u8>)", "changed: impl Send for Client"),
            ("#[derive(Clone)]", "", "changed: impl Clone for Code"),
            ("fn start(&self);", "fn start(&self); fn stop(&self);", "changed: required Service { start }"),
            ("pub use base::Code;", "", "changed: use sdk::Code = enum Code"),
            ("pub struct Client", "pub enum New { One } pub struct Client", "needs #[non_exhaustive]"),
        ]:
            with self.subTest(old=old, new=new):
                self.assertIn(expected, self.findings((old, new)))

    def test_compatible_changes_pass(self) -> None:
        findings = self.findings(
            ("pub use base::Code;", "#[derive(Clone, Debug)] pub enum Code { Busy, Gone }"),
            ("from: u64", "offset: u64"),
            ("{ Running }", "{ Running, Paused { since: u64 } }"),
            ("pub struct Client(u8);", "pub struct Client(u8, u8); #[non_exhaustive] pub struct New { pub id: u8 }"),
            ("fn start(&self);", "fn start(&self); fn stop(&self) {}"),
        )
        self.assertEqual(findings, "")

    def test_internal_items_are_not_listed(self) -> None:
        items = """
            mod backups { pub struct Backups { pub part: base::Part } }
            pub mod internal { pub use crate::backups::Backups; pub fn restore(_: base::Part) {} }
            #[cfg(feature = "internal")] impl Client { pub fn backups(&self) -> internal::Backups { todo!() } }
        """
        sources = {"base": SOURCES["base"] + "pub struct Part;", "sdk": SOURCES["sdk"] + items}
        self.assertEqual(listing(sources), self.released)

    def test_internal_type_in_a_public_signature_is_listed(self) -> None:
        items = "pub mod internal { pub struct Backups(u8); } pub fn backups() -> internal::Backups { todo!() }"
        self.assertIn("struct Backups", listing({**SOURCES, "sdk": SOURCES["sdk"] + items}))

    def test_recording_adds_lines_and_never_removes_one(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            contract = Path(directory, "released.txt")
            contract.write_text("fn old()\n", encoding="utf-8")
            with contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()):
                self.assertEqual(check(["fn new()"], contract, record=True), 1)
                self.assertEqual(check(["fn new()", "fn old()"], contract, record=True), 0)
            self.assertEqual(contract.read_text(encoding="utf-8"), "fn new()\nfn old()\n")

    def test_one_of_two_equal_lines_cannot_be_removed(self) -> None:
        self.assertTrue(compare(["impl Clone for Message"] * 2, ["impl Clone for Message"]))

    def test_unknown_format_version_is_an_error(self) -> None:
        with self.assertRaisesRegex(RustdocError, "format version 9999"):
            parse(json.dumps({"format_version": 9999}))
