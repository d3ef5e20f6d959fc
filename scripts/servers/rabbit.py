"""Private nodes of RabbitMQ with their own Erlang port mapper; nothing of them listens outside loopback."""
import base64
import contextlib
import os
import pathlib
import signal
import subprocess
import urllib.request

from servers import certificates
from servers.ports import LOOPBACK, listening
from servers.process import Failure, Process, last_lines, read, wait_for

# As docs/guides/delays.md recommends: a delayed message that missed its queue is sent again after 5 s instead of 3 minutes.
RESEND_DELAYED = " -rabbit dead_letter_worker_publisher_confirm_timeout 5000"
# Saves CPU time on a shared machine: Erlang's threads are not bound to cores, and more of them wake only under load.
FEWER_WAKEUPS = " +stbt u +swt very_high +SDio 4"


class Rabbit:
    """The usual broker, a node by itself."""

    @staticmethod
    def is_installed():
        return True

    def __init__(self, instance, name):
        self.name, self.instance, self.ports = name, instance, instance.ports
        self.home = instance.folder / "rabbit"                           # of the cookie that all nodes share
        self.folder = instance.folder / name
        self.tls = instance.folder / "tls"
        self.process = Process(instance.folder / f"{name}.pid")          # the Erlang machine
        self.wrapper = Process(instance.folder / f"{name}-wrapper.pid")  # the shell script around it
        self.epmd = Process(instance.folder / "epmd.pid")                # Erlang's port mapper, one for each instance
        # Fresh counts in the management API cost the broker work, which benchmarks don't want.
        self.statistics_interval = 5000 if instance.name == "bench" else 1000
        # Benchmarks keep RabbitMQ's defaults. Tests would log dozens of lines for each virtual host.
        self.scheduling, self.log_level = ("", "info") if instance.name == "bench" else (FEWER_WAKEUPS, "warning")

    def port(self, name):
        return self.ports[name]

    def sbin(self):
        found = self.instance.packages.rabbitmq_scripts()
        if not found:
            raise Failure("rabbitmq-server is not installed: run scripts/install")
        return found[-1]

    def account(self):
        return self.instance.packages.account("rabbitmq", self.instance.folder)

    def distribution(self):
        """Arguments for Erlang's connections between nodes."""
        return "-kernel inet_dist_use_interface {127,0,0,1}"

    def environment(self):
        folder = str(self.folder)
        keep = {key: os.environ[key] for key in ("TERM",) if key in os.environ}
        return keep | {
            "PATH": self.instance.packages.erlang_path(),
            "HOME": str(self.home), "LC_ALL": "C.UTF-8",
            "ERL_EPMD_ADDRESS": LOOPBACK, "ERL_EPMD_PORT": str(self.ports["epmd"]),
            "RABBITMQ_NODENAME": f"{self.name}@localhost",
            "RABBITMQ_NODE_PORT": str(self.port("amqp")), "RABBITMQ_DIST_PORT": str(self.port("distribution")),
            "RABBITMQ_CTL_DIST_PORT_MIN": str(self.ports["cli_first"]),
            "RABBITMQ_CTL_DIST_PORT_MAX": str(self.ports["cli_last"]),
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": self.distribution() + RESEND_DELAYED + self.scheduling,
            "RABBITMQ_CTL_ERL_ARGS": Rabbit.distribution(self),
            "RABBITMQ_CONF_ENV_FILE": "/dev/null", "RABBITMQ_CONFIG_FILE": f"{folder}/rabbitmq.conf",
            "RABBITMQ_CONFIG_FILES": f"{folder}/conf.d/*.conf", "RABBITMQ_ENABLED_PLUGINS_FILE": f"{folder}/plugins",
            "RABBITMQ_MNESIA_BASE": f"{folder}/mnesia", "RABBITMQ_LOG_BASE": f"{folder}/log",
            "RABBITMQ_PID_FILE": f"{folder}/pid",
        }

    def configure(self, account):
        for path in (self.home, self.folder, self.folder / "mnesia", self.folder / "log", self.folder / "conf.d"):
            account.folder(path)
        cookie = self.home / ".erlang.cookie"
        if not cookie.exists():
            cookie.write_text(base64.b32encode(os.urandom(20)).decode())
            cookie.chmod(0o400)
            account.give(cookie)
        (self.folder / "plugins").write_text("[rabbitmq_management, rabbitmq_auth_mechanism_ssl].\n")
        (self.folder / "rabbitmq.conf").write_text("\n".join([
            f"listeners.tcp.1 = {LOOPBACK}:{self.port('amqp')}",
            *self.settings(account),
            f"management.tcp.ip = {LOOPBACK}",
            f"management.tcp.port = {self.port('management')}",
            f"collect_statistics_interval = {self.statistics_interval}",
            "vm_memory_high_watermark.absolute = 2GB",
            "max_message_size = 134217728",                              # 16 MiB by default since 4.0
            "disk_free_limit.absolute = 50MB",
            f"log.file.level = {self.log_level}",
            "",
        ]))

    def settings(self, account):
        """Lines of rabbitmq.conf that only this kind of node has."""
        certificates.make(self.tls, account)
        return [f"listeners.ssl.1 = {LOOPBACK}:{self.ports['amqps']}",
                f"ssl_options.cacertfile = {self.tls}/ca.pem",
                f"ssl_options.certfile = {self.tls}/server.pem",
                f"ssl_options.keyfile = {self.tls}/server-key.pem",
                "ssl_options.verify = verify_peer",
                "ssl_options.fail_if_no_peer_cert = false",
                "auth_mechanisms.1 = PLAIN", "auth_mechanisms.2 = AMQPLAIN", "auth_mechanisms.3 = EXTERNAL",
                "ssl_cert_login_from = common_name"]

    def start(self):
        sbin = self.sbin()
        account = self.account()
        self.configure(account)
        environment, log = self.environment(), self.folder / "log" / "console.log"
        if not self.epmd.pid:
            epmd = account.spawn(["epmd"], log, env=environment, cwd="/")   # address and port from the environment
            self.epmd.remember(epmd.pid)
            wait_for(lambda: listening(self.ports["epmd"]), 10, "epmd listens")
        pid_file = self.folder / "pid"
        pid_file.unlink(missing_ok=True)
        child = account.spawn([sbin / "rabbitmq-server"], log, env=environment, cwd=self.folder)
        self.wrapper.remember(child.pid)
        try:
            self.wait_until_ready(child, pid_file, log)
        except BaseException:
            # The node may not have written its pid, so no later command could find it. It is in its wrapper's group.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)
            self.kill()
            raise

    def wait_until_ready(self, child: subprocess.Popen, pid_file: pathlib.Path, log: pathlib.Path) -> None:
        ended = lambda: child.poll() is not None
        wait_for(lambda: read(pid_file) or ended(), 60, "RabbitMQ writes its pid")
        if read(pid_file):
            self.process.remember(int(read(pid_file)))
        wait_for(lambda: self.answers() or ended(), 120, "RabbitMQ answers")
        if ended():
            raise Failure(f"RabbitMQ exited during startup; {log} ends with:{last_lines(log)}")

    def answers(self):
        request = urllib.request.Request(f"http://{LOOPBACK}:{self.port('management')}/api/health/checks/port-listener/"
                                         f"{self.port('amqp')}")
        request.add_header("authorization", "Basic " + base64.b64encode(b"guest:guest").decode())
        try:
            with urllib.request.urlopen(request, timeout=5) as answer:
                return answer.status == 200
        except OSError:
            return False

    def eval(self, expression):
        """Erlang's value of `expression`, which ends with a full stop."""
        address = f"{LOOPBACK}:{self.port('distribution')}"
        name = f"eval{os.urandom(6).hex()}"                              # callers of one moment get the same one from -r
        done = self.account().run(["erl_call", "-address", address, "-h", name, "-e"], env=self.environment(), cwd="/",
                                  input=f"{expression}\n", capture_output=True, text=True)
        kind, _, value = done.stdout.strip()[1:-1].partition(", ")
        if kind != "ok":
            raise Failure(f"{self.name} cannot evaluate {expression} {value or done.stderr.strip()}")
        return value

    def stop(self):
        # Stopped before it had written its pid, only the wrapper is known; it hands TERM on.
        if not self.process.pid:
            self.wrapper.end(40)
        self.process.end(40)
        self.wrapper.end(10)
        if not any(other.process.pid for other in self.instance.services.values() if isinstance(other, Rabbit)):
            self.epmd.end(5)

    def kill(self):
        self.process.kill()
        self.wrapper.kill()

    def signal(self, number):
        self.process.signal(number)

    def describe(self):
        return (f"amqp {LOOPBACK}:{self.ports['amqp']}, amqps {self.ports['amqps']}, "
                f"management http://{LOOPBACK}:{self.ports['management']} (guest/guest)")


