"""The class paths of both versions of Kafka. The applications always have that of 3.9."""
from pathlib import Path

from benches.comparison import tools

HERE = Path(__file__).resolve().parent
VERSIONS = ("3.9", "4.4")
# Saves processor time in short runs, but makes TLS slow.
QUICK_START = "-XX:TieredStopAtLevel=1"
# Only the hottest code, such as the ciphers, is optimised. Otherwise the compilers take most of the time of the brokers.
LATE_OPTIMISATION = ("-XX:Tier4InvocationThreshold=40000", "-XX:Tier4MinInvocationThreshold=5000", "-XX:Tier4CompileThreshold=120000")


def java(version: str = "3.9") -> list[str]:
    class_path = tools.java()[-1] if version == "4.4" else older_class_path()
    return ["java", "-Xms1g", "-Xmx1g", "-XX:+UseParallelGC", f"{tools.LOG_LEVEL}=warn", "-classpath", class_path]


def older_class_path() -> str:
    jars = tools.CACHE / "kafka-source-3.9.1"
    pom = HERE / "pom.xml"
    source = HERE / "Applications.java"
    tools.make(jars / "downloaded", [pom], lambda: tools.build(
        "mvn", "--quiet", "--batch-mode", "--file", pom, "dependency:copy-dependencies", f"-DoutputDirectory={jars}"))
    tools.make(jars / "compiled", [source], lambda: tools.build("javac", "-proc:none", "-classpath", f"{jars}/*", "-d", jars, source))
    # Connect brings another logger, and the first one counts.
    return f"{jars}:{next(jars.glob('slf4j-simple-*.jar'))}:{jars}/*"
