"""Images of the stack for an engine that reaches no registry: servers from Debian's packages, Chard by deploy/Dockerfile."""
import fcntl
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import time

from engines.engine import Engine
from servers.debian13 import CONDA_RABBITMQ, RabbitMQ42
from servers.process import Failure, say

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
BASE, CHARD = "debian:bookworm-slim", "chard:latest"
#: Image -> Debian's release.
BASES = {BASE: "bookworm", "debian:trixie-slim": "trixie"}
STAND_INS = HERE / "stand-ins"
#: Official name -> stage of stand-ins/Dockerfile. The names are swarm-stack.yml's defaults.
SERVERS = {
    "chard-stand-ins": "servers", "redis:7": "redis", "postgres:15": "postgres",
    "haproxy:2.8": "haproxy", "hashicorp/consul:1.19": "consul", "prom/prometheus:v2.53.5": "prometheus",
    "grafana/grafana:11.1.0": "grafana", "jaegertracing/jaeger:2.5.0": "jaeger",
}
RABBITMQ, PATRONI = "rabbitmq:4.2-management", "chard-postgres:latest"
#: The same of stand-ins/python.Dockerfile.
PYTHON = {"chromadb/chroma:1.5.9": "chroma", "ollama/ollama:0.11.4": "ollama"}
#: The base of the example app's image. The stack does not need it, so it is built only on request.
PYTHON_SLIM = "python:3.13-slim"
#: The image of Examples/helpdesk, also built only on request, and the stand-in for Swift's image that it is built with.
HELPDESK, COMPILER = "helpdesk:1", "chard-swift-stand-in"
EXAMPLE = ROOT / "Examples" / "helpdesk"
APT = """Acquire::Check-Valid-Until "false";
Acquire::Check-Date "false";
Acquire::Languages "none";
APT::Install-Recommends "false";
Dir::Cache::pkgcache "";
Dir::Cache::srcpkgcache "";
DPkg::Post-Invoke { "rm -f /var/cache/apt/archives/*.deb || true"; };
"""
LEFT_OUT = [f"/usr/share/{name}/*" for name in ("doc", "man", "locale", "info")]


def apt_sources():
    """This machine's own, one per line: `deb URI SUITE COMPONENTS`."""
    listed = subprocess.run(["apt-get", "indextargets", "--format", "$(REPO_URI) $(RELEASE) $(COMPONENT)",
                             "Created-By: Packages"], capture_output=True, text=True, check=True).stdout
    lines = [f"deb {line}" for line in dict.fromkeys(listed.splitlines()) if " bookworm" in line]
    if not lines:
        raise Failure("apt has no source for Debian 12 (bookworm): run apt-get update")
    return lines


def build_base(engine, tag):
    """Debian's slim image: a minimal system by debootstrap that installs from the same mirror as this machine."""
    release, sources = BASES[tag], apt_sources()
    if release != "bookworm":
        sources = [sources[0].replace(" bookworm", f" {release}")]       # the others may be elsewhere for that release
    with tempfile.TemporaryDirectory(dir=engine.folder) as folder:
        root = pathlib.Path(folder, "root")
        with open(engine.folder / f"debootstrap-{release}.log", "wb") as log:
            # debootstrap can fail to unmount its /proc, which would then be packed. Mounts end with their namespace.
            done = subprocess.run(["unshare", "--mount", "debootstrap", "--variant=minbase", "--include=ca-certificates",
                                   "--keyring=/usr/share/keyrings/debian-archive-keyring.gpg", release, root,
                                   sources[0].split()[1]], stdin=subprocess.DEVNULL, stdout=log, stderr=log, check=False)
        if done.returncode:
            raise Failure(f"debootstrap failed, see {log.name}")
        (root / "etc/apt/sources.list").write_text("".join(f"{line}\n" for line in sources))
        (root / "etc/apt/apt.conf.d/90image").write_text(APT)
        (root / "etc/dpkg/dpkg.cfg.d/90slim").write_text("".join(f"path-exclude {path}\n" for path in LEFT_OUT))
        policy = root / "usr/sbin/policy-rc.d"                           # packages start no servers in an image
        policy.write_text("#!/bin/sh\nexit 101\n")
        policy.chmod(0o755)
        for waste in (*LEFT_OUT, "/var/cache/apt/archives/*.deb", "/var/lib/apt/lists/*"):
            for path in root.glob(waste[1:]):
                shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink()
        packed = subprocess.Popen(["tar", "-C", root, "--numeric-owner", "-c", "."], stdout=subprocess.PIPE)
        subprocess.run(["docker", "import", "-c", 'CMD ["bash"]', "-", tag], stdin=packed.stdout, check=True,
                       stdout=subprocess.DEVNULL, env={**os.environ, **engine.environment})
        packed.wait()