class Member(Rabbit):
    """One of the three nodes of a cluster, rabbit1 to rabbit3, which is there beside the usual broker."""

    names = ("rabbit1", "rabbit2", "rabbit3")

    def port(self, name):
        return self.ports[f"{self.name}_{name}"]

    @property
    def address(self):
        """From here it connects to the others, so that a firewall can tell the nodes apart."""
        return f"127.0.0.1{self.name[-1]}"

    def distribution(self):
        return f"{super().distribution()} -kernel inet_dist_connect_options [{{ip,{{{self.address.replace('.', ',')}}}}}]"

    def settings(self, account):
        return ["cluster_formation.peer_discovery_backend = classic_config",
                f"cluster_formation.classic_config.nodes.1 = {self.names[0]}@localhost",
                "cluster_partition_handling = pause_minority",
                # A node that hangs is given up after this many seconds, give or take a quarter; 60 by default.
                "net_ticktime = 12"]

    @property
    def is_formed(self):
        """Whether it has been in a cluster already."""
        return (self.folder / "mnesia" / f"{self.name}@localhost").exists()

    def describe(self):
        return f"amqp://guest:guest@{LOOPBACK}:{self.port('amqp')}//"

    def management(self):
        return f"http://guest:guest@{LOOPBACK}:{self.port('management')}"
