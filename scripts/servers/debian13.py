"""Where RabbitMQ, Redis and PostgreSQL come from: the machine's packages, conda-forge, or a Debian 13.

`scripts/install today` creates the Debian 13. Each of its servers enters it by chroot, in a mount namespace of its own,
so that its mounts end with it.
"""
import os
import shutil
from pathlib import Path
from typing import Any

from servers.process import Account, Failure, read

HERE = Path(__file__).resolve().parent
FOLDER = (HERE.parents[1] / ".run" / "debian13").resolve()
CONDA_RABBITMQ = (HERE.parents[1] / ".run" / "rabbitmq-4.2").resolve()


class Machine:
    """The servers that are installed on this machine, usually Debian 12's."""

    redis = "redis-server"

    def check(self) -> None:
        """Raises an error if an instance cannot use them. A missing server reports that itself."""

    def account(self, user: str, folder: Path) -> Account:
        return Account(user, folder)

    def which(self, name: str) -> str | None:
        return shutil.which(name)

    def find(self, pattern: str) -> list[Path]:
        """Paths as the servers see them."""
        return sorted(Path("/").glob(pattern))

    def rabbitmq_scripts(self) -> list[Path]:
        return self.find("usr/lib/rabbitmq/lib/rabbitmq_server-*/sbin")

    def erlang_path(self) -> str:
        return os.environ.get("PATH", os.defpath)


class RabbitMQ42(Machine):
    """The machine's servers, but conda-forge's RabbitMQ 4.2."""

    def check(self) -> None:
        if not (CONDA_RABBITMQ / "complete").exists():
            raise Failure("there is no RabbitMQ 4.2 in .run/rabbitmq-4.2: run scripts/install rabbitmq-4.2")

    def rabbitmq_scripts(self) -> list[Path]:
        return [CONDA_RABBITMQ / "lib/rabbitmq/sbin"]

    def erlang_path(self) -> str:
        return f"{CONDA_RABBITMQ}/lib/erlang/bin:{CONDA_RABBITMQ}/bin:{super().erlang_path()}"


class Debian13(Machine):
    root = FOLDER / "root"

    def check(self) -> None:
        if os.geteuid() != 0:
            raise Failure("the servers of CHARD_SERVERS=13 run in a chroot, which requires root")
        if not (FOLDER / "packages").exists():
            raise Failure("there is no Debian 13 in .run/debian13: run scripts/install today")

    def account(self, user: str, folder: Path) -> Account:
        return Inside(user, folder)

    def which(self, name: str) -> str | None:
        return next((str(path) for path in self.find(f"usr/bin/{name}")), None)

    def find(self, pattern: str) -> list[Path]:
        return [Path("/") / path.relative_to(self.root) for path in sorted(self.root.glob(pattern))]


class Valkey(Debian13):
    redis = "valkey-server"


class Inside(Account):
    """An account of this machine inside the root, where its instance's folder is mounted."""

    def __init__(self, name: str, folder: Path) -> None:
        super().__init__(name, folder)
        self.instance = folder

    def place(self, command: list[Any], options: dict[str, Any]) -> tuple[list[str], dict[str, Any]]:
        (Debian13.root / self.instance.relative_to("/")).mkdir(parents=True, exist_ok=True)
        user = f"{self.drop.get('user', 0)}:{self.drop.get('group', 0)}"
        enter = ["/usr/bin/unshare", "--mount", HERE / "debian13.sh", "enter", Debian13.root, self.instance, user]
        others = {key: value for key, value in options.items() if key != "cwd"}
        return [str(word) for word in (*enter, options.get("cwd", "/"), *command)], others


KINDS = {"12": Machine, "13": Debian13, "13-valkey": Valkey, "rabbitmq-4.2": RabbitMQ42}


def packages_of(folder: Path, make: bool) -> Machine:
    """The servers that the instance in `folder` was created with. With `make`, a missing instance is created.

    A new one follows CHARD_SERVERS. An `up` with another value is rejected: one generation cannot read another's data.
    """
    file = folder / "servers"
    wanted = os.environ.get("CHARD_SERVERS", "") if make else ""
    if wanted and wanted not in KINDS:
        raise Failure(f"CHARD_SERVERS must be one of {', '.join(KINDS)}, not '{wanted}'")
    has = read(file) or ("" if (folder / "ports").exists() else wanted) or "12"
    if wanted and wanted != has:
        raise Failure(f"the instance '{folder.name}' was created with CHARD_SERVERS={has}, not {wanted}: "
                      f"run  scripts/services {folder.name} wipe  first")
    packages = KINDS[has]()
    if make:
        packages.check()
        file.write_text(f"{has}\n")
    return packages