def docker_build(engine, tag, file, context, *options, buildkit=True):
    """By default with BuildKit, which makes only the stages that are needed. Debian's client has it built in."""
    client = "/usr/bin/docker" if pathlib.Path("/usr/bin/docker").exists() else "docker"
    done = subprocess.run([client, "build", "-q", "-t", tag, "-f", file, *options, context], stdin=subprocess.DEVNULL, text=True,
                          capture_output=True, check=False,
                          env={**os.environ, **engine.environment, "DOCKER_BUILDKIT": str(int(buildkit))})
    if done.returncode:
        raise Failure(f"the image {tag} could not be built:\n{done.stderr[-3000:]}")


def build_stand_in(engine, tag):
    docker_build(engine, tag, STAND_INS / "Dockerfile", STAND_INS, "--target", SERVERS[tag])


def build_rabbitmq(engine: Engine, tag: str) -> None:
    """conda-forge's programs work only at the path where they were installed."""
    RabbitMQ42().check()
    docker_build(engine, tag, STAND_INS / "rabbitmq.Dockerfile", CONDA_RABBITMQ, "--build-arg", f"PREFIX={CONDA_RABBITMQ}",
                 "--build-arg", f"ENTRYPOINT={(STAND_INS / 'rabbitmq.sh').read_text()}")


def build_patroni(engine: Engine, tag: str) -> None:
    docker_build(engine, tag, ROOT / "deploy/postgres/Dockerfile", ROOT / "deploy/postgres")


def build_python(engine, tag):
    for folder in (".run/stores-venv", ".run/models"):
        if not (ROOT / folder).exists():
            raise Failure(f"the image {tag} needs {folder}, which is missing: run scripts/install stores")
    docker_build(engine, tag, STAND_INS / "python.Dockerfile", ROOT, "--target", PYTHON[tag])


def build_python_slim(engine: Engine, tag: str) -> None:
    docker_build(engine, tag, STAND_INS / "python-slim.Dockerfile", STAND_INS)


def chard_program() -> pathlib.Path:
    return pathlib.Path(os.environ.get("CHARD") or ROOT / ".build" / "release" / "chard")


def build_chard(engine, tag, program=None):
    """Chard's own image, around the executable that CHARD names: nothing is compiled here."""
    program = pathlib.Path(program or chard_program())
    if not program.exists():
        raise Failure(f"{program} is missing: run scripts/build, or set CHARD to an executable")
    with open(ROOT / ".run" / "program.lock", "w") as lock:             # Swarm and Kubernetes tests share .run/program
        fcntl.flock(lock, fcntl.LOCK_EX)
        build_around(engine, tag, program)


def build_around(engine: Engine, tag: str, program: pathlib.Path) -> None:
    folder = ROOT / ".run" / "program"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    subprocess.run(["strip", "-o", folder / "chard", program], check=True)
    # Swift's libraries, where they are not linked in: they are looked for beside the program.
    needed = subprocess.run(["ldd", program], capture_output=True, text=True, check=True).stdout
    for path in re.findall(r"=> (\S*/swift/\S+)", needed):
        shutil.copy(path, folder)
    docker_build(engine, tag, ROOT / "deploy" / "Dockerfile", ROOT, "--build-arg", "PROGRAM=built")


def build_helpdesk(engine: Engine, tag: str) -> None:
    """The example's own Dockerfile, with a compiler that only delivers the helpdesk-worker from beside CHARD."""
    program = chard_program().with_name("helpdesk-worker")
    if not program.exists():
        raise Failure(f"{program} is missing: run scripts/build helpdesk-worker")
    with tempfile.TemporaryDirectory(dir=engine.folder) as folder:
        subprocess.run(["strip", "-o", pathlib.Path(folder, "helpdesk-worker"), program], check=True)
        shutil.copy(STAND_INS / "swift.sh", folder)
        docker_build(engine, COMPILER, STAND_INS / "swift.Dockerfile", folder)
    docker_build(engine, tag, EXAMPLE / "Dockerfile", EXAMPLE, "--build-arg", f"SWIFT_IMAGE={COMPILER}")


BUILDERS = {
    **dict.fromkeys(BASES, build_base), **dict.fromkeys(SERVERS, build_stand_in), **dict.fromkeys(PYTHON, build_python),
    RABBITMQ: build_rabbitmq, PATRONI: build_patroni, CHARD: build_chard, PYTHON_SLIM: build_python_slim,
    HELPDESK: build_helpdesk,
}


def build(engine, names=()):
    """Those named, or those that are missing and Chard's own, whose layers are kept while its files are the same."""
    unknown = [name for name in names if name not in BUILDERS]
    if unknown:
        raise Failure(f"there is no image '{unknown[0]}': {', '.join(BUILDERS)}")
    for tag, make in BUILDERS.items():
        if tag in (PYTHON_SLIM, HELPDESK) and tag not in names:
            continue
        if tag in names or not names and (tag == CHARD or not engine.docker("image", "ls", "-q", tag)):
            begun = time.monotonic()
            make(engine, tag)
            say(f"image {tag}: built in {time.monotonic() - begun:.0f} s")
